package flow

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// A pipeline is a program of streaming SQL queries. When a user edits one query and deploys again, the unchanged queries should keep
// their state, such as open windows. This file carries that state from one compiled program (Plan) to a running instance (Run) of the next.

// OpenFrom is like Open, for a checkpoint of the previous program: table has the operators' state, and stored is its Run.Header.
//
// Each query runs as a chain of operators, and the chain's id identifies its entries in table. Queries that are equivalent in both
// versions keep their ids, and so their state. Other queries start empty, and later calls of Run.Do delete the state of removed ones
// (dropped.go). The counters are kept too, as are the event-time clocks and the timers (triggers) that both versions have.
func (p *Plan) OpenFrom(previous *Plan, table *state.Table, stored []byte) (*Run, error) {
	old, err := previous.Open(table, stored)
	if err != nil {
		return nil, err
	}
	r := p.newRun(table)
	r.Counts, r.sequence, r.lastID = old.Counts, old.sequence, old.lastID
	// Carry over the watermark and the progress that all inputs share. The loop then copies the clocks of each input that remains.
	r.clocks.combinedWatermark, r.clocks.floor, r.clocks.completeUpto, r.clocks.firstUpto = old.clocks.combinedWatermark, old.clocks.floor, old.clocks.completeUpto, old.clocks.firstUpto
	for input, s := range p.Inputs {
		oldInput := previous.matchInput(s)
		if oldInput < 0 {
			r.clocks.firstUpto = 0 // restart the idle timeout for the new input
		}
		for _, o := range old.clocks.list {
			if o.Input == oldInput {
				o.Input = input
				r.clocks.list = append(r.clocks.list, o)
			}
		}
	}
	kept := p.matchQueries(previous) // for each new query, the index of the old one whose state it keeps
	for oldIndex := range old.chains {
		from := &old.chains[oldIndex]
		if i := slices.Index(kept, oldIndex); i >= 0 {
			r.chains[i].id = from.id
			r.chains[i].build(r, &p.queries[i])
			r.chains[i].readWatermarks(newDecoder(from.appendWatermarks(nil)))
		} else if from.id != 0 { // a stateless query has the id 0
			from.drop(table)
		}
	}
	if previous.Program.UsesCache && !p.Program.UsesCache {
		droppedRanges(table).Set(deletePhase, []byte(cachePrefix), nil)
	}
	r.buildNewChains()
	for i := range p.triggers {
		name := p.triggers[i].stream.Name
		if oldIndex := slices.IndexFunc(previous.triggers, func(t trigger) bool { return t.stream.Name == name }); oldIndex >= 0 {
			r.nextFire[i] = old.nextFire[oldIndex]
		}
	}
	r.updateDeadline()
	return r, r.Err()
}

// matchInput returns the index of p's input that reads the same stream as next, or -1. next is an input of the new program, and
// inherits the event-time progress of its match. If several inputs read that stream, the one with the same name wins.
func (p *Plan) matchInput(next *pipeline.Stream) int {
	found := -1
	for i, s := range p.Inputs {
		if s.Target == next.Target && (found < 0 || s.Name == next.Name) {
			found = i
		}
	}
	return found
}

// LostStates names the outputs of the stateful queries that lose their state when the next program replaces this one. With nil it names all of them.
func (p *Plan) LostStates(next *Plan) (out []string) {
	if next != nil && p.fingerprint == next.fingerprint {
		return nil
	}
	var kept []int
	if next != nil {
		kept = next.matchQueries(p)
	}
	if p.Program.UsesCache && (next == nil || !next.Program.UsesCache) {
		out = append(out, "the cache")
	}
	for i := range p.queries {
		q := &p.queries[i]
		if name := q.Into.Name; q.stateful() && !slices.Contains(kept, i) && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}
