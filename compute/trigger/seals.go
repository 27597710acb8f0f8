package trigger

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// A call that waits for a sealed field is published like a timer, by the same location, once the seal is settled. A final value would not be
// enough: another location may have sealed the field concurrently, and its copy of the call would arrive after this one was removed.

const (
	sealPollInterval   = 250 * time.Millisecond
	sealPollPause      = 10       // the pause after a poll is at least so many times its duration, because a cut can leave many calls waiting
	maxFinalValueBytes = 64 << 10 // as for the value of a timer
)

// sealWatch publishes the calls of one function that wait for sealed fields.
type sealWatch struct {
	*trigger
	prefix     string
	readySince int64 // when this location first found a call to publish, in Unix milliseconds; 0 while there is none
	// unsealed has, by the id of a call, what this location had seen when it found the field gone. A concurrent write could still bring it back.
	unsealed map[string]clock.Vector
}

// runSeals publishes the calls with a key prefix until the context ends. While none waits, it sleeps until one may have been stored.
func (t *trigger) runSeals(ctx context.Context, prefix string, clearFailure func()) error {
	changed := make(chan struct{}, 1)
	defer t.env.Fabric.Observers().Watch(function.Timers, changed)()
	defer t.env.Fabric.Observers().Watch(reserved.Subjects, changed)() // the end of a subject's move releases its calls without writing them
	for w := (sealWatch{trigger: t, prefix: prefix}); ctx.Err() == nil; {
		start := t.env.Clock.Monotonic()
		ready, waiting, err := w.findReady()
		pause := max(sealPollInterval, sealPollPause*(t.env.Clock.Monotonic()-start))
		if err == nil {
			err = w.publish(ctx, ready)
		}
		if err != nil {
			return err
		}
		clearFailure()
		_ = env.Sleep(ctx, t.env.Clock, pause) // the loop checks the context
		if !waiting {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
	return ctx.Err()
}

// findReady returns the ids of the calls that need to wait no longer, and whether there are any calls.
func (w *sealWatch) findReady() (ready []string, waiting bool, err error) {
	v := w.env.Fabric.View()
	defer func() { _ = v.Close() }()
	calls, err := function.FinalCalls(v, w.prefix)
	if err != nil {
		return nil, false, err
	}
	unsealed := map[string]clock.Vector{}
	for i := range calls {
		id := calls[i].ID
		state, err := stateOfField(v, &calls[i])
		if err != nil {
			return nil, false, err
		}
		if state.Sealed == 0 {
			if unsealed[id] = w.unsealed[id]; unsealed[id] == nil {
				unsealed[id] = v.Vector()
			}
		}
		if state.Settled || state.Sealed == 0 && v.Stable().Dominates(unsealed[id]) {
			ready = append(ready, id)
		}
	}
	w.unsealed = unsealed
	return ready, len(calls) > 0, nil
}

// stateOfField returns the state of a call's field. It is unsealed if its document or its collection was removed.
func stateOfField(v *fabric.View, call *function.FinalCall) (fabric.IncreasingState, error) {
	state, err := v.IncreasingState(call.Collection, call.Key, call.Field)
	switch fabric.CodeOf(err) {
	case fabric.NotFound, fabric.CollectionNotFound, fabric.BadArgument: // the last is for a new collection with the same name
		return fabric.IncreasingState{}, nil
	}
	return state, err
}

// publish publishes the ready calls, unless that is still up to another location.
func (w *sealWatch) publish(ctx context.Context, ready []string) error {
	if len(ready) > 0 && w.readySince == 0 {
		w.readySince = w.env.Clock.WallMs()
	}
	for len(ready) > 0 {
		batch, dropped := ready[:min(len(ready), maxTimersPerCommit)], 0
		wait, err := w.fireWhenDue(ctx, w.prefix, min(w.readySince, w.env.Clock.WallMs()), func(ctx context.Context, tx compute.Tx) (err error) {
			dropped, err = w.publishBatch(ctx, tx, batch)
			return err
		})
		if err != nil || wait > 0 {
			return err
		}
		if err := w.warnOfDropped(ctx, dropped); err != nil {
			return err
		}
		ready = ready[len(batch):]
	}
	w.readySince = 0
	return nil
}

// publishBatch publishes calls and removes them. It counts those that it only removes, because their documents are gone.
func (w *sealWatch) publishBatch(ctx context.Context, tx compute.Tx, ids []string) (dropped int, _ error) {
	storage := tx.Storage()
	var messages []consumer.Message
	for _, id := range ids {
		call, err := function.FindFinalCall(storage.View(), w.prefix, id)
		if err != nil {
			return 0, err
		}
		if call == nil { // another location has published it
			continue
		}
		state, err := stateOfField(storage.View(), call)
		switch {
		case err != nil:
			return 0, err
		case state.Settled:
			messages = append(messages, w.finalMessage(call, state))
		case state.Sealed == 0 && w.unsealed[id] != nil:
			dropped++
		default: // the document has changed since the poll
			continue
		}
		if _, err := storage.Write(function.DropTimer(w.prefix, id)); err != nil {
			return 0, err
		}
	}
	if len(messages) == 0 {
		return dropped, nil
	}
	if _, err := storage.Write(function.SetLastFired(w.prefix, w.env.Clock.WallMs())); err != nil {
		return 0, err
	}
	return dropped, tx.Publish(ctx, w.consumer.Stream, messages)
}

func (w *sealWatch) finalMessage(call *function.FinalCall, state fabric.IncreasingState) consumer.Message {
	timer, event := call.AsTimer(state.Sealed.Millis(), w.env.Fabric.Scope.Region), call.Describe()
	if len(value.AppendJSON(nil, state.Value)) <= maxFinalValueBytes {
		event = event.With("value", state.Value)
	}
	return consumer.Message{Key: w.timerKey(timer), Value: event, EventTime: timer.Due}
}

// warnOfDropped names no key, because an erasure would not find it in the log.
func (w *sealWatch) warnOfDropped(ctx context.Context, dropped int) error {
	if dropped == 0 {
		return nil
	}
	fn, err := function.Find(ctx, w.env.Fabric, w.function)
	if errors.Is(err, function.ErrNotFound) {
		return nil
	}
	if err == nil {
		w.log.Warn(&fn, w.env.Clock.WallMs(), fmt.Sprintf("sealed documents were removed before their values were final, so the function is not called for them (%d)", dropped))
	}
	return err
}
