package replicated

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

const (
	// partBytes bounds a record, and with it the time and memory of one message between machines.
	partBytes = 1 << 20
	// leaseTime is how long after appending a record that was committed an owner may assume that it has no successor.
	leaseTime = 200 * time.Millisecond
)

// ErrDeposed marks the errors of an Owner that has lost the leadership. They are also marked kv.ErrSync, because the
// outcome of its last batches is unknown.
var ErrDeposed = errors.New("this machine no longer owns the location")

// Owner is the store as the one machine that may write sees it. It is useless after its first failure.
type Owner struct {
	*pebble.DB
	replica   *Replica
	epoch     uint64
	ctx       context.Context
	end       context.CancelCauseFunc
	appending sync.Mutex   // keeps the parts of a batch together
	ordinal   uint64       // of the last append
	renewing  sync.Mutex   // lets concurrent readers share a lease record
	leaseEnd  atomic.Int64 // monotonic
}

var _ kv.DB = (*Owner)(nil)

// Claim makes the leader the owner. When it returns, the store has all batches of earlier owners, and their leases are over.
func (r *Replica) Claim() (*Owner, error) {
	o := &Owner{DB: r.cfg.Store, replica: r}
	o.ctx, o.end = context.WithCancelCause(r.ctx)
	if previous := r.owner.Swap(o); previous != nil {
		previous.end(errStaleRecord)
	}
	claim := r.raft.Apply(record{kind: claimRecord}.encode(), 0)
	if err := o.wait(claim); err != nil {
		return nil, err
	}
	o.epoch = claim.Index()
	if claim.Response().(outcome).previousEpoch != 0 && env.Sleep(o.ctx, r.cfg.Clock, leaseTime+leaseTime/10) != nil {
		return nil, o.Err()
	}
	return o, nil
}

// Context ends when the owner is deposed or closed.
func (o *Owner) Context() context.Context { return o.ctx }

// Err returns why the owner cannot write, or nil.
func (o *Owner) Err() error {
	cause := context.Cause(o.ctx)
	if cause == nil || errors.Is(cause, errReleased) {
		return cause
	}
	return deposedError{cause}
}

var errReleased = fmt.Errorf("%w: this machine has handed the location over", kv.ErrClosed)

// deposedError leaves out the text of kv.ErrSync, which would blame the disk.
type deposedError struct{ cause error }

func (e deposedError) Error() string   { return fmt.Sprintf("%v (%v)", ErrDeposed, e.cause) }
func (e deposedError) Unwrap() []error { return []error{ErrDeposed, kv.ErrSync} }

// Apply implements kv.DB. The batch is durable on a majority when it returns.
func (o *Owner) Apply(b kv.Batch) (kv.Pending, error) {
	data, err := pebble.TakeBatch(b)
	if err == nil {
		err = o.commit(batchRecord, data)
	}
	if err != nil {
		return nil, err
	}
	return committed{}, nil
}

type committed struct{}

// Wait implements kv.Pending.
func (committed) Wait() error { return nil }

// Confirm returns nil if the store was the latest state of the location at the call. It costs a commit unless there was one lately.
func (o *Owner) Confirm() error {
	called := int64(o.replica.cfg.Clock.Monotonic())
	if called >= o.leaseEnd.Load() {
		o.renewing.Lock()
		defer o.renewing.Unlock()
		if called >= o.leaseEnd.Load() {
			return o.commit(leaseRecord, nil)
		}
	}
	return o.Err()
}

// Close implements kv.DB. It ends the lease, so that the next owner need not wait for that, and leaves the store open.
func (o *Owner) Close() error {
	if o.Err() == nil {
		o.end(errReleased)
		// Without the record the next owner only starts later.
		_ = o.replica.await(o.replica.ctx, o.append(releaseRecord, nil))
	}
	return nil
}

func (o *Owner) commit(kind recordKind, data []byte) error {
	if err := o.Err(); err != nil {
		return err
	}
	began := o.replica.cfg.Clock.Monotonic()
	if err := o.wait(o.append(kind, data)); err != nil {
		return err
	}
	o.leaseEnd.Store(int64(began + leaseTime)) // overwriting a later end only shortens the lease
	return nil
}

// append returns the future of the last part, which counts only if all others did.
func (o *Owner) append(kind recordKind, data []byte) raft.ApplyFuture {
	o.appending.Lock()
	defer o.appending.Unlock()
	o.ordinal++
	r := record{kind: partRecord, epoch: o.epoch, ordinal: o.ordinal}
	for ; len(data) > partBytes; r.part++ {
		r.data, data = data[:partBytes], data[partBytes:]
		o.replica.raft.Apply(r.encode(), 0)
	}
	r.kind, r.data = kind, data
	return o.replica.raft.Apply(r.encode(), 0)
}

func (o *Owner) wait(future raft.ApplyFuture) error {
	err := o.replica.await(o.ctx, future)
	if err == nil {
		err = future.Response().(outcome).err
	}
	if err == nil {
		return nil
	}
	o.end(err)
	return deposedError{err}
}
