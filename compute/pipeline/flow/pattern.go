package flow

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// partial is a match that lacks some of its rows.
type partial struct {
	moment       // of the last row
	first  int64 // the time of the first row
	row    []value.Value
	size   int
}

// matching is what a query with a pattern holds.
type matching struct {
	over    int64                   // it has been looked after up to this time
	begun   bool                    // a match has begun, where there is one only
	waiting []map[string][]*partial // for each stage, by the value that its row has to have
	due     []int64                 // for each stage, a time before which no absence ends there
}

// tooLate tells whether a row comes too late to be a part of a match.
func (q *query) tooLate(p *partial, at int64) bool {
	return q.Pattern.Within > 0 && at-p.first > q.Pattern.Within
}

// lost tells whether a match that waits for a stage comes to nothing at a time. One whose last row had to be absent may be complete, and only wait until
// that is certain.
func (q *query) lost(p *partial, stage int, at int64) bool {
	absent := q.Pattern.Stages[stage].Absent
	complete := absent > 0 && stage == len(q.Pattern.Stages)-1 && !q.tooLate(p, p.Time+absent)
	return q.tooLate(p, at) && !complete
}

// follow gives a row to a stage of a pattern.
func (r *Run) follow(number, stage int, row []value.Value, m moment) {
	q := &r.plan.queries[number]
	in, s := &r.in(q).matches, &q.Pattern.Stages[stage]
	if stage > 1 && in.due[stage-1] <= m.Time {
		r.pastAbsence(number, stage-1, m.Time)
	}
	if stage == 0 {
		if !q.Pattern.Every && in.begun && !r.again(q, m.Time) {
			return
		}
		p := &partial{moment: m, first: m.Time, row: make([]value.Value, len(q.From.Row))}
		if r.fits(q, p, stage, row, m) && r.failed == nil {
			in.begun = true
			if r.next(number, stage, p); r.failed != nil {
				in.begun = false // there was no room for it
			}
		}
		return
	}
	key := ""
	if s.Own != nil {
		key = string(value.AppendJSON(nil, row[s.Own.ID-s.First]))
	}
	list := in.waiting[stage][key]
	if len(list) == 0 {
		return
	}
	r.work += len(list)
	kept := make([]*partial, 0, len(list))
	var found []*partial
	for _, p := range list {
		switch {
		case q.lost(p, stage, m.Time):
			r.drop(q, p)
		case s.Absent > 0 && (m.Time < p.Time || m.Time >= p.Time+s.Absent):
			kept = append(kept, p)
		case r.failed == nil && r.fits(q, p, stage, row, m):
			if s.Absent > 0 {
				r.drop(q, p)
				continue
			}
			r.grow(-p.size)
			found = append(found, p)
		default:
			kept = append(kept, p)
		}
	}
	if in.waiting[stage][key] = kept; len(kept) == 0 {
		delete(in.waiting[stage], key)
	}
	for _, p := range found {
		p.Time, p.Depth = m.Time, max(p.Depth, m.Depth)
		r.next(number, stage, p)
	}
}

// drop forgets a match that comes to nothing. Where there is one only, another one can begin.
func (r *Run) drop(q *query, p *partial) {
	r.grow(-p.size)
	r.in(q).matches.begun = false
}

// again tells whether the only match can begin again, since the one that has begun is too old.
func (r *Run) again(q *query, at int64) bool {
	in := &r.in(q).matches
	for stage, waiting := range in.waiting { // there is one at most
		for key, list := range waiting {
			if q.lost(list[0], stage, at) {
				r.drop(q, list[0])
				delete(waiting, key)
			}
		}
	}
	return !in.begun
}

// fits puts a row into a match, and tells whether it fits.
func (r *Run) fits(q *query, p *partial, stage int, row []value.Value, m moment) bool {
	s := &q.Pattern.Stages[stage]
	copy(p.row[s.First:], row[:len(s.From.Fields)])
	p.row[len(p.row)-1] = value.Int(m.Time)
	if test := q.stages[stage]; test == nil || test(r.env, p.row) {
		return true
	}
	clear(p.row[s.First:])
	return false
}

