package flow

import (
	"math"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// trigger is a stream whose rows come by the time, with its readers.
type trigger struct {
	stream  *pipeline.Stream
	readers []reading
}

// begun is the next time of a trigger that comes at the beginning alone, once it has come.
const begun = math.MaxInt64

// fireTriggers gives the rows of triggers whose time has come. Of several that were missed there is the last one.
func fireTriggers(r *Run, now int64) {
	for i := range r.plan.triggers {
		t, next := &r.plan.triggers[i], &r.fires[i]
		at, some := now, true
		switch {
		case t.stream.Trigger.Start && *next == begun:
			continue
		case t.stream.Trigger.Start:
			*next = begun
		case *next > now:
			*next = min(*next, t.stream.Trigger.At.Next(now)) // the program may have had another time for it
			continue
		case *next == 0: // it is new
			*next, r.out.Fired = t.stream.Trigger.At.Next(now), true
			continue
		default:
			at, some = t.stream.Trigger.At.Latest(*next-1, now)
			*next = t.stream.Trigger.At.Next(now)
		}
		if !some { // next was that of another program
			continue
		}
		r.out.Fired = true
		r.alone(0, func() { r.share(t.readers, []value.Value{value.Int(at), value.Int(at)}, moment{Time: at}) })
	}
}

// untilTrigger is how many milliseconds it takes until the next trigger; 0 when there is none.
func untilTrigger(r *Run) (wait int64) {
	for i, next := range r.fires {
		if !(r.plan.triggers[i].stream.Trigger.Start && next == begun) && (wait == 0 || next-r.now < wait) {
			wait = max(1, next-r.now)
		}
	}
	return wait
}
