// Package faults redrives dead letters, for example after a bug has been fixed. When a stored function gives up on a stream message (an
// event), or an outgoing HTTP request of a function or pipeline fails for good, the server publishes a dead letter, called a fault. A retry
// calls the function with the event again, or puts the request back into the outbox. Other readers of the event's stream see nothing twice.
//
// # Guarantees
//
//   - A fault is retried at most once across all locations. The transaction of the retry advances a cursor in a strong document, which only
//     one location at a time, its home, may write. An action (a function with its own transactions) runs before that transaction,
//     so a crash or a concurrent retry can repeat it.
//   - Only faults that the server has marked with delivery.Tag.Fault are retried. Any writer can publish to the stream of faults, and a
//     forged fault would otherwise run with the rights and secrets of the function or pipeline.
//   - A retry that fails leaves a new fault, which a later run retries.
//   - Faults stay in their stream.
//
// A retry fails with HomeUnreachable while the home of the cursor cannot be reached. All errors are those of package errcode.
package faults

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// Kind says whether a fault belongs to a function or a pipeline. It is also the JSON field of the fault that holds that owner's name.
type Kind string

// The kinds.
const (
	Function Kind = "function"
	Pipeline Kind = "pipeline"
)

// Owner is the function or pipeline (a streaming SQL job) whose faults are retried.
type Owner struct {
	Kind         Kind
	Name         string
	FaultStream  string // the stream of its faults
	OutboxStream string // the stream of its requests; empty if nothing sends them
	Since        int64  // Unix milliseconds; earlier faults are those of a dropped owner with the same name

	// Only a function has these.
	Function   *function.Function
	Consumes   func(stream string) bool
	Call       func(ctx context.Context, tx compute.Tx, stream string, m *stream.LeasedMessage) error
	CallAction func(ctx context.Context, stream string, m *stream.LeasedMessage) error // replaces Call for an action
}

// Result counts the faults that one call of Retry has processed.
type Result struct {
	Retried int // the function has handled the event, or the request is queued again
	Failed  int // the function has failed again, and there is a new fault
	Skipped int // the fault is before Range.Since, has no event that the owner can handle, or is unmarked
	// Unmarked counts the faults that are skipped only for lack of delivery.Tag.Fault: a client or an earlier version wrote them.
	Unmarked int
	// Until is set if more faults remain. Passing it to the next call leaves out the faults that arrive during the run, so that the run ends.
	Until string
}

// Range selects the faults of a call of Retry.
type Range struct {
	Since int64  // Unix milliseconds; earlier faults are skipped, and no later call retries them
	Until string // empty, or Result.Until of the previous call
}

// A call of Retry ends at either limit, so that its caller can report progress.
const (
	maxFaultsPerCall = 1000
	maxTimePerCall   = 2 * time.Second
)

// Retry retries the oldest faults that no location has retried.
func Retry(ctx context.Context, env compute.Env, owner Owner, bounds Range) (Result, error) {
	r := &retrier{env: env, owner: owner, since: bounds.Since, visited: cursor{}}
	if _, exists := env.Fabric.Collection(owner.FaultStream); !exists {
		return Result{}, nil
	}
	defer deadline.Suspend(ctx)() // each transaction has the time limit of a triggered call
	page, err := r.readPage(bounds.Until)
	if err == nil && len(page.faults) > 0 {
		err = r.retryPage(ctx, &page)
	}
	if err != nil {
		return Result{}, errcode.From(stream.Translate(err))
	}
	if page.more {
		r.result.Until = page.until
	}
	return r.result, nil
}

// retrier is the state of one call of Retry.
type retrier struct {
	env     compute.Env
	owner   Owner
	since   int64
	visited cursor // the faults that this call has visited, including skipped ones; the next transaction stores it
	result  Result
}

func (r *retrier) retryPage(ctx context.Context, p *page) error {
	if err := reserved.Ensure(ctx, r.env.Fabric, cursorCollection); err != nil {
		return err
	}
	start := r.env.Clock.Monotonic()
	for i := range p.faults {
		if i > 0 && r.env.Clock.Monotonic()-start > maxTimePerCall {
			p.more = true
			break
		}
		r.visited.add(&p.faults[i])
		if err := r.retry(ctx, &p.faults[i]); err != nil {
			return err
		}
	}
	return r.env.DB.Transact(ctx, compute.TxOptions{}, func(_ context.Context, tx compute.Tx) error {
		_, err := r.advanceCursor(tx, nil)
		return err
	})
}

