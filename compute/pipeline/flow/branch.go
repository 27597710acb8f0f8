package flow

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// A row pattern finds series of events in streams. For example, `EVERY a=orders -> b=payments[id == a.id] WITHIN 5 sec` has two stages, a and
// b. Each order begins a partial match, which is stored until a payment completes it or it times out. A stage can also repeat, form an AND or
// OR pair with the next stage, or require that no matching row arrives for some time (NOT ... FOR).

// branchingPattern is the operator for patterns whose partial matches can continue in several ways; see isBranching. Each partial match is
// stored in one list, chosen by the value of commonField. Its timer is in queues[1] for the end of a NOT ... FOR, and in queues[0] for a
// timeout.
type branchingPattern struct {
	matches
	current   uint64          // the sequence number of the current row
	completed []*partialMatch // the matches that the current row has completed
}

func newBranchingPattern(base operatorBase) *branchingPattern {
	return &branchingPattern{matches: newMatches(base, 2)}
}

// isBranching reports whether matches of a pattern can continue in several ways. Adjacent marks a sequence, which allows no
// other rows between its stages. With Restarts, a match can begin when the previous one has ended. Max is 0 for a stage of
// exactly one row.
func isBranching(p *pipeline.Pattern) bool {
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

// canTake reports whether the match can accept a row of the given stage next. c.stageProgress counts the rows of its current stage; in
// a pair, it is 1 if the first stage has matched and 2 if the second has.
func (c *partialMatch) canTake(stages []pipeline.Stage, stage int) bool {
	for at, taken := c.stage, c.stageProgress; at <= stage; at, taken = at+1, 0 {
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

// tooEarly reports whether a row would make the match run backwards in time. The second row of an AND pair may precede the
// first, but not the stage before the pair. The version 1 state format records the time of that stage only if it is the single
// first row.
func (c *partialMatch) tooEarly(p *pipeline.Pattern, at int64) bool {
	if p.Stages[c.stage].Pair == pipeline.Both && c.stageProgress > 0 {
		switch {
		case c.stage == 0:
			return p.Within > 0 && c.Time-at > p.Within
		case c.stage == 1 && p.Stages[0].Max == 0:
			return at < c.firstTime
		}
		return at < c.Time-c.gap // gap is the time between the match's last two rows
	}
	return at < c.Time
}

// advance records that the match has a row of a stage, and reports whether it is complete.
func (c *partialMatch) advance(stages []pipeline.Stage, stage int) bool {
	s, first := &stages[stage], stage
	if stage > 0 && stages[stage-1].Pair != "" {
		first--
	}
	switch {
	case stages[first].Pair != "":
		other := &stages[first+1-(stage-first)]
		if stages[first].Pair == pipeline.Either || other.Forbidden || c.stage == first && c.stageProgress > 0 {
			c.stage, c.stageProgress = first+2, 0
		} else {
			c.stage, c.stageProgress = first, 1+stage-first
		}
	case s.Max > 0:
		if c.stage != stage {
			c.stage, c.stageProgress = stage, 0
		}
		if c.stageProgress++; c.stageProgress == s.Max || stage == len(stages)-1 && c.stageProgress >= s.Min {
			c.stage, c.stageProgress = stage+1, 0
		}
	default:
		c.stage, c.stageProgress = stage+1, 0
	}
	return c.stage == len(stages)
}

// processRow offers a row of the stream that Stages[port] reads. Later stages see it before earlier ones, and a match takes it once.
func (o *branchingPattern) processRow(port int, row []value.Value, m eventMeta) {
	p := o.q.Pattern
	from := p.Stages[port].From
	o.current = o.r.nextSequence()
	mayStartMatch := true
	for stage := len(p.Stages) - 1; stage >= 0; stage-- {
		if p.Stages[stage].From == from && o.offer(stage, row, m) {
			mayStartMatch = mayStartMatch && p.Every && !isStartStage(p.Stages, stage)
		}
	}
	expire := func(c *partialMatch) {
		if o.q.exceedsWithin(c, m.Time) && !o.q.awaitsWatermark(c, m.Time) {
			o.drop(c)
		}
	}
	// Without EVERY, an existing match blocks a new one. canBegin first lets expire drop it if it has exceeded WITHIN.
	if mayStartMatch && o.r.rowErr == nil && o.canBegin(expire) {
		o.begin(from, row, m)
	}
	if p.Adjacent { // matches that cannot take the row fail
		list, _ := o.listOf(0, nil, nil, 0)
		o.eachMatch(list, func(c *partialMatch) {
			if c.lastSequence != o.current {
				o.drop(c)
			}
		})
	}
	for _, c := range o.completed {
		o.finish(c)
	}
	o.completed = nil
}

// offer offers a row to the matches that wait for a stage, and reports whether any has taken it.
func (o *branchingPattern) offer(stage int, row []value.Value, m eventMeta) (taken bool) {
	q, stages := o.q, o.q.Pattern.Stages
	s := &stages[stage]
	var field *ast.Variable
	if q.commonField != nil {
		if field = s.JoinField; stage == 0 {
			return false
		}
	}
	list, _ := o.listOf(0, field, row, s.First) // the matches with the row's join key, or all of them if field is nil
	o.eachMatch(list, func(c *partialMatch) {
		before := c.stage
		if passAbsences(q, c, m.Time, len(stages)-1); c.stage != before {
			o.store(c)
		}
		switch {
		case c.lastSequence == o.current || o.r.rowErr != nil || !c.canTake(stages, stage) || q.awaitsWatermark(c, m.Time):
		case q.exceedsWithin(c, m.Time):
			o.drop(c)
		case c.tooEarly(q.Pattern, m.Time) || s.AbsentMillis > 0 && m.Time >= c.Time+s.AbsentMillis || !o.extend(c, stage, row, m):
		case s.AbsentMillis > 0 || s.Forbidden: // the row matches a negated stage: NOT ... FOR, or NOT in a pair
			o.drop(c)
		case !c.advance(stages, stage):
			taken = true
			o.store(c)
		case len(o.completed) == maxReleasedRows:
			o.r.fail(errTooManyRows)
		default:
			taken, o.completed = true, append(o.completed, c.clone())
			o.remove(c)
		}
	})
	return taken
}

// extend puts a row of a stage into a match, and reports whether it meets the stage's condition. The row of a NOT stage is only tested.
// After false the match must not be stored.
func (o *branchingPattern) extend(c *partialMatch, stage int, row []value.Value, m eventMeta) bool {
	s := &o.q.Pattern.Stages[stage]
	// c.row holds the fields of all stages, followed by the event time. This stage's fields start at s.First.
	fields := c.row[s.First : s.First+len(s.From.Fields)]
	copy(fields, row)
	c.row[len(c.row)-1] = row[len(row)-1]
	if test := o.q.stages[stage]; test != nil && !test(o.r.env, c.row) || o.r.rowErr != nil {
		return false
	}
	if s.AbsentMillis > 0 || s.Forbidden {
		return true
	}
	if s.Max > 0 { // a repeated stage also keeps an array of all its rows, after its fields
		members := make([]value.Member, len(fields))
		for i, f := range s.From.Fields {
			members[i] = value.Member{Name: f.Name, Value: fields[i]}
		}
		all := &c.row[s.First+len(fields)]
		*all = value.OwnItems(append(slices.Clip(all.Items()), value.Object(members...)))
	}
	c.firstTime, c.gap = min(c.firstTime, m.Time), max(0, m.Time-c.Time)
	c.Time, c.Depth, c.lastSequence = max(c.Time, m.Time), max(c.Depth, m.Depth), o.current
	c.owners = c.owners.union(m.owners)
	next := *c
	return next.advance(o.q.Pattern.Stages, stage) || o.fits(c) // a complete match is not stored, so the size limit does not apply
}

// begin begins a match with a row, if it fits a stage that can be the first one.
func (o *branchingPattern) begin(from *pipeline.Stream, row []value.Value, m eventMeta) {
	stages := o.q.Pattern.Stages
	for stage := 0; stage < len(stages) && isStartStage(stages, stage); stage++ {
		c := o.emptyMatch(m)
		if stages[stage].From != from || stages[stage].Forbidden || !o.extend(&c, stage, row, m) {
			continue
		}
		if c.advance(stages, stage) {
			o.markStarted(nil)
			o.completed = append(o.completed, c.clone())
		} else if list, ok := o.listOf(0, o.q.commonField, c.row, 0); ok || !slices.ContainsFunc(stages[1:], needsRow) { // otherwise it would wait forever
			o.addToList(&c, list)
			o.store(&c)
		}
		return
	}
}

// store writes a match, with a timer for its timeout or the end of a NOT ... FOR period, whichever is earlier.
func (o *branchingPattern) store(c *partialMatch) {
	stages := o.q.Pattern.Stages
	queue, due := 0, o.timeout(c)
	for stage := c.stage; stage < len(stages); stage++ {
		if end := saturatingAdd(c.Time, stages[stage].AbsentMillis); stages[stage].AbsentMillis > 0 && end < due && c.canTake(stages, stage) {
			queue, due = 1, end
		}
	}
	o.put(c, queue, due)
}

// drop removes a match that has failed.
func (o *branchingPattern) drop(c *partialMatch) {
	o.remove(c)
	o.allowRestart()
}

func (o *branchingPattern) finish(c *partialMatch) {
	if o.q.Pattern.Restarts {
		o.allowRestart()
	}
	o.emitMatch(c)
}

// advance drops the matches that are too old, and advances those whose NOT ... FOR period has ended without a matching row.
func (o *branchingPattern) advance() bool {
	return o.fireTimers(func(c *partialMatch) {
		switch {
		case c.queue == 0:
			o.drop(c)
		case passAbsences(o.q, c, c.due, len(o.q.stages)):
			o.remove(c)
			o.finish(c)
		default:
			o.store(c)
		}
	})
}

// isStartStage reports whether a match can begin with a row of a stage.
func isStartStage(stages []pipeline.Stage, stage int) bool {
	return stage == 0 || stage == 1 && stages[0].Pair != ""
}

// needsRow reports whether a stage is neither negated nor optional.
func needsRow(s pipeline.Stage) bool {
	return s.AbsentMillis == 0 && !s.Forbidden && (s.Max == 0 || s.Min > 0)
}

// awaitsWatermark reports whether a match that ends with NOT ... FOR has outlasted that period by the given time, and only waits for the watermark to confirm it.
func (q *query) awaitsWatermark(c *partialMatch, at int64) bool {
	last := len(q.Pattern.Stages) - 1
	absent := q.Pattern.Stages[last].AbsentMillis
	return absent > 0 && c.Time+absent <= at && c.canTake(q.Pattern.Stages, last) && !q.exceedsWithin(c, c.Time+absent)
}

// passAbsences advances a match past the NOT ... FOR stages whose periods have ended by the time at. It considers only
// stages with an index below before, and reports whether the match is complete.
func passAbsences(q *query, c *partialMatch, at int64, before int) bool {
	stages := q.Pattern.Stages
	for stage := c.stage; stage < before; stage++ {
		absent := stages[stage].AbsentMillis
		if absent > 0 && c.Time+absent <= at && c.canTake(stages, stage) && !q.exceedsWithin(c, c.Time+absent) {
			c.Time += absent
			c.advance(stages, stage)
		}
	}
	return c.stage == len(stages)
}
