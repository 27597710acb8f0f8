package pipelinerunner

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
)

// Suppose that European orders may be stored only in the EU. They are then kept in a region: a separate fabric, held only by the
// permitted locations, that belongs to the main fabric, its parent. A stream or collection is "placed" if it is stored in regions, and
// "global" if it is stored in the parent.
//
// A pipeline (a streaming SQL program) over those orders must run in the region too. What it writes to a global output leaves the
// region, whose policy may allow all rows, only aggregates, or nothing. This file checks a program against these rules.

// Scope says where a pipeline runs. One with a placed input is regional: it runs once in each region of that input, and not in the
// parent. Other pipelines have the zero Scope.
type Scope struct {
	input           string // the placed stream
	firstDeployedAt string // the first deployment, in Unix milliseconds
	shards          string // hiddenShards, gatheredShards or empty
	gatherer        string // the region that runs a program with @App:acrossRegions for all

	incarnation catalog.Incarnation // that of the Definition
}

// Regional reports whether the pipeline runs in regions.
func (sc Scope) Regional() bool { return sc.input != "" }

// Includes reports whether a fabric or region has the input of the pipeline, and so runs it unless it Gathers.
func (sc Scope) Includes(f *fabric.Fabric) bool {
	if f.Scope.Region == "" {
		return !sc.Regional()
	}
	return sc.Regional() && scope.RunsConsumers(f, sc.input)
}

// maxRegionalName keeps the name of the subscription within 64 bytes.
const maxRegionalName = 40

// Subscription returns the name of a pipeline's subscription to its input. If a pipeline is dropped and deployed again, a region may
// learn of both at once. To tell the two pipelines apart, a regional name includes the incarnation or, without one, the time of
// the first deployment.
func (sc Scope) Subscription(pipelineName string) string {
	if sc.incarnation > 0 {
		return SubscriptionPrefix + pipelineName + ":" + sc.incarnation.Tag()
	}
	if sc.Regional() {
		return SubscriptionPrefix + pipelineName + ":" + sc.firstDeployedAt
	}
	return SubscriptionPrefix + pipelineName
}

func (sc Scope) sinceMs() int64 {
	ms, _ := strconv.ParseInt(sc.firstDeployedAt, 10, 64) // it is empty outside regions
	return ms
}

// ChooseScope returns the scope of a new definition. It refuses a program that regions cannot run, or that their policies forbid.
func ChooseScope(f *fabric.Fabric, regions []region.Region, d, previous *Definition, plan *flow.Plan) (sc Scope, err error) {
	input, placement := placedInput(f, plan)
	if previous != nil {
		sc = previous.Scope
	} else if input != "" {
		sc = Scope{input: input, firstDeployedAt: strconv.FormatInt(d.DeployedAt, 10)}
		if placement.ShardBy != "" {
			if sc.shards = hiddenShards; needsGathering(f, plan.Program) {
				sc.shards = gatheredShards
			}
		}
		if placement.ShardBy == "" && plan.Program.AcrossRegions {
			sc.gatherer = chooseGatherer(regions, placement)
		}
	}
	switch {
	case sc.input != input:
		return sc, errcode.Fail(errcode.BadParameter, "a pipeline cannot gain, lose or change a placed input: drop it first; this discards its backlog and window state")
	case sc.Regional() && len(d.Name) > maxRegionalName:
		return sc, sc.refuse("needs a name of at most %d bytes", maxRegionalName)
	}
	if previous == nil {
		err = sc.checkSameAnswers(f, plan.Program)
	} else if previous.Text != d.Text {
		err = sc.checkReplacement(f, previous, plan.Program)
	}
	if sc.Regional() && err == nil {
		err = sc.checkAcrossRegions(f, regions, placement, plan.Program)
	}
	global, invalid := sc.globalTargets(f, d.Name, plan)
	if err = cmp.Or(invalid, err); err != nil {
		return sc, err
	}
	for _, s := range plan.Program.Streams {
		content, isGlobal := global[s]
		for _, r := range regions {
			if isGlobal && s.Output && placement.Includes(r.Name) {
				err = cmp.Or(err, content.Check(r, s.Target))
			}
		}
	}
	return sc, err
}

// placedInput returns the first placed input, and its rule for assigning rows to regions. A Target is the stored stream or collection
// behind a name in the program. A change feed has the placement of its collection, ChangesOf.
func placedInput(f *fabric.Fabric, plan *flow.Plan) (string, *region.Placement) {
	for _, s := range plan.Inputs {
		if p := scope.Placement(f, cmp.Or(s.ChangesOf, s.Target)); p != nil {
			return s.Target, p
		}
	}
	return "", nil
}

// IsOwnStream reports whether a target is one of a pipeline's implicit streams: faults (dead letters), log or outbox.
func IsOwnStream(pipelineName, target string) bool {
	return target == pipelineName+FaultsSuffix || target == pipelineName+LogSuffix || target == pipelineName+OutboxSuffix
}

