package pipelines

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline is a streaming SQL program. By default, any location that stores its fabric may run it. This file lets an administrator limit
// it to some of them.

// Move limits a pipeline to some locations, or lets it run at all of them when none is named. Its state moves with it.
func (p Verbs) Move(ctx context.Context, c *api.Call, name string, locations []string) (Info, error) {
	if err := c.RequireAdmin(); err != nil {
		return Info{}, err
	}
	d, err := findPipeline(c, name)
	if err != nil {
		return Info{}, err
	}
	if d.Locations, err = p.locationList(c, locations); err != nil {
		return Info{}, err
	}
	if err := d.CheckLocations(); err != nil {
		return Info{}, err
	}
	info, err := p.setField(ctx, c, name, value.Member{Name: "locations", Value: value.String(d.Locations)})
	info.Warnings = localInputWarnings(c.Fabric, d)
	return info, err
}

// locationList checks that the named locations store the fabric, and joins the names with commas for Definition.Locations.
func (p Verbs) locationList(c *api.Call, names []string) (string, error) {
	if err := p.service.CheckLocations(names); err != nil {
		return "", err
	}
	_, members := c.Fabric.Membership()
	for _, name := range names {
		if _, joined := members.ByName(name); !joined {
			return "", api.Fail(api.BadParameter, "the fabric %s is not stored at %s: its locations are %s", errcode.Quote(c.FabricName), name, strings.Join(memberNames(members), ", "))
		}
	}
	return strings.Join(names, ","), nil
}

func memberNames(members member.Table) (names []string) {
	for _, m := range members.Remaining() {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// localInputWarnings warns of inputs that are local (unreplicated) streams, if the pipeline is limited to some locations. It never
// sees the messages that are published to such a stream at the other locations.
func localInputWarnings(f *fabric.Fabric, d *pipelinerunner.Definition) (warnings []string) {
	plan, err := pipelinerunner.Compile(d.Text)
	// Everywhere: each location runs the program separately, and writes only unreplicated data.
	if err != nil || d.Locations == "" || plan.Program.Placement != pipeline.Everywhere {
		return nil
	}
	for _, s := range plan.Inputs {
		if coll, exists := f.FindStream(d.StreamName(f, s.Target)); exists && coll.Local {
			warnings = append(warnings, fmt.Sprintf("%s is a local stream: messages published to it at locations other than %s are not handled",
				errcode.Quote(s.Target), strings.Join(d.LocationNames(), ", ")))
		}
	}
	return warnings
}

// CheckLocations returns the error that deploying the program text would give for these locations. It deploys nothing.
func (p Verbs) CheckLocations(c *api.Call, text string, locations []string) error {
	list, err := p.locationList(c, locations)
	d := pipelinerunner.Definition{Text: text, Locations: list}
	return cmp.Or(err, d.CheckLocations())
}
