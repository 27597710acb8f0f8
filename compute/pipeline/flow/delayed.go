package flow

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// A message that is not due yet must not hold back the others, so it waits in the state. It is released before a clock can pass its
// due time, which is also its default event time. The input is stored by name, because a deployment can renumber the inputs.
//
// A message can have an event time of its own before its due time. Its windows would have closed by then, so the queries that go by
// event time get it on arrival, and only the others wait.
//
//	delayedPrefix: a timer (due, id of the message) -> stream | name of the input | the Event | its Shard | the subject of its key
//
// The last two are left out if empty. The subject is never decoded: an erasure searches the bytes of the state for an unclear one.
const delayedPrefix = runPrefix + "d"

func (r *Run) delayedEvents() state.Timers { return state.NewTimers(r.table, []byte(delayedPrefix)) }

// deliveredAt returns the time of publication, or the due time if that is later.
func (e *Event) deliveredAt() int64 {
	if e.Due == 0 {
		return e.At
	}
	return max(e.At, e.Due)
}

func (r *Run) loadNextDue() {
	r.nextDue = never
	if due, found := r.delayedEvents().Next(); found {
		r.nextDue = due
	}
}

// splitReaders divides the readers of an input by whether their rows reach a query that uses event time.
type splitReaders struct{ timed, untimed []streamReader }

func (p *Plan) splitInputReaders() {
	timed := make([]bool, len(p.queries))
	isTimed := func(reader streamReader) bool { return timed[reader.query] }
	for i := len(p.queries) - 1; i >= 0; i-- {
		timed[i] = p.queries[i].usesEventTime() || slices.ContainsFunc(p.queries[i].downstream, isTimed)
	}
	for _, readers := range p.inputReaders {
		var split splitReaders
		for _, reader := range readers {
			if isTimed(reader) {
				split.timed = append(split.timed, reader)
			} else {
				split.untimed = append(split.untimed, reader)
			}
		}
		p.splitReaders = append(p.splitReaders, split)
	}
}

// delayedReaders returns the readers that get a delayed event on arrival, and those that get it when it is due.
func (r *Run) delayedReaders(e *Event) (onArrival, whenDue []streamReader) {
	if split := r.plan.splitReaders[e.Input]; len(split.timed) > 0 {
		if at, hasRow, err := e.decode(r.plan.Inputs[e.Input], r.inputRows[e.Input]); err == nil && hasRow && at < e.Due {
			return split.timed, split.untimed
		}
	}
	return nil, r.plan.inputReaders[e.Input]
}

// admit processes an event of a step, or stores it until it is due. It returns false if the step must end first.
func (r *Run) admit(e *Event) bool {
	if e.Due <= max(e.At, r.now) {
		return r.consume(e, r.plan.inputReaders[e.Input])
	}
	if r.isOfErasedSubject(e) {
		r.fail(errErasedSubject)
		return true
	}
	if onArrival, whenDue := r.delayedReaders(e); len(onArrival) > 0 {
		if done := r.consume(e, onArrival); !done || len(whenDue) == 0 {
			return done
		}
	}
	input := r.plan.Inputs[e.Input]
	cell := appendText(appendText(nil, input.Target), input.Name)
	cell = appendUints(cell, uint64(e.Origin), uint64(e.Count), uint64(e.Index), uint64(e.Depth))
	cell = binary.AppendVarint(binary.AppendVarint(cell, e.At), e.Time)
	cell = appendText(appendText(appendText(cell, e.Topic), e.Key), e.Payload)
	if subject := r.subjectOfKey(e); subject != "" {
		cell = appendText(appendText(cell, e.Shard), subject)
	} else if e.Shard != "" {
		cell = appendText(cell, e.Shard)
	}
	if r.hasCapacity(len(cell)) {
		r.delayedEvents().Insert(e.Due, appendOrdered(e.appendID(nil), r.nextSequence()), cell)
		r.nextDue = min(r.nextDue, e.Due)
	}
	return true
}

func (r *Run) subjectOfKey(e *Event) string {
	if r.subjects == nil {
		return ""
	}
	return r.subjects.OfMessage(e.Key, e.Payload)
}

// readDelayed decodes a stored event. Its Input is -1 if the program no longer reads its stream.
func (r *Run) readDelayed(due int64, cell []byte) Event {
	dec := decoder{bytes.Clone(cell), &r.damaged}
	input := r.plan.matchInput(&pipeline.Stream{Target: string(dec.text()), Name: string(dec.text())})
	e := Event{Input: input, Due: due, Origin: clock.Origin(dec.uint()), Count: uint16(dec.uint()), Index: uint32(dec.uint()), Depth: uint8(dec.uint()),
		At: dec.int(), Time: dec.int(), Topic: string(dec.text()), Key: dec.text(), Payload: dec.text()}
	if len(dec.remaining) > 0 {
		e.Shard = string(dec.text())
	}
	return e
}

// releaseDelayed processes the stored events that are due by a time. It returns false if the step must end first.
func (r *Run) releaseDelayed(s *Step, upto int64) (done bool) {
	if upto < r.nextDue {
		return true
	}
	defer r.loadNextDue()
	return r.delayedEvents().Fire(upto, func(due int64, _, cell []byte) bool {
		e := r.readDelayed(due, cell)
		r.rowErr, r.allocated, r.eventLate = nil, 0, false
		if r.stepFull() {
			return false
		}
		if e.Input >= 0 {
			if _, whenDue := r.delayedReaders(&e); !r.consume(&e, whenDue) {
				return false
			}
		}
		r.work += cellWork + len(cell)/releasedBytesPerWork
		r.recordOutcome(len(s.Events)+len(r.out.Released), e.Depth)
		r.out.Released = append(r.out.Released, e)
		return true
	})
}

// releasedBytesPerWork is how many bytes of released events count as one unit of maxStepWork. It limits the memory of Result.Released.
const releasedBytesPerWork = 4

// isOfErasedSubject reports whether a message belongs to an erased data subject: by its key, or else by a field of its payload.
func (r *Run) isOfErasedSubject(e *Event) bool {
	if r.subjects == nil {
		return false
	}
	if r.anyErased(ownedBy(r.subjects.OfMessage(e.Key, e.Payload))) {
		return true
	}
	if subject := r.subjects.Of(string(e.Key)); subject != "" {
		return r.anyErased(ownedBy(subject))
	}
	payload, _ := value.Parse(e.Payload, value.DefaultLimits) // one that is not JSON has no fields
	return slices.ContainsFunc(payload.Members(), func(m value.Member) bool { return r.anyErased(ownedBy(r.subjects.Of(m.Value.Str()))) })
}

// planDelayed plans the removal of the delayed messages of erased subjects.
func (e *Erasure) planDelayed() {
	e.eachTimer([]byte(delayedPrefix), func(due int64, key, cell []byte) {
		if event := e.r.readDelayed(due, cell); e.r.isOfErasedSubject(&event) {
			e.r.delayedEvents().Cancel(due, key)
		}
	})
}
