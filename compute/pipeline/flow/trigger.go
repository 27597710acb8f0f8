package flow

import (
	"math"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// trigger is a stream that produces rows on a schedule, together with its readers.
type trigger struct {
	stream  *pipeline.Stream
	readers []streamReader
}

// firedAtStart is the value of Run.nextFire for a 'start' trigger that has fired.
const firedAtStart = math.MaxInt64

// fireTriggers emits the rows of the triggers that are due. Of several missed times only the last one fires. It sets
// r.out.Fired to make the caller store the new due times.
func fireTriggers(r *Run, now int64) {
	r.clocks.triggeredUpto, r.rowID = now, rowID{encoded: []byte{triggerRow}}
	for i := range r.plan.triggers {
		t, next := &r.plan.triggers[i], &r.nextFire[i]
		at, due := now, true
		switch {
		case t.stream.Trigger.Start && *next == firedAtStart:
			continue
		case t.stream.Trigger.Start:
			*next = firedAtStart
		case *next > now:
			*next = min(*next, t.stream.Trigger.At.Next(now)) // a previous deployment may have had a different schedule
			continue
		case *next == 0: // the trigger is new
			*next, r.out.Fired = t.stream.Trigger.At.Next(now), true
			continue
		default:
			at, due = t.stream.Trigger.At.Latest(*next-1, now)
			*next = t.stream.Trigger.At.Next(now)
		}
		if !due { // next came from the schedule of a previous deployment
			continue
		}
		r.out.Fired = true
		// If a reader fails on the row, the failure is recorded for this row alone, and the other triggers still fire.
		r.isolateFaults(0, func() { r.fanOut(t.readers, []value.Value{value.Int(at), value.Int(at)}, eventMeta{Time: at}) })
	}
}

// untilTrigger returns the milliseconds until the next trigger fires, or 0 if none will.
func untilTrigger(r *Run) (wait int64) {
	for i, next := range r.nextFire {
		if !(r.plan.triggers[i].stream.Trigger.Start && next == firedAtStart) && (wait == 0 || next-r.now < wait) {
			wait = max(1, next-r.now)
		}
	}
	return wait
}
