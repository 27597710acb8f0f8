package api

import (
	"context"
	"regexp"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A function sets timers in its transaction: documents with a time. When that has come, the home of a strong document publishes the timer to a stream of
// the function, in the transaction that removes it and changes the strong document. So each fires once on the planet, like the times of a schedule.

const (
	timersEnd  = "-timers"   // behind the names of functions, for those streams
	timersLook = time.Second // the longest time between two looks at the timers, as there may be others
	timersMost = 100         // that share a transaction
	timerFar   = 10 * 365 * 24 * time.Hour
	timerBytes = 64 << 10 // of a value
)

var timersPattern = regexp.MustCompile(`\btimers\b`)

// usesTimers tells whether code may set timers: other functions need no stream for them. A module in WebAssembly has its texts side by side, with nothing
// between them.
func usesTimers(d *DeployRequest) bool {
	return timersPattern.MatchString(d.Source) || d.Language == function.WebAssembly && strings.Contains(d.Source, "timers")
}

// timer answers the methods of timers.
func (h *functionHost) timer(method string, given []value.Value) ([]byte, error) {
	tx := h.call.joined.state.Tx()
	if method == "cancel" {
		_, err := tx.Write(function.DropTimer(function.TimersOf(h.function.Name, h.function.Created), given[0].Str()))
		if e := unless(err, DocumentNotFound); e != nil && AsError(e).Code != CollectionNotFound {
			return nil, AsError(e)
		}
		return value.AppendJSON(nil, value.Bool(err == nil)), nil
	}
	now := h.service.Now()
	due, whole := given[0].Int64()
	if at, err := time.Parse(time.RFC3339, given[0].Str()); method == "at" && err == nil { // a Date becomes such a text
		due, whole = at.UnixMilli(), true
	}
	most := timerFar.Milliseconds()
	if method == "at" {
		most += now
	}
	if !whole || due < 0 || due > most {
		return nil, Fail(BadParameter, "timers.%s: want whole milliseconds%s, at most 10 years from now", method, map[string]string{"at": " since 1970, or a Date"}[method])
	}
	if size := len(value.AppendJSON(nil, given[1])); size > timerBytes {
		return nil, Fail(ResourceLimit, "the value of a timer has at most %d bytes, not %d: store it as a document, and give the timer its key", timerBytes, size)
	}
	if err := limited(h.call, h.call.work.Grow()); err != nil {
		return nil, err
	}
	if method == "after" {
		due += now
	}
	t := function.Timer{Due: max(due, 1), Value: given[1]} // a message with the event time 0 has none
	set := h.function.SetTimer(&t, now, h.service.functions.random.Uint64())
	if _, there := h.call.Fabric.Collection(function.Timers); there || h.trial == nil { // a deployment makes it
		if _, err := tx.Write(set); err != nil {
			return nil, AsError(err)
		}
	}
	return value.AppendJSON(nil, value.String(t.ID)), nil
}

// fireTimers fires what is due, if this location is to do so, and says how long there is nothing to do.
func (t *trigger) fireTimers(ctx context.Context) (time.Duration, error) {
	of := function.TimersOf(t.function, t.since)
	v := t.fabric.View()
	next, err := function.NextTimers(v, of, 1)
	shut(v)
	if err != nil || len(next) == 0 {
		return timersLook, err
	}
	due := next[0].Due
	home, err := fabric.HomeOf(t.fabric.Core(), function.Schedules, of)
	if err != nil {
		return 0, err
	}
	if self, _ := fabric.Standing(t.fabric); home != self {
		due += scheduleAfter.Milliseconds()
	}
	if now := t.service.Now(); now < due {
		return time.Duration(due-now) * time.Millisecond, nil
	}
	return 0, t.commit(ctx, nil, func(ctx context.Context, c *Call, _ handled) error {
		_, err := step(ctx, t.service, c, nil, func() error { return t.fire(ctx, c, of) })
		return err
	})
}

// fire publishes timers that are due, and removes them.
func (t *trigger) fire(ctx context.Context, c *Call, of string) error {
	tx, now := c.joined.state.Tx(), t.service.Now()
	next, err := function.NextTimers(tx.View(), of, timersMost)
	if err != nil {
		return err
	}
	var messages []StreamMessage
	for _, one := range next {
		if one.Due > now {
			break
		}
		if _, err := tx.Write(function.DropTimer(of, one.ID)); err != nil {
			return err
		}
		messages = append(messages, StreamMessage{Key: one.ID, Payload: value.AppendJSON(nil, one.Value), JSON: true, EventTime: one.Due})
	}
	if len(messages) == 0 { // another location has done it, or they were cancelled
		return nil
	}
	if _, err := tx.Write(function.Fire(of, now)); err != nil {
		return err
	}
	_, err = StreamsOf(t.service).Publish(ctx, c, t.stream, messages)
	return err
}
