package flow

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// This file matches branching patterns, whose matches can continue in several ways: those with repeated stages, AND or OR
// pairs, and sequences. pattern.go handles all others, and indexes matches by the stage that they wait for.

// branchMatch is a partial match of a branching pattern.
type branchMatch struct {
	partialMatch
	stage  int   // the stage that it is filling or waiting for; for a pair, the first of the two
	taken  int   // how many rows of that stage it has; for a pair, 1 if the first stage has matched and 2 if the second has
	latest int64 // the number of the last row that it took, as branchState counts them
}

// branchState is the state of a query with a branching pattern.
type branchState struct {
	expiredUpto int64 // matches have been expired up to this time
	begun       bool  // a match has started, in a pattern without EVERY
	open        map[string][]*branchMatch
	rows        int64 // counts the rows offered since the run began
}

// branches reports whether matches of a pattern can continue in several ways.
func branches(p *pipeline.Pattern) bool {
	return p != nil && (p.Adjacent || p.Restarts || slices.ContainsFunc(p.Stages, func(s pipeline.Stage) bool { return s.Max > 0 || s.Pair != "" }))
}

// commonField returns the field of the first row that all later stages test for equality, or nil if there is none. Matches are indexed by its value.
func commonField(p *pipeline.Pattern) *ast.Variable {
	first, common := &p.Stages[0], p.Stages[len(p.Stages)-1].EarlierField
	if p.Adjacent || first.Max > 0 || first.Pair != "" || common == nil || common.ID >= len(first.From.Fields) {
		return nil
	}
	for _, s := range p.Stages[1:] {
		if s.JoinField == nil || s.EarlierField != common {
			return nil
		}
	}
	return common
}

// canTake reports whether the match can accept a row of the given stage next.
func (c *branchMatch) canTake(stages []pipeline.Stage, stage int) bool {
	for at, taken := c.stage, c.taken; at <= stage; at, taken = at+1, 0 {
		s := &stages[at]
		switch {
		case s.Pair != "":
			return stage == at && taken != 1 || stage == at+1 && taken != 2
		case at == stage:
			return s.Max == 0 || taken < s.Max
		case taken < s.Min || s.Max == 0:
			return false
		}
	}
	return false
}

// tooEarly reports whether a row would make the match run backwards in time. The second row of an AND pair may precede
// the first, but not the stage before the pair. A match knows the time of that stage only if it is the single first row.
func (c *branchMatch) tooEarly(p *pipeline.Pattern, at int64) bool {
	if p.Stages[c.stage].Pair == pipeline.Both && c.taken > 0 {
		switch {
		case c.stage == 0:
			return p.Within > 0 && c.Time-at > p.Within
		case c.stage == 1 && p.Stages[0].Max == 0:
			return at < c.first
		}
	}
	return at < c.Time
}

// advance records that the match has a row of a stage, and reports whether it is complete.
func (c *branchMatch) advance(stages []pipeline.Stage, stage int) bool {
	s, first := &stages[stage], stage
	if stage > 0 && stages[stage-1].Pair != "" {
		first--
	}
	switch {
	case stages[first].Pair != "":
		other := &stages[first+1-(stage-first)]
		if stages[first].Pair == pipeline.Either || other.Never || c.stage == first && c.taken > 0 {
			c.stage, c.taken = first+2, 0
		} else {
			c.stage, c.taken = first, 1+stage-first
		}
	case s.Max > 0:
		if c.stage != stage {
			c.stage, c.taken = stage, 0
		}
		if c.taken++; c.taken == s.Max || stage == len(stages)-1 && c.taken >= s.Min {
			c.stage, c.taken = stage+1, 0
		}
	default:
		c.stage, c.taken = stage+1, 0
	}
	return c.stage == len(stages)
}

// put stores a row of a stage in the match, and reports whether it meets the stage's condition. The row of a NOT stage is only tested.
func (c *branchMatch) put(r *Run, q *query, stage int, row []value.Value, m eventMeta) bool {
	s := &q.Pattern.Stages[stage]
	fields := c.row[s.First : s.First+len(s.From.Fields)]
	before := slices.Clone(fields)
	copy(fields, row)
	c.row[len(c.row)-1] = value.Int(m.Time)
	if test := q.stages[stage]; test != nil && !test(r.env, c.row) || r.failed != nil {
		copy(fields, before)
		return false
	}
	if s.Absent > 0 || s.Never {
		return true
	}
	growth := 0
	for i := range fields {
		fields[i] = fields[i].Clone()
		growth += encodedSize(fields[i]) - encodedSize(before[i])
	}
	if s.Max > 0 {
		members := make([]value.Member, len(fields))
		for i, f := range s.From.Fields {
			members[i] = value.Member{Name: f.Name, Value: fields[i]}
		}
		all := &c.row[s.First+len(fields)]
		longer := value.Array(append(slices.Clip(all.Items()), value.Object(members...))...)
		if growth += encodedSize(longer) - encodedSize(*all); r.size+growth <= MaxStateBytes {
			*all = longer
		}
	}
	if growth > 0 && r.size+growth > MaxStateBytes {
		copy(fields, before)
		r.fail(errStateFull)
		return false
	}
	c.size += growth
	c.first = min(c.first, m.Time)
	c.Time, c.Depth, c.latest = max(c.Time, m.Time), max(c.Depth, m.Depth), r.current(q).branches.rows
	return true
}