// globalTargets checks a program against the placements of the parent fabric. For a regional pipeline it returns the tables and
// outputs that live in the parent, each with a description of its rows for the regions' policies.
func (sc Scope) globalTargets(parent *fabric.Fabric, pipelineName string, plan *flow.Plan) (map[*pipeline.Stream]export.Content, error) {
	joined := sc.JoinedAcrossShards(parent, plan.Program)
	if !sc.Regional() {
		return nil, checkNoPlacedTargets(parent, pipelineName, plan, joined)
	}
	_, input := placedInput(parent, plan)
	if input == nil {
		return nil, errcode.Fail(errcode.CollectionNotFound, "the placed stream %s, which the pipeline reads, does not exist", errcode.Quote(sc.input))
	}
	if reason := unsupportedInRegions(plan); reason != "" {
		if input.ShardBy != "" {
			reason += "; to run the program once, copy each sharded input into a global stream with another pipeline, and read that stream"
		}
		return nil, sc.refuse("cannot have %s", reason)
	}
	global, partial := map[*pipeline.Stream]export.Content{}, sc.perShardStreams(plan.Program)
	for _, s := range Targets(pipelineName, plan.Program) {
		name := cmp.Or(s.ChangesOf, s.Target)
		coll, exists := FindTarget(parent, s)
		if exists && coll.Stream != nil && s.ChangesOf == "" && !s.Table {
			coll, exists = parent.FindStream(stream.Unshadowed(parent, s.Target))
		}
		switch placement, quoted := scope.Placement(parent, name), errcode.Quote(name); {
		case IsOwnStream(pipelineName, name) && (placement != nil || s.Table):
			return nil, sc.refuse("needs the name %s for a stream of its own: choose another name for the pipeline", quoted)
		case IsOwnStream(pipelineName, name), s.Table && !s.Output && slices.Contains(joined, name):
		case placement != nil && !scope.Covers(placement, input):
			return nil, sc.refuse("cannot use %s, which is not placed in all of them: %s", quoted, coveringAdvice(input))
		// With `here`, the location that receives a row determines its region, not the row's content.
		case placement != nil && name == plan.Program.LateStream && len(placement.Here) == 0:
			return nil, sc.refuse("needs a stream of late events that is placed with `here`, unlike %s", quoted)
		case placement != nil:
		case !exists && s.Local, exists && coll.Local: // a stored program can declare a global output as local; see TargetMismatches
			return nil, sc.refuse("cannot use the local %s: give that a placement instead", quoted)
		case name == plan.Program.LateStream && sc.shards == gatheredShards:
			global[s] = export.Content{Plain: true}
		case name == plan.Program.LateStream:
			return nil, sc.refuse("keeps its late events there: create %s with the placement `here`", quoted)
		case s.Output && joinsOrUpdates(plan.Program, name):
			return nil, sc.refuse("can either join the global %s or insert into it, and cannot update it: insert into a global stream, and read that with another pipeline", quoted)
		default:
			groups, totals := plan.Program.OnlyAggregates(s)
			global[s] = export.Content{AggregatesOnly: totals, GroupBy: groups, Plain: sc.Gathers() || sc.shards != "" && input.ShardBy != "" && !partial[s]}
		}
	}
	return global, nil
}

// coveringAdvice says which placements have all regions of an input.
func coveringAdvice(input *region.Placement) string {
	if input.By != "" {
		return "the input is also in every future region, so use a target that is placed with `by` (--place-by), or an input that lists the same regions with `here` (--place-here)"
	}
	return "use a target with the placement of the input"
}

func (sc Scope) refuse(format string, args ...any) error {
	return errcode.Fail(errcode.PipelineInvalid, "the pipeline runs in the regions of %s, so it %s", errcode.Quote(sc.input), fmt.Sprintf(format, args...))
}

// checkNoPlacedTargets refuses a non-regional pipeline that uses a stream or collection stored in regions, other than the joined tables.
func checkNoPlacedTargets(f *fabric.Fabric, pipelineName string, plan *flow.Plan, joined []string) error {
	for _, s := range Targets(pipelineName, plan.Program) {
		switch name := cmp.Or(s.ChangesOf, s.Target); {
		case s.Table && slices.Contains(joined, name):
		case s.Output && isSharded(f, name):
			return errcode.Fail(errcode.PipelineInvalid, "%s is sharded, and a pipeline with a global input cannot write it: insert into a global stream, and let a function on that stream write the rows", errcode.Quote(name))
		case scope.Placement(f, name) != nil:
			return errcode.Fail(errcode.PipelineInvalid, "%s is stored in regions, and only a pipeline that is deployed with a placed input runs there", errcode.Quote(name))
		}
	}
	return nil
}

func joinsOrUpdates(p *pipeline.Program, table string) bool {
	return slices.ContainsFunc(p.Streams, func(s *pipeline.Stream) bool { return s.Target == table && len(s.LookupFields()) > 0 }) ||
		slices.ContainsFunc(p.Queries, func(q *pipeline.Query) bool { return q.Into.Target == table && q.Change != pipeline.Put })
}

// unsupportedInRegions names a part of a program that regions do not run, or returns "".
func unsupportedInRegions(plan *flow.Plan) string {
	switch p := plan.Program; {
	case len(plan.Inputs) > 1:
		return "a second input: publish all events to one placed stream"
	case p.Placement == pipeline.Everywhere: // @App:placement says at which locations a pipeline runs; it is not a region.Placement
		return "the placement 'everywhere'"
	case p.ProvisionalDelay > 0:
		return "@App:provisional"
	case p.UsesConnectors():
		return "a connector to Kafka or another system, or replies of sinks"
	}
	for _, s := range plan.Program.Streams {
		switch {
		case s.Trigger != nil:
			return "CREATE TRIGGER, which would fire in each region"
		case s.HasMapping(): // the erasure of a subject could not look into such messages
			return "the mapping of " + s.Name + ": use plain JSON"
		case s.Aggregated:
			return "CREATE AGGREGATION: use a window"
		case s.Sink.Kind == pipeline.ToMQTT, s.Sink.Kind == pipeline.ToQuery:
			return "a sink of the type " + string(s.Sink.Kind) + ": write to a stream or table"
		}
	}
	return ""
}
