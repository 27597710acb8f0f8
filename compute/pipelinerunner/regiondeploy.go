package pipelinerunner

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// A pipeline whose input is placed is regional: it runs once in each region of that input, and not in the parent.

// Regional reports whether the pipeline runs in regions.
func (d *Definition) Regional() bool { return d.placedInput != "" }

// RunsIn reports whether a fabric or region runs the pipeline.
func (d *Definition) RunsIn(f *fabric.Fabric) bool {
	if f.Scope.Region == "" {
		return !d.Regional()
	}
	return d.Regional() && scope.Reads(f, d.placedInput)
}

// maxRegionalName keeps the name of the subscription within 64 bytes.
const maxRegionalName = 40

// Subscription names the subscription of the input. A region may learn of a drop and a new deployment at once, so there the names differ.
func (d *Definition) Subscription() string {
	if d.Regional() {
		return SubscriptionPrefix + d.Name + ":" + d.created
	}
	return SubscriptionPrefix + d.Name
}

// Place decides whether a new definition is regional. It refuses a program that regions cannot run, or that their policies forbid.
func (d *Definition) Place(f *fabric.Fabric, previous *Definition, plan *flow.Plan, regions []region.Region) error {
	input, placement := placedInput(f, plan)
	if d.placedInput = input; previous != nil && previous.placedInput != input {
		return errcode.Fail(errcode.BadParameter, "a pipeline cannot gain, lose or change a placed input: drop it first; its backlog and what its windows hold is lost then")
	}
	if d.Regional() && len(d.Name) > maxRegionalName {
		return d.refuse("has a name of at most %d bytes", maxRegionalName)
	}
	global, err := d.globalTargets(f, plan)
	if err != nil {
		return err
	}
	for _, s := range plan.Program.Streams {
		content, isGlobal := global[s]
		for _, r := range regions {
			if isGlobal && s.Output && placement.Includes(r.Name) {
				err = cmp.Or(err, content.Check(r, s.Target))
			}
		}
	}
	return err
}

func placedInput(f *fabric.Fabric, plan *flow.Plan) (string, *region.Placement) {
	for _, s := range plan.Inputs {
		if p := scope.Placement(f, cmp.Or(s.ChangesOf, s.Target)); p != nil {
			return s.Target, p
		}
	}
	return "", nil
}

// Owns reports whether a stream is the pipeline's stream of faults, log lines or requests.
func (d *Definition) Owns(target string) bool {
	return target == d.Name+FaultsSuffix || target == d.Name+LogSuffix || target == d.Name+OutboxSuffix
}

// globalTargets checks a program against the placements in a parent. For a regional one it returns the global tables and outputs.
func (d *Definition) globalTargets(parent *fabric.Fabric, plan *flow.Plan) (map[*pipeline.Stream]export.Content, error) {
	if !d.Regional() {
		return nil, d.checkUnplaced(parent, plan)
	}
	_, input := placedInput(parent, plan)
	if input == nil {
		return nil, errcode.Fail(errcode.CollectionNotFound, "the placed stream %s, which the pipeline reads, does not exist", errcode.Quote(d.placedInput))
	}
	if reason := unsupportedInRegions(plan); reason != "" {
		return nil, d.refuse("cannot have %s", reason)
	}
	global := map[*pipeline.Stream]export.Content{}
	for _, s := range Targets(d.Name, plan.Program) {
		name := cmp.Or(s.ChangesOf, s.Target)
		coll, exists := parent.Collection(name)
		switch placement, quoted := scope.Placement(parent, name), errcode.Quote(name); {
		case d.Owns(name) && (placement != nil || s.Table):
			return nil, d.refuse("needs the name %s for a stream of its own: choose another name for the pipeline", quoted)
		case d.Owns(name):
		case placement != nil && !scope.Covers(placement, input):
			return nil, d.refuse("cannot use %s, which is not placed in all of them", quoted)
		case placement != nil && name == plan.Program.Late && len(placement.Here) == 0:
			return nil, d.refuse("needs a stream of late events that is placed with `here`, unlike %s", quoted)
		case placement != nil:
		case s.Local || exists && coll.Local:
			return nil, d.refuse("cannot use the local %s: give that a placement instead", quoted)
		case name == plan.Program.Late:
			return nil, d.refuse("keeps its late events there: create %s with the placement `here`", quoted)
		case s.Output && readsOrChanges(plan.Program, name):
			return nil, d.refuse("can either join the global %s or insert into it, and cannot update it: insert into a global stream, and read that with another pipeline", quoted)
		default:
			groups, totals := plan.Program.Totals(s)
			global[s] = export.Content{Totals: totals, Groups: groups}
		}
	}
	return global, nil
}

func (d *Definition) refuse(format string, args ...any) error {
	return errcode.Fail(errcode.PipelineInvalid, "the pipeline runs in the regions of %s, so it %s", errcode.Quote(d.placedInput), fmt.Sprintf(format, args...))
}

func (d *Definition) checkUnplaced(f *fabric.Fabric, plan *flow.Plan) error {
	for _, s := range Targets(d.Name, plan.Program) {
		if name := cmp.Or(s.ChangesOf, s.Target); scope.Placement(f, name) != nil {
			return errcode.Fail(errcode.PipelineInvalid, "%s is stored in regions, and only a pipeline that is deployed with a placed input runs there", errcode.Quote(name))
		}
	}
	return nil
}

func readsOrChanges(p *pipeline.Program, table string) bool {
	return slices.ContainsFunc(p.Streams, func(s *pipeline.Stream) bool { return s.Target == table && len(s.LookupFields()) > 0 }) ||
		slices.ContainsFunc(p.Queries, func(q *pipeline.Query) bool { return q.Into.Target == table && q.Change != pipeline.Put })
}

// unsupportedInRegions names a part of a program that regions do not run, or returns "".
func unsupportedInRegions(plan *flow.Plan) string {
	switch p := plan.Program; {
	case len(plan.Inputs) > 1:
		return "a second input: publish all events to one placed stream"
	case p.Placement == pipeline.Everywhere:
		return "the placement 'everywhere'"
	case p.Provisional > 0:
		return "@App:provisional"
	case p.UsesConnectors():
		return "a connector to Kafka, or replies of sinks"
	}
	for _, s := range plan.Program.Streams {
		switch {
		case s.Trigger != nil:
			return "CREATE TRIGGER, which would fire in each region"
		case s.Aggregated:
			return "CREATE AGGREGATION: use a window"
		case s.Sink.Kind == pipeline.ToMQTT, s.Sink.Kind == pipeline.ToQuery:
			return "a sink of the type " + string(s.Sink.Kind) + ": write to a stream or table"
		}
	}
	return ""
}
