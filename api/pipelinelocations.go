package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/value"
)

// Move limits a pipeline to some locations, or lets it run at all of them when none is named. Its state moves with it.
func (p Pipelines) Move(ctx context.Context, c *Call, name string, locations []string) (PipelineInfo, error) {
	if err := administers(c); err != nil {
		return PipelineInfo{}, err
	}
	d, err := findPipeline(c, name)
	if err != nil {
		return PipelineInfo{}, err
	}
	if d.Locations, err = p.locationList(c, locations); err != nil {
		return PipelineInfo{}, err
	}
	if err := d.CheckLocations(); err != nil {
		return PipelineInfo{}, err
	}
	change := fabric.NewWrite(fabric.Update, pipelinerunner.Collection, name, value.Object(value.Member{Name: "locations", Value: value.String(d.Locations)}))
	receipt, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{change}})
	if fabric.CodeOf(err) == fabric.NotFound {
		return PipelineInfo{}, Fail(PipelineNotFound, "%s", quote(name))
	}
	if err != nil {
		return PipelineInfo{}, AsError(err)
	}
	c.committed(&receipt)
	info, err := p.Get(ctx, c, name)
	info.Warnings = localInputWarnings(c.Fabric, d)
	return info, err
}

// locationList checks that locations hold the fabric, and returns them in the form of Definition.Locations.
func (p Pipelines) locationList(c *Call, names []string) (string, error) {
	if err := knownLocations(p.service.planet, names); err != nil {
		return "", err
	}
	_, members := c.Fabric.Membership()
	for _, name := range names {
		if _, joined := members.ByName(name); !joined {
			return "", Fail(BadParameter, "the fabric %s does not live in %s: it lives in %s", quote(c.FabricName), name, strings.Join(memberNames(members), ", "))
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

// localInputWarnings warns of inputs that are local streams: their messages at an unlisted location never reach the pipeline.
func localInputWarnings(f *fabric.Fabric, d *pipelinerunner.Definition) (warnings []string) {
	plan, err := pipelinerunner.Compile(d.Text)
	if err != nil || d.Locations == "" || plan.Program.Placement != pipeline.Everywhere {
		return nil
	}
	for _, s := range plan.Inputs {
		if coll, exists := f.Collection(s.Target); exists && coll.Local {
			warnings = append(warnings, fmt.Sprintf("%s is a local stream: messages that are published in it at other locations than %s are not handled",
				quote(s.Target), strings.Join(d.LocationNames(), ", ")))
		}
	}
	return warnings
}
