package pipelinerunner

import (
	"context"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// A pipeline with a sharded input runs in each shard. This file finds the results that therefore differ from those of a plain input.

// hiddenShards is the value of Scope.shards for a pipeline whose joins read all shards, and whose global rows do not name their shard.
// The first deployment decides, because a later change would store existing rows again under other keys.
const hiddenShards = "hidden"

const gatherAdvice = "copy the input into a global stream with another pipeline, and read that stream with @App:placement('one') and an @App:lateness that covers the delay between shards"

func isSharded(f *fabric.Fabric, name string) bool {
	p := scope.Placement(f, name)
	return p != nil && p.ShardBy != ""
}

// perShardStreams returns the streams and tables whose rows depend on which events share a shard.
func perShardStreams(program *pipeline.Program) map[*pipeline.Stream]bool {
	if program.Placement == pipeline.ByKey { // it combines only the events of one key, and those are in one shard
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
	if _, input := placedInput(f, plan); f.Scope.Region != "" || !sc.Regional() || input == nil || input.ShardBy == "" {
		return nil
	}
	const renew = "drop the pipeline and deploy it again once all locations are upgraded; this discards its backlog and window state"
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	partial, whole := perShardStreams(plan.Program), sc.JoinedAcrossShards(f, plan.Program)
	for _, s := range plan.Program.Streams {
		if s.Output && partial[s] {
			warn("the rows of %s are computed per shard: to combine the events of different shards, %s", s.Name, gatherAdvice)
		}
		switch sharded := isSharded(f, s.Target); {
		case s.Sink.Kind != "":
		case sharded && s.Output:
			warn("each shard reads and writes only its own part of %s, so a row for another shard becomes a fault: shard it by the same value as the input, or use an output without shards", s.Name)
		case sharded && len(s.LookupFields()) > 0 && !slices.Contains(whole, s.Target):
			warn("joins with %s see only the shard of the event: to see all, %s", s.Name, renew)
		case s.Output && !partial[s] && sc.shards != hiddenShards && scope.Placement(f, s.Target) == nil:
			warn("the rows of %s name their shard in the key and in the member region: to leave it out, %s", s.Name, renew)
		}
	}
	return warnings
}

// RequireShardJoins fails if a program joins across shards, and a location cannot.
func (sc Scope) RequireShardJoins(ctx context.Context, f *fabric.Fabric, program *pipeline.Program) error {
	if len(sc.JoinedAcrossShards(f, program)) == 0 {
		return nil
	}
	return f.Require(ctx, feature.Layouts)
}

// SpansShards reports whether a pipeline of the fabric needs feature.Layouts.
func SpansShards(f *fabric.Fabric) (bool, error) {
	all, err := List(f)
	return slices.ContainsFunc(all, func(d Definition) bool {
		program, err := pipeline.Read(d.Text)
		return d.Scope.shards != "" || err == nil && len(d.Scope.JoinedAcrossShards(f, program)) > 0
	}), err
}
