package flow

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// partialMatch is a match that lacks some of its rows.
type partialMatch struct {
	eventMeta       // of the last row
	first     int64 // the time of the first row
	row       []value.Value
	size      int
}

// patternState is the state of a query with a pattern.
type patternState struct {
	expiredUpto int64                        // matches have been expired up to this time
	begun       bool                         // a match has started, in a pattern without EVERY
	waiting     []map[string][]*partialMatch // for each stage, the waiting matches by the join key that the next row must have
	due         []int64                      // for each stage, a lower bound on when a NOT ... FOR period ends
}

// tooLate reports whether a row comes too late to be a part of a match.
func (q *query) tooLate(p *partialMatch, at int64) bool {
	return q.Pattern.Within > 0 && at-p.first > q.Pattern.Within
}

// cannotComplete reports whether a match that waits for a stage has timed out by the time at. A match that ends with NOT
// ... FOR is exempt if that period ends in time, because it may only be waiting for the watermark.
func (q *query) cannotComplete(p *partialMatch, stage int, at int64) bool {
	absent := q.Pattern.Stages[stage].Absent
	complete := absent > 0 && stage == len(q.Pattern.Stages)-1 && !q.tooLate(p, p.Time+absent)
	return q.tooLate(p, at) && !complete
}

// offerToStage offers a row to a stage of a pattern.
func (r *Run) offerToStage(number, stage int, row []value.Value, m eventMeta) {
	q := &r.plan.queries[number]
	state, s := &r.current(q).matches, &q.Pattern.Stages[stage]
	if stage > 1 && state.due[stage-1] <= m.Time {
		r.expireStage(number, stage-1, m.Time)
	}
	if stage == 0 {
		if !q.Pattern.Every && state.begun && !r.canRestart(q, m.Time) {
			return
		}
		p := &partialMatch{eventMeta: m, first: m.Time, row: make([]value.Value, len(q.From.Row))}
		if r.extendMatch(q, p, stage, row, m) && r.failed == nil {
			state.begun = true
			if r.advanceMatch(number, stage, p); r.failed != nil {
				state.begun = false // there was no room for it
			}
		}
		return
	}
	key := ""
	if s.JoinField != nil {
		key = string(value.AppendJSON(nil, row[s.JoinField.ID-s.First]))
	}
	list := state.waiting[stage][key]
	if len(list) == 0 || key == nullKey {
		return
	}
	r.work += len(list)
	kept := make([]*partialMatch, 0, len(list))
	var found []*partialMatch
	for _, p := range list {
		switch {
		case q.cannotComplete(p, stage, m.Time):
			r.dropMatch(q, p)
		case m.Time < p.Time || s.Absent > 0 && m.Time >= p.Time+s.Absent:
			kept = append(kept, p)
		case r.failed == nil && r.extendMatch(q, p, stage, row, m):
			if s.Absent > 0 {
				r.dropMatch(q, p)
				continue
			}
			r.grow(-p.size)
			found = append(found, p)
		default:
			kept = append(kept, p)
		}
	}
	if state.waiting[stage][key] = kept; len(kept) == 0 {
		delete(state.waiting[stage], key)
	}
	for _, p := range found {
		p.Time, p.Depth = m.Time, max(p.Depth, m.Depth)
		r.advanceMatch(number, stage, p)
	}
}

// dropMatch drops a failed match. In a pattern without EVERY, another one can then start.
func (r *Run) dropMatch(q *query, p *partialMatch) {
	r.grow(-p.size)
	r.current(q).matches.begun = false
}

// canRestart reports whether a pattern without EVERY can begin a new match, because its current one is too old.
func (r *Run) canRestart(q *query, at int64) bool {
	state := &r.current(q).matches
	for stage, waiting := range state.waiting { // there is one at most
		for key, list := range waiting {
			if q.cannotComplete(list[0], stage, at) {
				r.dropMatch(q, list[0])
				delete(waiting, key)
			}
		}
	}
	return !state.begun
}

// extendMatch puts a row into a match, and reports whether it meets the condition of the stage.
func (r *Run) extendMatch(q *query, p *partialMatch, stage int, row []value.Value, m eventMeta) bool {
	s := &q.Pattern.Stages[stage]
	copy(p.row[s.First:], row[:len(s.From.Fields)])
	p.row[len(p.row)-1] = value.Int(m.Time)
	if test := q.stages[stage]; test == nil || test(r.env, p.row) {
		return true
	}
	clear(p.row[s.First:])
	return false
}

