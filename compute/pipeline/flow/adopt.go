package flow

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// Adopt continues from a state that another program stored. Queries that are equivalent in both programs keep their state,
// and so do the clocks, the counters and the triggers that both have. Other queries start empty.
func (p *Plan) Adopt(previous *Plan, state []byte) (*Run, error) {
	old, err := previous.Resume(state)
	if err != nil {
		return nil, err
	}
	r := p.New()
	r.Counts, r.clocks.mark, r.clocks.marked, r.clocks.others = old.Counts, old.clocks.mark, old.clocks.marked, old.clocks.others
	for _, o := range old.clocks.list {
		read := previous.Inputs[o.input].Target
		if o.input = slices.IndexFunc(p.Inputs, func(s *pipeline.Stream) bool { return s.Target == read }); o.input >= 0 {
			r.clocks.list = append(r.clocks.list, o)
		}
	}
	for i, oldIndex := range p.matchQueries(previous) {
		for s := range sections {
			q := &p.queries[i]
			if oldIndex < 0 || !sections[s].has(q) {
				continue
			}
			dec := &decoder{b: sections[s].appendQuery(nil, &previous.queries[oldIndex], &old.states[oldIndex])}
			if restoreQuery(r, dec, q, &sections[s]); dec.fail || len(dec.b) > 0 {
				return nil, ErrState
			}
		}
	}
	for i := range p.triggers {
		name := p.triggers[i].stream.Name
		if oldIndex := slices.IndexFunc(previous.triggers, func(t trigger) bool { return t.stream.Name == name }); oldIndex >= 0 {
			r.nextFire[i] = old.nextFire[oldIndex]
		}
	}
	return r, nil
}

// Lost names the outputs of the stateful queries that lose their state when the next program replaces this one. With nil it names all of them.
func (p *Plan) Lost(next *Plan) (out []string) {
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

// stateful reports whether a query keeps anything from one event to the next.
func (q *query) stateful() bool {
	return slices.ContainsFunc(sections, func(s section) bool { return s.has(q) })
}
