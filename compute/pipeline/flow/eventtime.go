package flow

import (
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// A pipeline is a streaming SQL program whose queries feed each other. Rows arrive out of order, but a result such as "A followed by B"
// depends on their event times. This file works out at compile time which inputs determine each query's watermark, and which queries must
// buffer rows and sort them by time. Version 1 of the pipeline language sorts only for certain windows and
// patterns. Version 2 ("language 2") infers the need from the query and those downstream.

// eventTimePlan describes how a query depends on event time: which inputs determine its watermark, and whether it sorts rows by time.
type eventTimePlan struct {
	upstream upstream
	// ports has the query's inputs, such as the sides of a join, grouped by the stream that they read. The key is the number
	// (streamReader.stage) of a group's first input.
	ports     map[int][]streamReader
	rowID     []byte // breaks ties between its results and other rows of the same time, if it is stateful
	language2 bool   // the program uses version 2 of the pipeline language
	reorders  bool   // a reorder buffer feeds its first operator in event-time order
}

// upstream lists the input streams and timers (triggers) whose rows reach a query, directly or through other queries. Their progress in
// time determines its watermark.
type upstream struct {
	inputs   []int // in Plan.Inputs
	triggers bool
}

func (u *upstream) add(other upstream) {
	u.inputs, u.triggers = append(u.inputs, other.inputs...), u.triggers || other.triggers
	slices.Sort(u.inputs)
	u.inputs = slices.Compact(u.inputs)
}

var errNothingProvisional = errors.New("@App:provisional needs a tumbling or hopping window without OUTPUT that writes a stream of the fabric: add one, or leave the annotation out")

// planEventTime sets the eventTimePlan of all queries. An unreachable location can hold back the watermark, so a program may ask for early
// (provisional) results of its windows. planEventTime fails if it does and no query can emit them.
func (p *Plan) planEventTime() error {
	for i, readers := range p.inputReaders {
		p.allInputs.inputs = append(p.allInputs.inputs, i)
		p.addUpstream(readers, upstream{inputs: []int{i}})
	}
	for _, t := range p.triggers {
		p.addUpstream(t.readers, upstream{triggers: true})
	}
	anyProvisional := false
	for i := range p.queries { // those that write a stream precede those that read it
		q := &p.queries[i]
		q.language2, q.rowID = p.Program.Language == 2, appendOrdered([]byte{computedRow}, uint64(i))
		p.addUpstream(q.downstream, q.upstream)
		for _, readers := range q.ports {
			p.addUpstream(readers[0].faults, q.upstream) // these read the error stream, which gets the rows on which q fails
		}
		anyProvisional = anyProvisional || q.canPreview()
	}
	if p.planReordering(); p.Program.ProvisionalDelay > 0 && !anyProvisional {
		return errNothingProvisional
	}
	return nil
}

// addUpstream records that the readers of a stream get rows from upstream. A reader is one input of a query, and its stage says
// which: for example a side of a join, or an element of a pattern.
func (p *Plan) addUpstream(readers []streamReader, from upstream) {
	for len(readers) > 0 {
		q, n := &p.queries[readers[0].query], 1
		for n < len(readers) && readers[n].query == q.number {
			n++
		}
		if q.ports == nil {
			q.ports = map[int][]streamReader{}
		}
		q.upstream.add(from)
		q.ports[readers[0].stage], readers = readers[:n], readers[n:]
	}
}

// orderRequirement describes what downstream operators require of the rows of a stream.
type orderRequirement struct {
	ordered       bool // a result depends on their order
	deterministic bool // the rows reach a window, pattern, join or output rate, whose results must not depend on arrival order
	immediate     bool // the rows reach an output without passing any such operator
}

// planReordering decides which queries have a reorder buffer. All operators keep their rows in order, so one buffer for each query is enough.
func (p *Plan) planReordering() {
	requirements := make([]orderRequirement, len(p.queries))
	for i := len(p.queries) - 1; i >= 0; i-- {
		q := &p.queries[i]
		if !q.language2 {
			// A pattern that ends in the absence of an event (NOT ... FOR) waits for the watermark anyway.
			q.reorders = q.Ordered || q.Pattern != nil && q.Pattern.Stages[len(q.Pattern.Stages)-1].AbsentMillis > 0
		} else {
			after := orderRequirement{immediate: q.Into.Output}
			for _, reader := range q.downstream {
				d := requirements[reader.query]
				after = orderRequirement{after.ordered || d.ordered, after.deterministic || d.deterministic, after.immediate || d.immediate}
			}
			requirements[i], q.reorders = q.inputRequirement(after)
		}
		q.identity.signature += q.eventTimeRole()
	}
}

// HoldsRows reports whether a query has results only after the watermark has passed their rows.
func (p *Plan) HoldsRows() bool {
	for i := range p.queries {
		q := &p.queries[i]
		if w := q.Window; q.reorders || w != nil && (w.Kind == pipeline.Tumbling || w.Kind == pipeline.Hopping || w.Kind == pipeline.Session) {
			return true
		}
	}
	return false
}

// inputRequirement returns what a language 2 query requires of its input, given the requirement on its results. It walks the operators backwards.
func (q *query) inputRequirement(downstream orderRequirement) (d orderRequirement, reorders bool) {
	if d = downstream; q.Rate != nil {
		d, reorders = orderRequirement{ordered: true, deterministic: true}, true
	}
	switch w := q.Window; {
	case w == nil:
	case w.Kind == pipeline.KSlack: // it sorts the rows itself, by their arrival
		d, reorders = orderRequirement{}, false
	case w.Kind == pipeline.Running && !q.Ordered: // a running aggregate over all rows so far
		reorders = d.deterministic && !d.immediate
		d.ordered = reorders
	case w.Kind == pipeline.Tumbling || w.Kind == pipeline.Hopping || w.Kind == pipeline.Session:
		reorders = q.hasAggregate("collect")
		d = orderRequirement{ordered: reorders || q.hasAggregate("first") || q.hasAggregate("last"), deterministic: true}
	default:
		d, reorders = orderRequirement{ordered: true, deterministic: true}, true
	}
	if j := q.StreamJoin; j != nil || q.Pattern != nil {
		reorders = j == nil || d.ordered || j.Sides[0].Kind == pipeline.LastRows || j.Sides[1].Kind == pipeline.LastRows
		d = orderRequirement{ordered: reorders, deterministic: true}
	}
	return d, reorders
}

func (q *query) hasAggregate(kind string) bool {
	return slices.ContainsFunc(q.Window.Aggregates, func(call pipeline.AggregateCall) bool { return call.Kind == kind })
}

// eventTimeRole returns the event-time part of identity.signature, which decides whether a redeployed query keeps its
// state. It is empty for all programs that older releases could run.
func (q *query) eventTimeRole() (role string) {
	usesFirstOrLast := q.Window != nil && q.Window.Kind != pipeline.Running && (q.hasAggregate("first") || q.hasAggregate("last"))
	if q.language2 && (q.reorders || q.StreamJoin != nil || usesFirstOrLast || q.HasFractionalKeys()) { // other states mean the same in both languages
		role = "\nlanguage 2"
	}
	if q.reorders && q.Pattern == nil && q.StreamJoin == nil { // the others have their fields in the signature already
		role += fmt.Sprintf("\nreorders %v", q.From.Fields)
	}
	if j := q.StreamJoin; j != nil && q.language2 {
		role += fmt.Sprintf("\nouter %t %t", j.Sides[0].Outer, j.Sides[1].Outer)
	}
	if w := q.Window; w != nil && (w.Hop != 0 || w.Offset != 0 || w.Zone != nil) {
		role += fmt.Sprintf("\nperiods %d %d %s", w.Hop, w.Offset, w.Zone)
	}
	return role
}
