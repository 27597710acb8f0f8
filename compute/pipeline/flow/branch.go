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

// Patterns whose matches can go on in several ways: with stages of several rows, with AND and OR, and sequences. All others are in pattern.go,
// which finds matches by the stage that they wait for.

// course is a match that lacks some of its rows, and how far it has come.
type course struct {
	partial
	at     int   // the stage whose rows it takes, or that it waits for; of a pair the first one
	had    int   // how many rows of that stage it has; of a pair: 1 when it has that of the first stage, 2 for the second
	latest int64 // the number of the last row that it took, as branching counts them
}

// branching is what a query with such a pattern holds.
type branching struct {
	over  int64 // it has been looked after up to this time
	begun bool  // a match has begun, where there is one only
	open  map[string][]*course
	rows  int64 // since the run began
}

// branches tells whether matches of a pattern can go on in several ways.
func branches(p *pipeline.Pattern) bool {
	return p != nil && (p.Adjacent || p.Again || slices.ContainsFunc(p.Stages, func(s pipeline.Stage) bool { return s.Most > 0 || s.Pair != "" }))
}

// commonField finds the field of the first row that all others have to be equal to. Matches are found by its value; nil when there is none.
func commonField(p *pipeline.Pattern) *ast.Variable {
	first, common := &p.Stages[0], p.Stages[len(p.Stages)-1].Past
	if p.Adjacent || first.Most > 0 || first.Pair != "" || common == nil || common.ID >= len(first.From.Fields) {
		return nil
	}
	for _, s := range p.Stages[1:] {
		if s.Own == nil || s.Past != common {
			return nil
		}
	}
	return common
}

// canTake tells whether the next row of a match can be that of a stage.
func (c *course) canTake(stages []pipeline.Stage, stage int) bool {
	for at, had := c.at, c.had; at <= stage; at, had = at+1, 0 {
		s := &stages[at]
		switch {
		case s.Pair != "":
			return stage == at && had != 1 || stage == at+1 && had != 2
		case at == stage:
			return s.Most == 0 || had < s.Most
		case had < s.Least || s.Most == 0:
			return false
		}
	}
	return false
}

// took notes that the match has a row of a stage, and tells whether it is complete.
func (c *course) took(stages []pipeline.Stage, stage int) bool {
	s, first := &stages[stage], stage
	if stage > 0 && stages[stage-1].Pair != "" {
		first--
	}
	switch {
	case stages[first].Pair != "":
		other := &stages[first+1-(stage-first)]
		if stages[first].Pair == pipeline.Either || other.Never || c.at == first && c.had > 0 {
			c.at, c.had = first+2, 0
		} else {
			c.at, c.had = first, 1+stage-first
		}
	case s.Most > 0:
		if c.at != stage {
			c.at, c.had = stage, 0
		}
		if c.had++; c.had == s.Most || stage == len(stages)-1 && c.had >= s.Least {
			c.at, c.had = stage+1, 0
		}
	default:
		c.at, c.had = stage+1, 0
	}
	return c.at == len(stages)
}

// put puts a row of a stage into the match, and tells whether it fits. A row that must not come is not kept.
func (c *course) put(r *Run, q *query, stage int, row []value.Value, m moment) bool {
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
	more := 0
	for i := range fields {
		fields[i] = fields[i].Clone()
		more += weight(fields[i]) - weight(before[i])
	}
	if s.Most > 0 {
		members := make([]value.Member, len(fields))
		for i, f := range s.From.Fields {
			members[i] = value.Member{Name: f.Name, Value: fields[i]}
		}
		all := &c.row[s.First+len(fields)]
		longer := value.Array(append(slices.Clip(all.Items()), value.Object(members...))...)
		if more += weight(longer) - weight(*all); r.size+more <= MostState {
			*all = longer
		}
	}
	if more > 0 && r.size+more > MostState {
		copy(fields, before)
		r.fail(errFull)
		return false
	}
	c.size += more
	c.Time, c.Depth, c.latest = max(c.Time, m.Time), max(c.Depth, m.Depth), r.in(q).branches.rows
	return true
}