// retry retries one fault and counts the outcome.
func (r *retrier) retry(ctx context.Context, fault *delivery.Message) error {
	content := consumer.Content(fault.Payload, fault.JSON).Value
	if name, _ := content.Get(string(r.owner.Kind)); name.Str() != r.owner.Name || fault.Stamp.Time.Millis() < r.owner.Since {
		return nil // a function and a pipeline with the same name share the stream
	}
	event, _ := content.Get("event")
	source, m, found, err := messageOf(r.env.Fabric, event)
	_, hasOutbox := r.env.Fabric.Collection(r.owner.OutboxStream)
	isRequest := hasOutbox && source == r.owner.OutboxStream
	isEvent := r.owner.Function != nil && r.owner.Consumes(source)
	switch {
	case err != nil:
		return err
	case !found || !isRequest && !isEvent || fault.Stamp.Time.Millis() < r.since:
	case !fault.Tag.Fault:
		r.result.Unmarked++
	case isRequest:
		err = r.commit(ctx, fault, nil, func(ctx context.Context, tx compute.Tx) error {
			return tx.Publish(ctx, source, []consumer.Message{outbox.CopyForRetry(&m.Message, 0)})
		})
		if !consumer.IsTooLarge(err) {
			return err
		}
	default:
		err = r.call(ctx, fault, source, &m)
		if err == nil || ctx.Err() != nil || errors.Is(consumer.MarkUnavailable(err), consumer.ErrUnavailable) {
			return err // an outage is not the function's failure, so it leaves no new fault
		}
		// The function has failed again. Publish a new fault with the error, or an unchanged copy if that is too large.
		next := content.With("event", event.With("attempt", value.Int(int64(m.Failed)+1))).With("version", value.String(r.owner.Function.Version))
		if err = r.publishFault(ctx, fault, next.With("error", value.String(errcode.From(err).Message))); consumer.IsTooLarge(err) {
			err = r.publishFault(ctx, fault, content)
		}
		return err
	}
	r.result.Skipped++
	return nil
}

// call calls the function with the message of a fault, and moves the cursor if it succeeds.
func (r *retrier) call(ctx context.Context, fault *delivery.Message, source string, m *stream.LeasedMessage) error {
	if !r.owner.Function.Action {
		err := r.commit(ctx, fault, r.owner.Function, func(ctx context.Context, tx compute.Tx) error { return r.owner.Call(ctx, tx, source, m) })
		if !errors.Is(err, compute.ErrOtherScope) {
			return err
		}
	}
	// An action, or a function in another scope, cannot share a transaction with the cursor. So check the cursor, call the action, and then advance the cursor.
	var retried bool
	err := r.env.DB.Transact(ctx, compute.TxOptions{}, func(_ context.Context, tx compute.Tx) error {
		stored, _, err := readCursor(tx.Storage().View(), &r.owner)
		if retried = stored.covers(fault); err == nil {
			_, err = tx.Storage().Write(stored.write(&r.owner)) // only a write proves that the cursor is current and its home reachable
		}
		return err
	})
	if err != nil || retried {
		return err
	}
	if err := r.owner.CallAction(ctx, source, m); err != nil {
		return err
	}
	return r.commit(ctx, fault, nil, func(context.Context, compute.Tx) error { return nil })
}

// publishFault publishes a new fault for one whose retry has failed, unless another caller has retried it. A compute.Tx would
// drop delivery.Tag.Fault, so it commits with a compare-and-swap on the cursor's revision instead.
func (r *retrier) publishFault(ctx context.Context, fault *delivery.Message, content value.Value) error {
	next := []consumer.Message{{Key: string(fault.Key), Value: content, Depth: consumer.Depth(fault), Fault: true}}
	var publishErr error
	for triedRev := ""; ; {
		v := r.env.Fabric.View()
		stored, rev, err := readCursor(v, &r.owner)
		_ = v.Close() // closing only releases memory
		switch {
		case err != nil || stored.covers(fault):
			return err
		case publishErr != nil && rev == triedRev: // the cause is not another caller
			return publishErr
		}
		stored.merge(r.visited)
		w := stored.write(&r.owner)
		if w.Op, w.IfRev, triedRev = fabric.Replace, rev, rev; rev == "" {
			w.Op = fabric.Insert
		}
		if publishErr = r.env.DB.PublishWith(ctx, []fabric.Write{w}, r.owner.FaultStream, next); publishErr == nil {
			r.result.Failed++
			return nil
		}
	}
}

// commit runs effect in the transaction that moves the cursor past a fault, and counts the retry. It does neither if another caller has
// retried the fault.
func (r *retrier) commit(ctx context.Context, fault *delivery.Message, runAs *function.Function, effect func(context.Context, compute.Tx) error) error {
	var unretried bool
	err := r.env.DB.Transact(ctx, compute.TxOptions{As: runAs}, func(ctx context.Context, tx compute.Tx) (err error) {
		if unretried, err = r.advanceCursor(tx, fault); err != nil || !unretried {
			return err
		}
		return effect(ctx, tx)
	})
	if err == nil && unretried {
		r.result.Retried++
	}
	return err
}

// advanceCursor merges r.visited into the stored cursor. unretried reports that fault is not nil and was not covered by that cursor before.
func (r *retrier) advanceCursor(tx compute.Tx, fault *delivery.Message) (unretried bool, err error) {
	stored, _, err := readCursor(tx.Storage().View(), &r.owner)
	if err != nil {
		return false, err
	}
	unretried = fault != nil && !stored.covers(fault)
	if stored.merge(r.visited) {
		_, err = tx.Storage().Write(stored.write(&r.owner))
	}
	return unretried, err
}
