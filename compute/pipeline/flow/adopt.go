package flow

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// Adopt goes on from a state of another program. Queries that mean the same in both keep what they hold, and so do the clocks, the counters and the
// triggers of both; other queries begin with nothing.
func (p *Plan) Adopt(before *Plan, state []byte) (*Run, error) {
	old, err := before.Resume(state)
	if err != nil {
		return nil, err
	}
	r := p.New()
	r.Counts, r.clocks.mark, r.clocks.marked, r.clocks.others = old.Counts, old.clocks.mark, old.clocks.marked, old.clocks.others
	for _, o := range old.clocks.list {
		read := before.Inputs[o.in].Target
		if o.in = slices.IndexFunc(p.Inputs, func(s *pipeline.Stream) bool { return s.Target == read }); o.in >= 0 {
			r.clocks.list = append(r.clocks.list, o)
		}
	}
	for i, from := range p.matching(before) {
		for s := range sections {
			q := &p.queries[i]
			if from < 0 || !sections[s].has(q) {
				continue
			}
			in := &reader{b: sections[s].of(nil, &before.queries[from], &old.holds[from])}
			if restoreQuery(r, in, q, &sections[s]); in.fail || len(in.b) > 0 {
				return nil, ErrState
			}
		}
	}
	for i := range p.triggers {
		name := p.triggers[i].stream.Name
		if from := slices.IndexFunc(before.triggers, func(t trigger) bool { return t.stream.Name == name }); from >= 0 {
			r.fires[i] = old.fires[from]
		}
	}
	return r, nil
}

// Lost names what the queries write that hold something, and do not go on with it when another program takes the place of this one.
func (p *Plan) Lost(next *Plan) (out []string) {
	if next != nil && p.print == next.print {
		return nil
	}
	var kept []int
	if next != nil {
		kept = next.matching(p)
	}
	for i := range p.queries {
		q := &p.queries[i]
		if name := q.Into.Name; q.holds() && !slices.Contains(kept, i) && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// holds tells whether a query keeps something from one event to the next.
func (q *query) holds() bool {
	return slices.ContainsFunc(sections, func(s section) bool { return s.has(q) })
}
