package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/region"
)

// A database can keep some rows, such as those of EU customers, at certain locations only. Such a geo-partition is a region, and the
// locations that store it are its members. With --region eu, a command runs in that region.

// regionalCommands accept --region. Other commands change the schema or configuration, or take the region from the key of a document.
var regionalCommands = []string{
	"put", "import", "export", "query", "worker run", "changes", "conflicts", "collection show", "collection truncate",
	"stream list", "stream publish", "stream read", "stream subscribe", "stream seek",
	"fn call", "fn show", "fn logs", "fn faults retry", "pipeline list", "pipeline show", "pipeline faults retry",
}

func takesRegion(c *cobra.Command) bool {
	_, path, _ := strings.Cut(c.CommandPath(), " ")
	return slices.Contains(regionalCommands, path)
}

func (f *globalFlags) addRegion(c *cobra.Command) {
	if takesRegion(c) {
		c.Flags().StringVar(&f.region, "region", "", "run in this region of the fabric, at one of its members")
	}
}

// regionUnavailable reports whether a call has failed because a region refuses requests from non-members or does not answer.
func regionUnavailable(err error) bool {
	var serverErr *client.Error
	return errors.As(err, &serverErr) && (serverErr.Code == "outside-region" || serverErr.Code == "region-unreachable")
}

// noteOmittedRegions names the regions that a command without --region leaves out: those of a collection or stream, or of all if the
// name is empty. With local, the command shows only what this location keeps.
func (a *app) noteOmittedRegions(ctx context.Context, c *client.Client, name string, local bool) {
	if a.flags.region != "" {
		return
	}
	regions, _ := c.Regions().List(ctx) // the command itself reports a location that does not answer
	regions = slices.DeleteFunc(regions, func(r client.RegionInfo) bool {
		return r.Member || !local && region.Policy(r.Outside).Releases(region.RowData)
	})
	if len(regions) > 0 && name != "" {
		if coll, err := c.Collection(ctx, name); err == nil && (coll.Placement == nil || coll.Placement.Shards > 0) {
			return
		}
	}
	for _, r := range regions {
		fmt.Fprintf(a.err, "note: this location leaves out region %s; use --region %s at %s\n", r.Name, r.Name, strings.Join(r.Locations, " or "))
	}
}
