package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// regionalCommands can be limited to one region: the part of a database that only some locations, its members, store.
// Other commands change definitions, or take the region from the key of a document.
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
