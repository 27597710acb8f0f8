package flow

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// OpenFrom is Open for the state of a replaced program. Queries that are equivalent in both programs keep their cells as they are. The clocks, the
// counters and the triggers that both have are kept too. Other queries start empty, and the next steps remove those that are gone (dropped.go).
func (p *Plan) OpenFrom(previous *Plan, table *state.Table, stored []byte) (*Run, error) {
	old, err := previous.Open(table, stored)
	if err != nil {
		return nil, err
	}
	r := p.newRun(table)
	r.Counts, r.sequence, r.lastID = old.Counts, old.sequence, old.lastID
	r.clocks.mark, r.clocks.floor, r.clocks.completeUpto, r.clocks.began = old.clocks.mark, old.clocks.floor, old.clocks.completeUpto, old.clocks.began
	for input, s := range p.Inputs {
		before := previous.matchInput(s)
		if before < 0 {
			r.clocks.began = 0 // a new input has not been silent yet
		}
		for _, o := range old.clocks.list {
			if o.Input == before {
				o.Input = input
				r.clocks.list = append(r.clocks.list, o)
			}
		}
	}
	kept := p.matchQueries(previous)
	for oldIndex := range old.chains {
		from := &old.chains[oldIndex]
		if i := slices.Index(kept, oldIndex); i >= 0 {
			r.chains[i].id = from.id
			r.chains[i].build(r, &p.queries[i])
			r.chains[i].readWatermarks(newDecoder(from.appendWatermarks(nil)))
		} else if from.id != 0 {
			from.drop(table)
		}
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

// matchInput returns the input whose clocks an input of the next program takes over, or -1. Among several that read one stream, the name decides.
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
	for i := range p.queries {
		q := &p.queries[i]
		if name := q.Into.Name; q.stateful() && !slices.Contains(kept, i) && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}
