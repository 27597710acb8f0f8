package flow

import (
	"bytes"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// pattern is the operator for simple row patterns, in which each stage (pattern element) matches exactly one row. A partial
// match is stored in a list of the stage that it waits for. A NOT ... FOR stage, or absence, is passed in one of two ways: the
// watermark fires the match's timer, or a row for the next stage arrives with a time past the period. For the second way,
// another timer indexes these matches by part, the key of PARTITION WITH:
//
//	absenceSpace | stage | part: a timer (the end of the period, list | number)
type pattern struct{ matches }

const absenceSpace = 'a'

func newPattern(base operatorBase) *pattern { return &pattern{newMatches(base, len(base.q.stages))} }

// cannotComplete reports whether a match that waits for a stage has timed out by the time at. A match that ends with NOT
// ... FOR is exempt if that period ends in time, because it may only be waiting for the watermark.
func (q *query) cannotComplete(p *partialMatch, stage int, at int64) bool {
	absent := q.Pattern.Stages[stage].AbsentMillis // the length of the NOT ... FOR period; 0 for other stages
	complete := absent > 0 && stage == len(q.Pattern.Stages)-1 && !q.exceedsWithin(p, p.Time+absent)
	return q.exceedsWithin(p, at) && !complete
}

func (o *pattern) processRow(stage int, row []value.Value, m eventMeta) {
	if stage == 0 {
		o.begin(row, m)
		return
	}
	if o.q.Pattern.Stages[stage-1].AbsentMillis > 0 {
		o.passAbsences(stage-1, m.Time)
	}
	s := &o.q.Pattern.Stages[stage]
	list, ok := o.listOf(stage, s.JoinField, row, s.First) // the list for the row's join key; ok is false if that key is null
	if !ok {
		return
	}
	if waiting, _ := o.head(list); waiting == 0 { // the usual case, which should not allocate
		return
	}
	o.eachMatch(bytes.Clone(list), func(p *partialMatch) {
		switch {
		case o.q.cannotComplete(p, stage, m.Time):
			o.drop(p)
		case m.Time < p.Time || s.AbsentMillis > 0 && m.Time >= p.Time+s.AbsentMillis: // outside the period of this match
		case o.r.rowErr != nil || !o.extend(p, row): // the row does not meet the condition
		case s.AbsentMillis > 0:
			o.drop(p)
		default:
			o.removeWaiting(p)
			depth := max(p.Depth, m.Depth) // how many pipelines the events have passed through
			p.eventMeta = m.with(p.owners)
			p.Depth = depth
			o.advanceStage(p)
		}
	})
}

// begin offers a row to the first stage. Without EVERY, markStarted blocks further matches in the part until allowRestart is called.
func (o *pattern) begin(row []value.Value, m eventMeta) {
	canBegin := o.q.Pattern.Every || o.canBegin(func(p *partialMatch) {
		if o.q.cannotComplete(p, p.stage, m.Time) {
			o.drop(p)
		}
	})
	if p := o.emptyMatch(m); canBegin && o.extend(&p, row) && o.r.rowErr == nil {
		o.markStarted(nil)
		if o.advanceStage(&p); o.r.rowErr != nil {
			o.allowRestart()
		}
	}
}

// extend puts a row into a match, and reports whether it meets the condition of the stage.
func (o *pattern) extend(p *partialMatch, row []value.Value) bool {
	s := &o.q.Pattern.Stages[p.stage]
	copy(p.row[s.First:], row[:len(s.From.Fields)])
	p.row[len(p.row)-1] = row[len(row)-1] // the event time
	test := o.q.stages[p.stage]
	return test == nil || test(o.r.env, p.row)
}

// advanceStage emits a match that has passed its last stage, or makes it wait for the next one.
func (o *pattern) advanceStage(p *partialMatch) {
	if p.stage++; p.stage == len(o.q.stages) {
		o.emitMatch(p)
		return
	}
	s := &o.q.Pattern.Stages[p.stage]
	if list, ok := o.listOf(p.stage, s.EarlierField, p.row, 0); (ok || s.AbsentMillis > 0) && o.fits(p) {
		o.storeWaiting(p, list)
	} else {
		o.allowRestart()
	}
}

// storeWaiting stores a match in the list of the stage that it waits for, and sets its timers. Timer queue 0 holds timeouts.
// The end of a NOT ... FOR period goes into the queue with the number of its stage.
func (o *pattern) storeWaiting(p *partialMatch, list []byte) {
	o.addToList(p, list)
	absent := o.q.Pattern.Stages[p.stage].AbsentMillis
	if end := saturatingAdd(p.Time, absent); absent > 0 && end < o.timeout(p) {
		o.put(p, p.stage, end)
	} else {
		o.put(p, 0, o.timeout(p))
	}
	if o.hasAbsenceTimer(p) {
		o.absenceTimers(p.stage).Insert(p.due, p.name(), nil)
	}
}

func (o *pattern) hasAbsenceTimer(p *partialMatch) bool {
	return p.queue > 0 && p.stage < len(o.q.stages)-1
}

func (o *pattern) absenceTimers(stage int) state.Timers {
	return o.timers(o.appendPartitionKey(appendOrdered([]byte{absenceSpace}, uint64(stage)))...)
}

// removeWaiting undoes storeWaiting.
func (o *pattern) removeWaiting(p *partialMatch) {
	if o.hasAbsenceTimer(p) {
		timers := o.absenceTimers(p.stage)
		timers.Cancel(p.due, p.name())
		// Fire nothing: this only advances the stored lower bound of the timers, and deletes it when no timer is left.
		timers.Fire(p.due, func(int64, []byte, []byte) bool { return false })
	}
	o.remove(p)
}

// drop removes a match that has failed.
func (o *pattern) drop(p *partialMatch) {
	o.removeWaiting(p)
	o.allowRestart()
}

// passAbsences advances the current part's matches whose NOT ... FOR period has ended by the time at.
func (o *pattern) passAbsences(stage int, at int64) {
	part := o.r.partitionKey
	o.absenceTimers(stage).Fire(at, func(end int64, name, _ []byte) bool {
		p := o.readByName(name)
		if !o.r.canWrite() {
			return false
		}
		o.remove(&p)
		p.Time = end
		o.r.isolateFaults(p.Depth, func() { o.advanceStage(&p) }) // an error counts against the match, not against the arriving row
		return true
	})
	o.r.partitionKey = part
}

// advance drops the matches that are too old, and advances those whose NOT ... FOR period has ended without a matching row.
func (o *pattern) advance() bool {
	return o.fireTimers(func(p *partialMatch) {
		if p.queue == 0 { // the match has timed out
			o.drop(p)
			return
		}
		p.Time = p.due
		o.removeWaiting(p)
		o.advanceStage(p)
	})
}
