package pipelinerunner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/region"
)

// A pipeline with a sharded input runs in each shard, or gathers them (gathering.go). This file chooses, and finds the results that
// still differ from those of a plain input.

// The values of Scope.shards. The first deployment decides, because a later change would lose the state, or store existing rows again
// under other keys. A pipeline of an earlier release has neither.
const (
	// hiddenShards runs in each shard. Its joins read all shards, and its global rows do not name their shard.
	hiddenShards = "hidden"
	// gatheredShards does the same, but runs in the first shard for all.
	gatheredShards = "gathered"
)

const renewAdvice = "drop the pipeline and deploy it again; this discards its backlog and window state"

// Gathers reports whether the pipeline processes the messages of all shards or regions in one of them.
func (sc Scope) Gathers() bool { return sc.shards == gatheredShards || sc.gatherer != "" }

// RunsIn reports whether a fabric or region processes messages of the pipeline.
func (sc Scope) RunsIn(f *fabric.Fabric) bool {
	name := f.Scope.Region
	return sc.Includes(f) && (!sc.Gathers() || name == sc.gatherer || sc.shards == gatheredShards && strings.HasPrefix(name, "s1of"))
}

func needsGathering(f *fabric.Fabric, program *pipeline.Program) bool {
	updates := len(updatedShardedTables(f, program)) > 0
	return shardBound(f, program) == "" && (updates || combinesEvents(program))
}

// combinesEvents reports whether an output would depend on which events share a shard.
func combinesEvents(program *pipeline.Program) bool {
	partial := Scope{}.perShardStreams(program)
	return slices.ContainsFunc(program.Streams, func(s *pipeline.Stream) bool { return s.Output && partial[s] })
}

// shardBound names a target that each shard can use only for its own events, or returns "".
func shardBound(f *fabric.Fabric, program *pipeline.Program) string {
	if scope.Placement(f, program.LateStream) != nil {
		return program.LateStream
	}
	for _, s := range program.Streams {
		switch sharded := isSharded(f, s.Target); {
		case s.Sink.Kind != "" || scope.Placement(f, s.Target) == nil:
		case s.Output && (!sharded || joinsOrUpdates(program, s.Target) && (!gathersUpdates(f, program) || checksWrites(f, s.Target))), s.Table && !sharded:
			return s.Target
		}
	}
	return ""
}

// gathersUpdates reports whether a program accepts that its updates of sharded tables commit after their step.
func gathersUpdates(f *fabric.Fabric, program *pipeline.Program) bool {
	return (program.AcrossRegions || f.Edition().Has(edition.PipelineShards)) && program.Placement != pipeline.ByKey
}

// dependsOnShards reports whether the results of a program in each shard can differ from those over a plain input.
func dependsOnShards(f *fabric.Fabric, program *pipeline.Program) bool {
	return len(updatedShardedTables(f, program)) > 0 || combinesEvents(program)
}

func twoShardsError(bound string) error {
	return errcode.Fail(errcode.PipelineInvalid, "the pipeline needs the events of all shards, and using %s would then take a transaction over two: "+
		"it is placed without shards, or is updated and has promises, merge rules or a schema", errcode.Quote(bound)).
		WithHelp("Insert the results into a stream, and let a function on that stream write them. If the key of each message decides its group and the shard of its row, " +
			"write `@App:placement('key')`, and no `@App:acrossRegions`.")
}

// combineAdvice says how the totals of a pipeline that runs in each shard can cover all.
func combineAdvice(f *fabric.Fabric, program *pipeline.Program) string {
	if bound := shardBound(f, program); bound != "" {
		if updatedShardedTables(f, program)[bound] != nil && !checksWrites(f, bound) {
			return "drop the pipeline and deploy it with @App:acrossRegions('true')"
		}
		return "compute them in a pipeline that does not use " + bound + ", or only inserts into it"
	}
	return renewAdvice
}

// checkReplacement refuses a changed program that would give wrong results where the pipeline runs.
func (sc Scope) checkReplacement(f *fabric.Fabric, previous *Definition, program *pipeline.Program) error {
	const advice = "drop it first; this discards its backlog and window state"
	switch bound := shardBound(f, program); {
	case sc.shards == gatheredShards && bound != "":
		return errcode.Fail(errcode.BadParameter, "the pipeline runs once for all shards, and the new program can use %s only in each shard: %s", errcode.Quote(bound), advice)
	case sc.shards != hiddenShards:
	case !program.AcrossRegions && len(updatedShardedTables(f, program)) > 0 && previous.UpdatesOwnShard(f): // a later edition does not change it
	case needsGathering(f, program):
		return errcode.Fail(errcode.BadParameter, "the pipeline runs in each shard, and the new program needs the events or rows of all: %s", advice)
	default:
		return sc.checkSameAnswers(f, program)
	}
	return nil
}