// offerToBranches offers a row to a branching pattern. Later stages see it before earlier ones, and a match takes it once.
func offerToBranches(r *Run, number int, from *pipeline.Stream, row []value.Value, m eventMeta) {
	q := &r.plan.queries[number]
	state, stages := &r.current(q).branches, q.Pattern.Stages
	state.rows++
	var complete []*branchMatch
	begins, taken := true, false
	for stage := len(stages) - 1; stage >= 0; stage-- {
		if stages[stage].From != from {
			continue
		}
		for _, c := range state.offer(r, q, stage, row, m) {
			taken, begins = true, begins && !isFirst(stages, stage)
			if c.stage == len(stages) {
				complete = append(complete, c)
			}
		}
	}
	if begins && r.failed == nil && (q.Pattern.Every || !taken && state.canRestart(r, q, m.Time)) {
		if c := state.begin(r, q, from, row, m); c != nil && c.stage == len(stages) {
			complete = append(complete, c)
		}
	}
	if q.Pattern.Adjacent { // matches that cannot take the row fail
		for _, key := range slices.Sorted(maps.Keys(state.open)) {
			state.retain(r, q, key, func(c *branchMatch) bool { return c.latest == state.rows })
		}
	}
	for _, c := range complete {
		state.begun = state.begun && !q.Pattern.Restarts
		c.row[len(c.row)-1] = value.Int(c.Time)
		r.filterRow(number, c.row, c.eventMeta)
	}
}

// offer offers a row to the matches that wait for a stage, and returns those that take it.
func (state *branchState) offer(r *Run, q *query, stage int, row []value.Value, m eventMeta) (taking []*branchMatch) {
	stages, key := q.Pattern.Stages, ""
	s := &stages[stage]
	if q.common != nil {
		if stage == 0 {
			return nil
		}
		key = string(value.AppendJSON(nil, row[s.JoinField.ID-s.First]))
	}
	state.retain(r, q, key, func(c *branchMatch) bool {
		passAbsences(q, c, m.Time, len(stages)-1)
		switch {
		case c.latest == state.rows || r.failed != nil || !c.canTake(stages, stage) || q.awaits(c, m.Time):
			return true
		case q.tooLate(&c.partialMatch, m.Time):
			return false
		case c.tooEarly(q.Pattern, m.Time) || s.Absent > 0 && m.Time >= c.Time+s.Absent || !c.put(r, q, stage, row, m):
			return true
		case s.Absent > 0 || s.Never:
			return false
		}
		taking = append(taking, c)
		return !c.advance(stages, stage)
	})
	return taking
}

// begin begins a match with a row, if it fits a stage that can be the first one.
func (state *branchState) begin(r *Run, q *query, from *pipeline.Stream, row []value.Value, m eventMeta) *branchMatch {
	stages := q.Pattern.Stages
	for stage := 0; stage < len(stages) && isFirst(stages, stage); stage++ {
		if stages[stage].From != from || stages[stage].Never {
			continue
		}
		c := &branchMatch{partialMatch: partialMatch{eventMeta: m, first: m.Time, row: make([]value.Value, len(q.From.Row))}}
		if !c.put(r, q, stage, row, m) {
			continue
		}
		if c.advance(stages, stage) || state.add(r, q, c) {
			state.begun = true
		}
		return c
	}
	return nil
}

// isFirst reports whether a match can begin with a row of a stage.
func isFirst(stages []pipeline.Stage, stage int) bool {
	return stage == 0 || stage == 1 && stages[0].Pair != ""
}

// retain drops the matches under a key for which keep returns false.
func (state *branchState) retain(r *Run, q *query, key string, keep func(c *branchMatch) bool) {
	list := state.open[key]
	if len(list) == 0 {
		return
	}
	r.work += len(list)
	list = slices.DeleteFunc(list, func(c *branchMatch) bool {
		before := c.size
		if keep(c) {
			r.grow(c.size - before)
			return false
		}
		r.grow(-before)
		state.begun = state.begun && c.stage == len(q.Pattern.Stages)
		return true
	})
	if state.open[key] = list; len(list) == 0 {
		delete(state.open, key)
	}
}

// add stores a newly begun match, if the state has room for it.
func (state *branchState) add(r *Run, q *query, c *branchMatch) bool {
	key := ""
	if q.common != nil {
		key = string(value.AppendJSON(nil, c.row[q.common.ID]))
	}
	if key == nullKey && slices.ContainsFunc(q.Pattern.Stages[1:], needsRow) { // the match would wait forever
		return false
	}
	if r.size+c.size+len(key) > MaxStateBytes {
		r.fail(errStateFull)
		return false
	}
	state.insert(r, key, c)
	return true
}