// branch gives a row to a pattern. Later stages look at it before earlier ones, and a match takes it once.
func branch(r *Run, number int, from *pipeline.Stream, row []value.Value, m moment) {
	q := &r.plan.queries[number]
	in, stages := &r.in(q).branches, q.Pattern.Stages
	in.rows++
	var complete []*course
	begins, taken := true, false
	for stage := len(stages) - 1; stage >= 0; stage-- {
		if stages[stage].From != from {
			continue
		}
		for _, c := range in.offer(r, q, stage, row, m) {
			taken, begins = true, begins && !isFirst(stages, stage)
			if c.at == len(stages) {
				complete = append(complete, c)
			}
		}
	}
	if begins && r.failed == nil && (q.Pattern.Every || !taken && in.again(r, q, m.Time)) {
		if c := in.begin(r, q, from, row, m); c != nil && c.at == len(stages) {
			complete = append(complete, c)
		}
	}
	if q.Pattern.Adjacent { // matches that the row is no part of come to nothing
		for _, key := range slices.Sorted(maps.Keys(in.open)) {
			in.look(r, q, key, func(c *course) bool { return c.latest == in.rows })
		}
	}
	for _, c := range complete {
		in.begun = in.begun && !q.Pattern.Again
		c.row[len(c.row)-1] = value.Int(c.Time)
		r.pass(number, c.row, c.moment)
	}
}

// offer gives a row to the matches that wait for a stage, and returns those that take it.
func (in *branching) offer(r *Run, q *query, stage int, row []value.Value, m moment) (taking []*course) {
	stages, key := q.Pattern.Stages, ""
	s := &stages[stage]
	if q.common != nil {
		if stage == 0 {
			return nil
		}
		key = string(value.AppendJSON(nil, row[s.Own.ID-s.First]))
	}
	in.look(r, q, key, func(c *course) bool {
		passAbsences(q, c, m.Time, len(stages)-1)
		switch {
		case c.latest == in.rows || r.failed != nil || !c.canTake(stages, stage) || q.awaits(c, m.Time):
			return true
		case q.tooLate(&c.partial, m.Time):
			return false
		case s.Absent > 0 && (m.Time < c.Time || m.Time >= c.Time+s.Absent) || !c.put(r, q, stage, row, m):
			return true
		case s.Absent > 0 || s.Never:
			return false
		}
		taking = append(taking, c)
		return !c.took(stages, stage)
	})
	return taking
}

// begin begins a match with a row, if it fits a stage that can be the first one.
func (in *branching) begin(r *Run, q *query, from *pipeline.Stream, row []value.Value, m moment) *course {
	stages := q.Pattern.Stages
	for stage := 0; stage < len(stages) && isFirst(stages, stage); stage++ {
		if stages[stage].From != from || stages[stage].Never {
			continue
		}
		c := &course{partial: partial{moment: m, first: m.Time, row: make([]value.Value, len(q.From.Row))}}
		if !c.put(r, q, stage, row, m) {
			continue
		}
		if c.took(stages, stage) || in.add(r, q, c) {
			in.begun = true
		}
		return c
	}
	return nil
}

// isFirst tells whether a match can begin with a row of a stage.
func isFirst(stages []pipeline.Stage, stage int) bool {
	return stage == 0 || stage == 1 && stages[0].Pair != ""
}

// look looks at the matches that a key finds, and drops those of which keep says so.
func (in *branching) look(r *Run, q *query, key string, keep func(c *course) bool) {
	list := in.open[key]
	if len(list) == 0 {
		return
	}
	r.work += len(list)
	list = slices.DeleteFunc(list, func(c *course) bool {
		before := c.size
		if keep(c) {
			r.grow(c.size - before)
			return false
		}
		r.grow(-before)
		in.begun = in.begun && c.at == len(q.Pattern.Stages)
		return true
	})
	if in.open[key] = list; len(list) == 0 {
		delete(in.open, key)
	}
}

// add keeps a match that has begun, if there is room.
func (in *branching) add(r *Run, q *query, c *course) bool {
	key := ""
	if q.common != nil {
		key = string(value.AppendJSON(nil, c.row[q.common.ID]))
	}
	if r.size+c.size+len(key) > MostState {
		r.fail(errFull)
		return false
	}
	in.insert(r, key, c)
	return true
}

func (in *branching) insert(r *Run, key string, c *course) {
	if in.open == nil {
		in.open = map[string][]*course{}
	}
	c.size += 24 + len(c.row) + len(key)
	r.grow(c.size)
	in.open[key] = append(in.open[key], c)
}