// UpdatesOwnShard reports whether a stored pipeline updates a sharded table in each shard, without having asked for that.
func (d *Definition) UpdatesOwnShard(f *fabric.Fabric) bool {
	plan, err := Compile(d.Text)
	return err == nil && d.Scope.shards == hiddenShards && plan.Program.Placement != pipeline.ByKey && len(updatedShardedTables(f, plan.Program)) > 0
}

// checkSameAnswers refuses, in a later edition, a program that cannot gather and has not asked to run in each shard.
func (sc Scope) checkSameAnswers(f *fabric.Fabric, program *pipeline.Program) error {
	if sc.shards != hiddenShards || program.Placement == pipeline.ByKey || !f.Edition().Has(edition.PipelineShards) || !dependsOnShards(f, program) {
		return nil
	}
	return twoShardsError(shardBound(f, program))
}

// routedOutputs returns the sharded outputs that get rows from all shards.
func (sc Scope) routedOutputs(parent *fabric.Fabric, program *pipeline.Program) map[*pipeline.Stream]*region.Placement {
	routed := map[*pipeline.Stream]*region.Placement{}
	for _, s := range program.Streams {
		if sc.shards != "" && s.Output && s.Sink.Kind == "" && isSharded(parent, s.Target) && (sc.Gathers() || !joinsOrUpdates(program, s.Target)) {
			routed[s] = scope.Placement(parent, s.Target)
		}
	}
	return routed
}

func isSharded(f *fabric.Fabric, name string) bool {
	p := scope.Placement(f, name)
	return p != nil && p.ShardBy != ""
}

// perShardStreams returns the streams and tables whose rows depend on which events share a shard.
func (sc Scope) perShardStreams(program *pipeline.Program) map[*pipeline.Stream]bool {
	if sc.Gathers() || program.Placement == pipeline.ByKey { // the latter combines only the events of one key, and those are in one shard
		return nil
	}
	partial := map[*pipeline.Stream]bool{}
	for _, q := range program.Queries { // the writers of a stream precede its readers
		combines := q.Window != nil || q.Pattern != nil || q.StreamJoin != nil || q.Rate != nil
		inherits := partial[q.From] || q.Join != nil && partial[q.Join.Stream] || q.Each != nil && partial[q.Each.Stream]
		if combines || inherits {
			partial[q.Into] = true
			if q.Into.Faults != nil {
				partial[q.Into.Faults] = true
			}
		}
	}
	return partial
}

// ShardWarnings says where a pipeline over shards differs from one over a plain input. Only the parent fabric has them.
func (sc Scope) ShardWarnings(f *fabric.Fabric, plan *flow.Plan) (warnings []string) {
	if _, input := placedInput(f, plan); f.Scope.Region != "" || !sc.Regional() || input == nil || input.ShardBy == "" && !sc.Gathers() {
		return nil
	}
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	program := plan.Program
	if _, members := f.Membership(); sc.Gathers() && program.Placement == pipeline.ByOrigin && (len(members.Remaining()) > 1 || program.LocalState) {
		warn("over shards or across regions, windows and totals cover the events of all locations, and their state is replicated: declare @App:placement('one')")
	}
	partial, whole, routed := sc.perShardStreams(program), sc.JoinedAcrossShards(f, program), sc.routedOutputs(f, program)
	for _, s := range program.Streams {
		if s.Output && partial[s] {
			warn("the rows of %s are computed per shard: to combine the events of different shards, %s", s.Name, combineAdvice(f, program))
		}
		switch sharded := isSharded(f, s.Target); {
		case s.Sink.Kind != "" || routed[s] != nil:
		case sharded && s.Output && sc.shards == hiddenShards:
			warn("each shard updates only its own part of %s, so an event whose row is in another becomes a fault: %s", s.Name, ownShardAdvice)
		case sharded && s.Output:
			warn("each shard reads and writes only its own part of %s, so a row for another shard becomes a fault: shard it by the same value as the input, or use an output without shards", s.Name)
		case sharded && len(s.LookupFields()) > 0 && !slices.Contains(whole, s.Target):
			warn("joins with %s see only the shard of the event: to see all, %s", s.Name, renewAdvice)
		case s.Output && !partial[s] && sc.shards == "" && scope.Placement(f, s.Target) == nil:
			warn("the rows of %s name their shard in the key and in the member region: to leave it out, %s", s.Name, renewAdvice)
		}
	}
	return warnings
}