// next hands on a match that is complete, or waits for the row after a stage.
func (r *Run) next(number, stage int, p *partial) {
	q := &r.plan.queries[number]
	if stage++; stage == len(q.Pattern.Stages) {
		p.row[len(p.row)-1] = value.Int(p.Time)
		r.pass(number, p.row, p.moment)
		return
	}
	s := &q.Pattern.Stages[stage]
	p.size = 24
	for i := range p.row[:s.First] {
		p.row[i] = p.row[i].Clone()
		p.size += weight(p.row[i]) + 1
	}
	p.row[len(p.row)-1] = value.Null()
	key := ""
	if s.Past != nil {
		key = string(value.AppendJSON(nil, p.row[s.Past.ID]))
	}
	if r.size+p.size+len(key) > MostState {
		r.fail(errFull)
		return
	}
	p.size += len(key)
	r.grow(p.size)
	in := &r.in(q).matches
	in.wait(stage, key, p, s.Absent)
}

func (in *matching) wait(stage int, key string, p *partial, absent int64) {
	if in.waiting[stage] == nil {
		in.waiting[stage] = map[string][]*partial{}
	}
	in.waiting[stage][key] = append(in.waiting[stage][key], p)
	if absent > 0 {
		in.due[stage] = min(in.due[stage], p.Time+absent)
	}
}

// paceOf is how often, in the time of events, a pattern has to be looked after; 0 for never.
func (q *query) paceOf() int64 {
	pace := q.Pattern.Within
	for _, s := range q.Pattern.Stages {
		if s.Absent > 0 && (pace == 0 || s.Absent/16 < pace) {
			pace = max(1, s.Absent/16)
		}
	}
	return pace
}

// lookAfter drops matches that are too old, and goes on with those whose row did not come, as it had to be.
func (r *Run) lookAfter(number int, in *matching) {
	q := &r.plan.queries[number]
	pace := q.paceOf()
	if pace == 0 {
		return
	}
	in.over = floor(r.clocks.mark-q.lag, pace)
	r.nextClose = min(r.nextClose, in.over+pace+q.lag)
	for stage := 1; stage < len(q.Pattern.Stages); stage++ {
		if q.Pattern.Within > 0 || in.due[stage] <= in.over {
			r.pastAbsence(number, stage, in.over)
		}
	}
}

// pastAbsence drops matches that wait for a stage and are too old at a time, and goes on with those whose row did not come, as it had to be.
func (r *Run) pastAbsence(number, stage int, at int64) {
	q := &r.plan.queries[number]
	in, absent := &r.in(q).matches, q.Pattern.Stages[stage].Absent
	var passed []*partial
	in.due[stage] = math.MaxInt64
	for _, key := range slices.Sorted(maps.Keys(in.waiting[stage])) {
		in.waiting[stage][key] = slices.DeleteFunc(in.waiting[stage][key], func(p *partial) bool {
			switch {
			case absent > 0 && p.Time+absent <= at && !q.tooLate(p, p.Time+absent):
				r.grow(-p.size)
				passed = append(passed, p)
			case q.tooLate(p, at):
				r.drop(q, p)
			default:
				if absent > 0 {
					in.due[stage] = min(in.due[stage], p.Time+absent)
				}
				return false
			}
			return true
		})
		if len(in.waiting[stage][key]) == 0 {
			delete(in.waiting[stage], key)
		}
	}
	slices.SortStableFunc(passed, func(a, b *partial) int { return cmp.Compare(a.Time, b.Time) })
	for _, p := range passed {
		p.Time += absent
		r.alone(p.Depth, func() { r.next(number, stage, p) })
	}
}

// waits gives the earliest time of an event clock at which a row that must not come has not come.
func (in *matching) waits(q *query) int64 {
	least := int64(math.MaxInt64)
	for stage, s := range q.Pattern.Stages {
		if s.Absent > 0 && len(in.waiting[stage]) > 0 {
			least = min(least, in.over+q.paceOf()+q.lag)
		}
	}
	return least
}
