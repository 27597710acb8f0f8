package function

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// A function (user code that the database runs) can set a timer to be called later with a value, for example to cancel an unpaid order.
// Timers are replicated, but only one location fires them: the single writer of the function's document in the collection Schedules. In one
// transaction, it removes the timer and publishes the stream message that triggers the call.

// Timers is the collection with a document {value, expireAt} per one-shot timer. The key is the function's name and Tag, the due
// time and random digits, so a function's next timer sorts first.
const Timers = reserved.Timers

// timerRetentionSeconds is how long an overdue timer is kept while no location can fire it.
const timerRetentionSeconds = 30 * 24 * 3600

// EnsureTimerCollections creates the collections that timers need if they do not exist.
func EnsureTimerCollections(ctx context.Context, fab *fabric.Fabric) error {
	if err := reserved.Ensure(ctx, fab, Timers); err != nil {
		return err
	}
	return reserved.Ensure(ctx, fab, Schedules)
}

// Timer is a one-shot timer of a function.
type Timer struct {
	ID      string
	Due     int64 // Unix milliseconds
	Value   value.Value
	Subject string // the person whom the timer is about, if any; erasing that person's data also removes the timer
	Region  string // for SetTimer: the region that the call has found. The id then names it, so that any call can cancel the timer
}

// TimerPrefix returns the key prefix of a function's timers.
func TimerPrefix(name, tag string) string { return name + ":" + tag + ":" }

// TimerOwner returns the name and the Tag of the function in a timer's key.
func TimerOwner(key string) (name, tag string) {
	name, rest, _ := strings.Cut(key, ":")
	tag, _, _ = strings.Cut(rest, ":")
	return name, tag
}

// SetTimer assigns t.ID and returns the write that stores the timer. Its retention starts at the due time, or at nowMs if that is later.
func (f *Function) SetTimer(t *Timer, nowMs int64, random uint64) fabric.Write {
	t.ID = fmt.Sprintf("%014d-%016x", t.Due, random)
	if t.Region != "" {
		t.ID += "-" + t.Region
	}
	doc := value.Object(value.Member{Name: "value", Value: t.Value}, value.Member{Name: "expireAt", Value: value.Int(max(t.Due, nowMs)/1000 + timerRetentionSeconds)})
	if t.Subject != "" {
		doc = doc.With("subject", value.String(t.Subject))
	}
	return fabric.NewWrite(fabric.Insert, Timers, TimerPrefix(f.Name, f.Tag())+t.ID, doc)
}

// IsTimerID reports whether id can belong to a timer with this due time.
func IsTimerID(id string, due int64) bool { return strings.HasPrefix(id, fmt.Sprintf("%014d-", due)) }

// TimerRegion returns the Region with which a timer was set.
func TimerRegion(id string) string {
	_, rest, _ := strings.Cut(id, "-")
	_, name, _ := strings.Cut(rest, "-")
	return name
}

// MovedTimerRegion returns the region to which a move has taken a timer, as far as the region f knows, or "".
func MovedTimerRegion(ctx context.Context, f *fabric.Fabric, prefix, id string) (string, error) {
	if _, exists := f.Collection(Timers); !exists || f.Scope.Region == "" {
		return "", nil
	}
	if _, arrived, err := f.Get(ctx, Timers, fabric.TimerArrivedPrefix+prefix+id); arrived || err != nil {
		return f.Scope.Region, err
	}
	d, left, err := f.Get(ctx, Timers, fabric.TimerLeftPrefix+prefix+id)
	if !left {
		return "", err
	}
	to, _ := value.Lazy(d.Text).Get("to")
	return to.Str(), nil
}

// DropTimer returns the write that removes a timer. The write fails if the timer does not exist.
func DropTimer(prefix, id string) fabric.Write {
	return fabric.NewWrite(fabric.Remove, Timers, prefix+id, value.Null())
}

// CountTimersAfter counts the function's timers that are due after nowMs, up to limit.
func (f *Function) CountTimersAfter(fab *fabric.Fabric, nowMs, limit int64) (n int64, err error) {
	if _, exists := fab.Collection(Timers); !exists {
		return 0, nil
	}
	v := fab.View()
	defer func() { _ = v.Close() }()
	for _, prefix := range f.TimerPrefixes() {
		err := v.EachBetween(Timers, fmt.Sprintf("%s%014d", prefix, nowMs+1), prefix+"99999999999999", func(fabric.Document) bool { n++; return n < limit })
		if err != nil {
			return 0, err
		}
	}
	return min(n, limit), nil
}

// NextTimers returns up to limit timers, earliest first. It leaves out those that wait for the move of their data subject.
func NextTimers(v *fabric.View, prefix string, limit int) (out []Timer, err error) {
	var decodeErr error
	err = v.Each(Timers, prefix, false, func(d fabric.Document) bool {
		id, hasPrefix := strings.CutPrefix(d.Key, prefix)
		if !hasPrefix || len(out) == limit || IsFinalCallID(id) {
			return false
		}
		content, err := d.Value()
		if decodeErr = err; err != nil {
			return false
		}
		if moving, err := v.IsTimerMoving(content); moving || err != nil {
			decodeErr = err
			return err == nil
		}
		t := Timer{ID: strings.Clone(id)}
		due, _, _ := strings.Cut(id, "-")
		t.Due, decodeErr = strconv.ParseInt(due, 10, 64)
		stored, _ := content.Get("value")
		subject, _ := content.Get("subject")
		t.Value, t.Subject = stored.Clone(), strings.Clone(subject.Str())
		out = append(out, t)
		return decodeErr == nil
	})
	if err == nil {
		err = decodeErr
	}
	return out, err
}