// advanceMatch emits a complete match, or makes it wait for the row after a stage.
func (r *Run) advanceMatch(number, stage int, p *partialMatch) {
	q := &r.plan.queries[number]
	if stage++; stage == len(q.Pattern.Stages) {
		p.row[len(p.row)-1] = value.Int(p.Time)
		r.filterRow(number, p.row, p.eventMeta)
		return
	}
	s := &q.Pattern.Stages[stage]
	p.size = 24
	for i := range p.row[:s.First] {
		p.row[i] = p.row[i].Clone()
		p.size += encodedSize(p.row[i]) + 1
	}
	p.row[len(p.row)-1] = value.Null()
	key := ""
	if s.EarlierField != nil {
		key = string(value.AppendJSON(nil, p.row[s.EarlierField.ID]))
	}
	if key == nullKey && s.Absent == 0 { // the match would wait forever
		r.current(q).matches.begun = false
		return
	}
	if r.size+p.size+len(key) > MaxStateBytes {
		r.fail(errStateFull)
		return
	}
	p.size += len(key)
	r.grow(p.size)
	state := &r.current(q).matches
	state.wait(stage, key, p, s.Absent)
}

func (state *patternState) wait(stage int, key string, p *partialMatch, absent int64) {
	if state.waiting[stage] == nil {
		state.waiting[stage] = map[string][]*partialMatch{}
	}
	state.waiting[stage][key] = append(state.waiting[stage][key], p)
	if absent > 0 {
		state.due[stage] = min(state.due[stage], p.Time+absent)
	}
}

// expiryInterval is how often, in event time, the matches of a pattern are expired; 0 for never.
func (q *query) expiryInterval() int64 {
	interval := q.Pattern.Within
	for _, s := range q.Pattern.Stages {
		if s.Absent > 0 && (interval == 0 || s.Absent/16 < interval) {
			interval = max(1, s.Absent/16)
		}
	}
	return interval
}

// expireMatches drops the matches that are too old, and advances those whose forbidden row has not come.
func (r *Run) expireMatches(number int, state *patternState) {
	q := &r.plan.queries[number]
	interval := q.expiryInterval()
	if interval == 0 {
		return
	}
	state.expiredUpto = floor(r.clocks.mark-q.lag, interval)
	r.nextClose = min(r.nextClose, state.expiredUpto+interval+q.lag)
	for stage := 1; stage < len(q.Pattern.Stages); stage++ {
		if q.Pattern.Within > 0 || state.due[stage] <= state.expiredUpto {
			r.expireStage(number, stage, state.expiredUpto)
		}
	}
}

// expireStage is expireMatches for the matches that wait for one stage.
func (r *Run) expireStage(number, stage int, at int64) {
	q := &r.plan.queries[number]
	state, absent := &r.current(q).matches, q.Pattern.Stages[stage].Absent
	var passed []*partialMatch
	state.due[stage] = math.MaxInt64
	for _, key := range slices.Sorted(maps.Keys(state.waiting[stage])) {
		state.waiting[stage][key] = slices.DeleteFunc(state.waiting[stage][key], func(p *partialMatch) bool {
			switch {
			case absent > 0 && p.Time+absent <= at && !q.tooLate(p, p.Time+absent):
				r.grow(-p.size)
				passed = append(passed, p)
			case q.tooLate(p, at):
				r.dropMatch(q, p)
			default:
				if absent > 0 {
					state.due[stage] = min(state.due[stage], p.Time+absent)
				}
				return false
			}
			return true
		})
		if len(state.waiting[stage][key]) == 0 {
			delete(state.waiting[stage], key)
		}
	}
	slices.SortStableFunc(passed, func(a, b *partialMatch) int { return cmp.Compare(a.Time, b.Time) })
	for _, p := range passed {
		p.Time += absent
		r.isolated(p.Depth, func() { r.advanceMatch(number, stage, p) })
	}
}

// deadline returns the earliest event time at which a NOT ... FOR stage can be confirmed.
func (state *patternState) deadline(q *query) int64 {
	earliest := int64(math.MaxInt64)
	for stage, s := range q.Pattern.Stages {
		if s.Absent > 0 && len(state.waiting[stage]) > 0 {
			earliest = min(earliest, state.expiredUpto+q.expiryInterval()+q.lag)
		}
	}
	return earliest
}