// again tells whether the only match can begin again, since there is none or it is too old.
func (in *branching) again(r *Run, q *query, at int64) bool {
	for key := range in.open { // there is one at most
		in.look(r, q, key, func(c *course) bool { return !q.tooLate(&c.partial, at) || q.awaits(c, at) })
	}
	return !in.begun
}

// awaits tells whether a match is complete at a time, as its last row had to be absent, and only waits until that is certain.
func (q *query) awaits(c *course, at int64) bool {
	last := len(q.Pattern.Stages) - 1
	absent := q.Pattern.Stages[last].Absent
	return absent > 0 && c.Time+absent <= at && c.canTake(q.Pattern.Stages, last) && !q.tooLate(&c.partial, c.Time+absent)
}

// passAbsences takes a match over the rows that had to be absent up to a time, in stages before one. It tells whether the match is complete.
func passAbsences(q *query, c *course, at int64, before int) bool {
	stages := q.Pattern.Stages
	for stage := c.at; stage < before; stage++ {
		absent := stages[stage].Absent
		if absent > 0 && c.Time+absent <= at && c.canTake(stages, stage) && !q.tooLate(&c.partial, c.Time+absent) {
			c.Time += absent
			c.took(stages, stage)
		}
	}
	return c.at == len(stages)
}

// lookAfterBranches drops matches that are too old, and goes on with those whose row did not come, as it had to be.
func lookAfterBranches(r *Run, q *query, in *branching) {
	pace := q.paceOf()
	if pace == 0 {
		return
	}
	in.over = floor(r.clocks.mark-q.lag, pace)
	r.nextClose = min(r.nextClose, in.over+pace+q.lag)
	var complete []*course
	for _, key := range slices.Sorted(maps.Keys(in.open)) {
		in.look(r, q, key, func(c *course) bool {
			if passAbsences(q, c, in.over, len(q.Pattern.Stages)) {
				complete = append(complete, c)
				return false
			}
			return !q.tooLate(&c.partial, in.over)
		})
	}
	slices.SortStableFunc(complete, func(a, b *course) int { return cmp.Compare(a.Time, b.Time) })
	for _, c := range complete {
		in.begun = in.begun && !q.Pattern.Again
		c.row[len(c.row)-1] = value.Int(c.Time)
		r.alone(c.Depth, func() { r.pass(q.number, c.row, c.moment) })
	}
}

// waits gives the earliest time of an event clock at which a row that must not come has not come.
func (in *branching) waits(q *query) int64 {
	for stage, s := range q.Pattern.Stages {
		if s.Absent == 0 {
			continue
		}
		for _, list := range in.open {
			if slices.ContainsFunc(list, func(c *course) bool { return c.canTake(q.Pattern.Stages, stage) }) {
				return in.over + q.paceOf() + q.lag
			}
		}
	}
	return math.MaxInt64
}

func (in *branching) append(b []byte) []byte {
	b = binary.AppendVarint(b, in.over)
	b = append(b, 0)
	if in.begun {
		b[len(b)-1] = 1
	}
	b = binary.AppendUvarint(b, uint64(len(in.open)))
	for _, key := range slices.Sorted(maps.Keys(in.open)) {
		b = binary.AppendUvarint(appendText(b, key), uint64(len(in.open[key])))
		for _, c := range in.open[key] {
			b = append(appendTimes(b, c.first, c.Time), c.Depth)
			b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(c.at)), uint64(c.had))
			for _, v := range c.row[:len(c.row)-1] {
				b = appendValue(b, v)
			}
		}
	}
	return b
}

func restoreBranches(r *Run, in *reader, q *query, h *held) {
	to := &h.branches
	to.over, to.begun = in.int(), in.byte() == 1
	for range in.count() {
		key := in.text()
		for range in.count() {
			c := &course{partial: partial{row: make([]value.Value, len(q.From.Row))}}
			c.first, c.Time = in.times()
			c.Depth = in.byte()
			c.at, c.had = int(in.uint()), int(in.uint())
			if c.at < 0 || c.at >= len(q.Pattern.Stages) {
				in.fail = true
				return
			}
			for i := range c.row[:len(c.row)-1] {
				c.row[i] = in.value()
				c.size += weight(c.row[i])
			}
			to.insert(r, key, c)
		}
	}
}
