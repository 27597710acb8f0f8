package trigger

import (
	"context"
	"math"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/schedule"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// A user's function can run on a recurring schedule, or at one-off timers. A due time becomes a message in the stream that the
// function consumes. Every location watches the clock, but each time must be published only once.
//
// So the publishing transaction also writes a "last fired" document: one for the schedule, and one for the timers. Only one location
// at a time owns such a document and may write it; Promises().Home says which. If the owner is late, another location tries the
// transaction, which must acquire the ownership to commit.

const (
	schedulePollInterval = 5 * time.Second  // a schedule may change, and the wall clock may jump
	timerPollInterval    = time.Second      // an earlier timer may be set
	takeoverDelay        = 10 * time.Second // how late the owner may be before another location fires
	maxTimersPerCommit   = 100

	noTimers = time.Duration(math.MaxInt64) // the wait of a function without timers
)

// pollingTask returns a task that calls fire in a loop. Between calls it waits for the duration that fire returns, but at most for the interval.
func (t *trigger) pollingTask(interval time.Duration, fire func(context.Context) (time.Duration, error)) func(context.Context, func()) error {
	return func(ctx context.Context, clearFailure func()) error {
		for ctx.Err() == nil {
			wait, err := fire(ctx)
			if err != nil {
				return err
			}
			clearFailure()
			_ = env.Sleep(ctx, t.env.Clock, min(wait, interval)) // the loop checks the context
		}
		return ctx.Err()
	}
}

// fireWhenDue runs fire in a transaction if the due time has passed, and otherwise returns the time remaining. A location that
// does not own the "last fired" document with this key waits takeoverDelay longer.
func (t *trigger) fireWhenDue(ctx context.Context, key string, due int64, fire func(context.Context, compute.Tx) error) (time.Duration, error) {
	owner, err := t.env.Fabric.Promises().Home(function.Schedules, key)
	if err != nil {
		return 0, err
	}
	if self, _ := t.env.Fabric.Membership(); owner != self {
		due += takeoverDelay.Milliseconds()
	}
	if now := t.env.Clock.WallMs(); now < due {
		return time.Duration(due-now) * time.Millisecond, nil
	}
	return 0, t.env.DB.Transact(ctx, compute.TxOptions{}, fire)
}

// fireSchedule publishes the latest scheduled time that has passed, and returns how long the caller may sleep. Times before the start
// of the function's subscription (t.consumer.Since) do not count.
func (t *trigger) fireSchedule(ctx context.Context) (time.Duration, error) {
	fn, err := function.Find(ctx, t.env.Fabric, t.function)
	if err != nil || fn.Schedule == "" {
		return schedulePollInterval, err
	}
	times, err := schedule.Parse(fn.Schedule)
	if err != nil { // a newer release wrote the schedule
		return 0, err
	}
	last, err := function.LastFired(ctx, t.env.Fabric, t.function)
	if err != nil {
		return 0, err
	}
	return t.fireWhenDue(ctx, t.function, times.Next(max(last, t.consumer.Since)), func(ctx context.Context, tx compute.Tx) error {
		last, err := function.LastFiredIn(tx.Storage().View(), t.function)
		if err != nil {
			return err
		}
		due, passed := times.Latest(max(last, t.consumer.Since), t.env.Clock.WallMs())
		if !passed { // another location has published it
			return nil
		}
		if _, err := tx.Storage().Write(function.SetLastFired(t.function, due)); err != nil {
			return err
		}
		event := value.Object(value.Member{Name: "scheduledAt", Value: value.Int(due)})
		return tx.Publish(ctx, t.consumer.Stream, []consumer.Message{{Value: event, EventTime: due}})
	})
}

// runTimers fires the timers with a key prefix until the context ends. Without timers it sleeps until one may have been set.
func (t *trigger) runTimers(ctx context.Context, prefix string, clearFailure func()) error {
	changed := make(chan struct{}, 1)
	defer t.env.Fabric.Observers().Watch(function.Timers, changed)()
	defer t.env.Fabric.Observers().Watch(reserved.Subjects, changed)() // the end of a subject's move releases its timers without writing them
	for ctx.Err() == nil {
		wait, err := t.fireTimers(ctx, prefix)
		if err != nil {
			return err
		}
		clearFailure()
		_ = env.Sleep(ctx, t.env.Clock, min(wait, timerPollInterval)) // the loop checks the context
		if wait == noTimers {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
	return ctx.Err()
}

// fireTimers publishes the timers that are due, and returns how long the caller may sleep.
func (t *trigger) fireTimers(ctx context.Context, prefix string) (time.Duration, error) {
	v := t.env.Fabric.View()
	next, err := function.NextTimers(v, prefix, 1)
	_ = v.Close()
	if err != nil || len(next) == 0 {
		return noTimers, err
	}
	return t.fireWhenDue(ctx, prefix, next[0].Due, func(ctx context.Context, tx compute.Tx) error { return t.publishTimers(ctx, tx, prefix) })
}

// publishTimers publishes due timers and removes them.
func (t *trigger) publishTimers(ctx context.Context, tx compute.Tx, prefix string) error {
	storage, now := tx.Storage(), t.env.Clock.WallMs()
	timers, err := function.NextTimers(storage.View(), prefix, maxTimersPerCommit)
	if err != nil {
		return err
	}
	var messages []consumer.Message
	for _, timer := range timers {
		if timer.Due > now {
			break
		}
		if _, err := storage.Write(function.DropTimer(prefix, timer.ID)); err != nil {
			return err
		}
		messages = append(messages, consumer.Message{Key: t.timerKey(timer), Value: timer.Value, EventTime: timer.Due})
	}
	if len(messages) == 0 { // another location has published them, or they were cancelled
		return nil
	}
	if _, err := storage.Write(function.SetLastFired(prefix, now)); err != nil {
		return err
	}
	return tx.Publish(ctx, t.consumer.Stream, messages)
}
