package function

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Timers has a document for each time at which a function wants to be called once: {value, expireAt}. Its key is that of the function, with when that
// was created, the time and random digits, so the first one is the next. The home of the function's document in Schedules removes it and publishes
// the message in one transaction.
const Timers = "_timers"

// timerKept is how long a timer waits for a location that can fire it, in seconds.
const timerKept = 30 * 24 * 3600

// MakeTimers makes the collections that timers need if they are not there.
func MakeTimers(ctx context.Context, in *fabric.Fabric) error {
	if err := provide(ctx, in, Timers); err != nil {
		return err
	}
	return MakeSchedules(ctx, in)
}

// Timer is one of a function.
type Timer struct {
	ID    string
	Due   int64 // Unix milliseconds
	Value value.Value
}

// TimersOf begins the keys of a function's timers.
func TimersOf(name string, created int64) string {
	return name + ":" + strconv.FormatInt(created, 36) + ":"
}

// SetTimer is the write that sets a timer, whose ID has the random number. A timer that is overdue is kept from now on.
func (f *Function) SetTimer(t *Timer, nowMs int64, random uint64) fabric.Write {
	t.ID = fmt.Sprintf("%014d-%016x", t.Due, random)
	return fabric.NewWrite(fabric.Insert, Timers, TimersOf(f.Name, f.Created)+t.ID,
		value.Object(value.Member{Name: "value", Value: t.Value}, value.Member{Name: "expireAt", Value: value.Int(max(t.Due, nowMs)/1000 + timerKept)}))
}

// IsTimerID reports whether a text begins as the ID of a timer with this due time does.
func IsTimerID(id string, due int64) bool { return strings.HasPrefix(id, fmt.Sprintf("%014d-", due)) }

// DropTimer is the write that removes a timer. It fails if there is none.
func DropTimer(of, id string) fabric.Write {
	return fabric.NewWrite(fabric.Remove, Timers, of+id, value.Null())
}

// NextTimers gives the next timers in their order, up to most.
func NextTimers(v *fabric.View, of string, most int) (out []Timer, err error) {
	var bad error
	err = v.Each(Timers, of, false, func(d fabric.Document) bool {
		id, mine := strings.CutPrefix(d.Key, of)
		if !mine || len(out) == most {
			return false
		}
		content, err := d.Value()
		if bad = err; err != nil {
			return false
		}
		t := Timer{ID: strings.Clone(id)}
		due, _, _ := strings.Cut(id, "-")
		t.Due, bad = strconv.ParseInt(due, 10, 64)
		given, _ := content.Get("value")
		t.Value = given.Clone()
		out = append(out, t)
		return bad == nil
	})
	if err == nil {
		err = bad
	}
	return out, err
}
