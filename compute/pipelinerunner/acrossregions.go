package pipelinerunner

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// With @App:acrossRegions a pipeline gathers regions as it would gather shards (gathering.go). It has to ask for that, because the
// events of all regions then enter the state of one, and because programs rely on rows per region.

const addUpAdvice = "write the totals of each region to a global stream, and add them up with another pipeline"

// chooseGatherer returns the first region of an input by name, or "" if it has none. A placement by a field includes shards.
func chooseGatherer(regions []region.Region, input *region.Placement) string {
	for _, r := range regions {
		if input.Includes(r.Name) && region.ShardsWith(r.Name) == nil {
			return r.Name
		}
	}
	return ""
}

// checkAcrossRegions refuses a program with a placed input whose annotation cannot be followed, or has changed.
func (sc Scope) checkAcrossRegions(f *fabric.Fabric, regions []region.Region, input *region.Placement, program *pipeline.Program) error {
	const redeploy = "drop it first; this discards its backlog and window state"
	refuse := func(format string, args ...any) error {
		return errcode.Fail(errcode.PipelineInvalid, "@App:acrossRegions "+format, args...)
	}
	switch {
	case !program.AcrossRegions && sc.gatherer == "":
		return nil
	case input.ShardBy != "" && program.AcrossRegions:
		if !sc.Gathers() && len(updatedShardedTables(f, program)) > 0 {
			if bound := shardBound(f, program); bound != "" && program.Placement != pipeline.ByKey {
				return twoShardsError(bound)
			}
			return refuse("cannot be followed, because the pipeline runs in each shard: deploy a new one with @App:placement('one')")
		}
		if partial := sc.perShardStreams(program); slices.ContainsFunc(program.Streams, func(s *pipeline.Stream) bool { return s.Output && partial[s] }) {
			return refuse("cannot be followed, because the pipeline runs in each shard: %s", combineAdvice(f, program))
		}
		return nil
	case chooseGatherer(regions, input) == "":
		return refuse("needs a region in which to run: create one first")
	case !program.AcrossRegions || sc.gatherer == "":
		return refuse("of a pipeline cannot change: %s", redeploy)
	}
	for _, r := range regions {
		if input.Includes(r.Name) && !r.Releases(region.RowData) {
			return errcode.Fail(errcode.WrongScope, "region %s has the policy %s, and @App:acrossRegions takes its events to another region: set the policy forward; under aggregates, %s",
				r.Name, r.Outside, addUpAdvice)
		}
	}
	for _, s := range Targets("", program) {
		if !s.Input && scope.Placement(f, s.Target) != nil {
			return refuse("runs the pipeline in one region, so it cannot use the placed %s: use a global one", errcode.Quote(s.Target))
		}
	}
	return nil
}

// MissingGatherer says why a pipeline with @App:acrossRegions runs nowhere, or returns "".
func (sc Scope) MissingGatherer(regions []region.Region) string {
	if sc.gatherer == "" || slices.ContainsFunc(regions, func(r region.Region) bool { return r.Name == sc.gatherer }) {
		return ""
	}
	return "region " + sc.gatherer + ", which ran the pipeline and had its state, was dropped: drop the pipeline and deploy it again"
}

// RegionWarnings names the outputs whose windows and totals cover one region each.
func (sc Scope) RegionWarnings(f *fabric.Fabric, plan *flow.Plan) (warnings []string) {
	if _, input := placedInput(f, plan); !sc.Regional() || input == nil || input.ShardBy != "" || plan.Program.Placement != pipeline.SingleLocation {
		return nil
	}
	partial := sc.perShardStreams(plan.Program)
	for _, s := range plan.Program.Streams {
		if s.Output && partial[s] && scope.Placement(f, s.Target) == nil {
			warnings = append(warnings, fmt.Sprintf("the rows of %s are computed per region: for one result, use @App:acrossRegions('true') under the policy forward; under aggregates, %s",
				s.Name, addUpAdvice))
		}
	}
	return warnings
}