// needsRow reports whether a stage is neither negated nor optional.
func needsRow(s pipeline.Stage) bool { return s.Absent == 0 && !s.Never && (s.Max == 0 || s.Min > 0) }

func (state *branchState) insert(r *Run, key string, c *branchMatch) {
	if state.open == nil {
		state.open = map[string][]*branchMatch{}
	}
	c.size += 24 + len(c.row) + len(key)
	r.grow(c.size)
	state.open[key] = append(state.open[key], c)
}

// canRestart reports whether a pattern without EVERY can begin a match, because it has none or its match is too old.
func (state *branchState) canRestart(r *Run, q *query, at int64) bool {
	for key := range state.open { // there is one at most
		state.retain(r, q, key, func(c *branchMatch) bool { return !q.tooLate(&c.partialMatch, at) || q.awaits(c, at) })
	}
	return !state.begun
}

// awaits reports whether a match that ends with NOT ... FOR has outlasted that period by the given time, and only waits for the watermark to confirm it.
func (q *query) awaits(c *branchMatch, at int64) bool {
	last := len(q.Pattern.Stages) - 1
	absent := q.Pattern.Stages[last].Absent
	return absent > 0 && c.Time+absent <= at && c.canTake(q.Pattern.Stages, last) && !q.tooLate(&c.partialMatch, c.Time+absent)
}

// passAbsences advances a match past the NOT ... FOR stages whose periods have ended by the time at. It considers only
// stages with an index below before, and reports whether the match is complete.
func passAbsences(q *query, c *branchMatch, at int64, before int) bool {
	stages := q.Pattern.Stages
	for stage := c.stage; stage < before; stage++ {
		absent := stages[stage].Absent
		if absent > 0 && c.Time+absent <= at && c.canTake(stages, stage) && !q.tooLate(&c.partialMatch, c.Time+absent) {
			c.Time += absent
			c.advance(stages, stage)
		}
	}
	return c.stage == len(stages)
}

// expireBranches drops the matches that are too old, and advances those whose forbidden row has not come.
func expireBranches(r *Run, q *query, state *branchState) {
	interval := q.expiryInterval()
	if interval == 0 {
		return
	}
	state.expiredUpto = floor(r.clocks.mark-q.lag, interval)
	r.nextClose = min(r.nextClose, state.expiredUpto+interval+q.lag)
	var complete []*branchMatch
	for _, key := range slices.Sorted(maps.Keys(state.open)) {
		state.retain(r, q, key, func(c *branchMatch) bool {
			if passAbsences(q, c, state.expiredUpto, len(q.Pattern.Stages)) {
				complete = append(complete, c)
				return false
			}
			return !q.tooLate(&c.partialMatch, state.expiredUpto)
		})
	}
	slices.SortStableFunc(complete, func(a, b *branchMatch) int { return cmp.Compare(a.Time, b.Time) })
	for _, c := range complete {
		state.begun = state.begun && !q.Pattern.Restarts
		c.row[len(c.row)-1] = value.Int(c.Time)
		r.isolated(c.Depth, func() { r.filterRow(q.number, c.row, c.eventMeta) })
	}
}

// deadline returns the earliest event time at which a NOT ... FOR stage can be confirmed.
func (state *branchState) deadline(q *query) int64 {
	for stage, s := range q.Pattern.Stages {
		if s.Absent == 0 {
			continue
		}
		for _, list := range state.open {
			if slices.ContainsFunc(list, func(c *branchMatch) bool { return c.canTake(q.Pattern.Stages, stage) }) {
				return state.expiredUpto + q.expiryInterval() + q.lag
			}
		}
	}
	return math.MaxInt64
}

func (state *branchState) append(b []byte) []byte {
	b = binary.AppendVarint(b, state.expiredUpto)
	b = append(b, 0)
	if state.begun {
		b[len(b)-1] = 1
	}
	b = binary.AppendUvarint(b, uint64(len(state.open)))
	for _, key := range slices.Sorted(maps.Keys(state.open)) {
		b = binary.AppendUvarint(appendText(b, key), uint64(len(state.open[key])))
		for _, c := range state.open[key] {
			b = append(appendTimes(b, c.first, c.Time), c.Depth)
			b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(c.stage)), uint64(c.taken))
			for _, v := range c.row[:len(c.row)-1] {
				b = appendValue(b, v)
			}
		}
	}
	return b
}

func restoreBranches(r *Run, dec *decoder, q *query, h *keyState) {
	state := &h.branches
	state.expiredUpto, state.begun = dec.int(), dec.byte() == 1
	for range dec.count() {
		key := dec.text()
		for range dec.count() {
			c := &branchMatch{partialMatch: partialMatch{row: make([]value.Value, len(q.From.Row))}}
			c.first, c.Time = dec.times()
			c.Depth = dec.byte()
			c.stage, c.taken = int(dec.uint()), int(dec.uint())
			if c.stage < 0 || c.stage >= len(q.Pattern.Stages) {
				dec.fail = true
				return
			}
			for i := range c.row[:len(c.row)-1] {
				c.row[i] = dec.value()
				c.size += encodedSize(c.row[i])
			}
			state.insert(r, key, c)
		}
	}
}
