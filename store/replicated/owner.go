package replicated

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
)

// The machines of one location replicate a key-value store with Raft. A new leader may not use the store at once: it may have records left to
// apply, and its predecessor may still serve reads under a lease. So it commits a claim record and waits out that lease. From then on it is
// the owner. The log index of the claim is its epoch, a fencing token that its later records carry.

const (
	// maxPartBytes limits the data of one log record, and with it the time and memory of one message between machines. A larger
	// batch is split into parts.
	maxPartBytes = 1 << 20
	// leaseDuration is how long an owner may assume that it has no successor after a commit. It counts from when the record was submitted.
	leaseDuration = 200 * time.Millisecond
)

// ErrDeposed marks the errors of an Owner that has lost the leadership, and of a Delegate (a follower that writes one
// fabric) that has stopped. They are also marked kv.ErrSync, because the outcome of the last batches is unknown.
var ErrDeposed = errors.New("this machine no longer owns the location")

// Owner is the raft leader's handle for reading and writing the store. Each commit renews its lease for local reads. It cannot be used after
// its first failure.
type Owner struct {
	guardedStore
	replica   *Replica
	epoch     atomic.Uint64 // log index of this owner's claim record; 0 until that is committed
	closed    atomic.Bool
	appending semaphore     // keeps the parts of a batch together
	batchSeq  uint64        // sequence number of the last append
	renewing  semaphore     // lets concurrent readers share a lease record
	leaseEnd  atomic.Int64  // monotonic
	begun     atomic.Uint64 // counts the commits that have begun
	committed atomic.Uint64 // the number of a recent one that has succeeded
	grants    atomic.Uint64 // the number of the last Grant of write access to a follower
}

var _ kv.DB = (*Owner)(nil)

// Claim makes the leader the owner. When it returns, the store has all batches of earlier owners, and their leases are over.
func (r *Replica) Claim() (*Owner, error) {
	o := &Owner{guardedStore: guardStore(r.ctx, r.cfg.Store), replica: r, appending: newSemaphore(), renewing: newSemaphore()}
	if previous := r.owner.Swap(o); previous != nil {
		previous.end(errSuperseded)
	}
	claim, err := o.await(func() raft.ApplyFuture { return r.raft.Apply(record{kind: claimRecord}.encode(), 0) })
	if err != nil {
		return nil, err
	}
	o.epoch.Store(claim.Index())
	o.endIfSuperseded()
	if claim.Response().(applyResult).previousEpoch != 0 {
		_ = env.Sleep(o.ctx, r.cfg.Clock, leaseDuration+leaseDuration/10) // it fails only if the owner has ended
	}
	if err := o.Err(); err != nil {
		return nil, err
	}
	return o, nil
}

var errSuperseded = errors.New("there is a later owner")

func (o *Owner) endIfSuperseded() {
	if epoch := o.epoch.Load(); epoch != 0 && epoch < o.replica.lastClaim.Load() {
		o.end(errSuperseded)
	}
}

var errReleased = fmt.Errorf("%w: this machine has handed the location over", kv.ErrClosed)

// deposedError leaves out the text of kv.ErrSync, which would blame the disk.
type deposedError struct{ cause error }

func (e deposedError) Error() string   { return fmt.Sprintf("%v (%v)", ErrDeposed, e.cause) }
func (e deposedError) Unwrap() []error { return []error{ErrDeposed, kv.ErrSync} }

// Apply implements kv.DB. The batch is durable on a majority when it returns.
func (o *Owner) Apply(b kv.Batch) (kv.Pending, error) {
	data, err := encodeBatch(b)
	if err == nil {
		err = o.commit(batchRecord, data)
	}
	if err != nil {
		return nil, err
	}
	return alreadyDurable{}, nil
}

type alreadyDurable struct{}

// Wait implements kv.Pending.
func (alreadyDurable) Wait() error { return nil }

// Confirm returns nil if this machine was still the owner at the time of the call, so that its store was up to date. If the
// lease has expired, Confirm commits a record to renew it.
func (o *Owner) Confirm() error {
	called := int64(o.replica.cfg.Clock.Monotonic())
	if called >= o.leaseEnd.Load() {
		o.renewing.acquire()
		defer o.renewing.release()
		if called >= o.leaseEnd.Load() {
			return o.commit(leaseRecord, nil)
		}
	}
	return o.Err()
}

// Verify is Confirm without trust in clocks, and so holds for a machine that was suspended too. Unless this machine is the only voter,
// it waits for a commit that begins after the call. Concurrent callers share one.
func (o *Owner) Verify() error {
	if !slices.ContainsFunc(o.replica.Members(), func(m Member) bool { return m.Voter && m.ID != o.replica.cfg.Self.ID }) {
		return o.Err()
	}
	earlier := o.begun.Load()
	o.renewing.acquire()
	defer o.renewing.release()
	if o.committed.Load() > earlier {
		return o.Err()
	}
	return o.commit(leaseRecord, nil)
}

// HasLease reports whether Confirm would return without asking the other machines.
func (o *Owner) HasLease() bool { return int64(o.replica.cfg.Clock.Monotonic()) < o.leaseEnd.Load() }

// Close implements kv.DB. It ends the lease, so that the next owner need not wait for that, and leaves the store open.
func (o *Owner) Close() error {
	if o.closed.Swap(true) {
		return kv.ErrClosed
	}
	if o.Err() == nil {
		o.end(errReleased)
		// If the release record fails, the next owner just waits for the lease to expire.
		_ = o.replica.await(o.replica.ctx, func() raft.Future { return o.append(releaseRecord, nil) })
	}
	return nil
}

func (o *Owner) commit(kind recordKind, data []byte) error {
	if err := o.Err(); err != nil {
		return err
	}
	began, number := o.replica.cfg.Clock.Monotonic(), o.begun.Add(1)
	if _, err := o.await(func() raft.ApplyFuture { return o.append(kind, data) }); err != nil {
		return err
	}
	o.leaseEnd.Store(int64(began + leaseDuration)) // overwriting a later end only shortens the lease
	o.committed.Store(number)                      // and overwriting a later number only costs Verify a commit
	return nil
}

// append submits data to raft, split into parts. It returns the future of the last part, which takes effect only if all others did.
func (o *Owner) append(kind recordKind, data []byte) raft.ApplyFuture {
	o.appending.acquire()
	defer o.appending.release()
	o.batchSeq++
	r := record{kind: partRecord, epoch: o.epoch.Load(), batchSeq: o.batchSeq}
	for ; len(data) > maxPartBytes; r.part++ {
		r.data, data = data[:maxPartBytes], data[maxPartBytes:]
		o.replica.raft.Apply(r.encode(), 0)
	}
	r.kind, r.data = kind, data
	return o.replica.raft.Apply(r.encode(), 0)
}

// await submits a record and waits until it is applied. If the record fails or is rejected as stale, the owner ends.
func (o *Owner) await(submit func() raft.ApplyFuture) (raft.ApplyFuture, error) {
	var future raft.ApplyFuture
	err := o.replica.await(o.ctx, func() raft.Future {
		future = submit()
		return future
	})
	if err == nil {
		err = future.Response().(applyResult).err
	}
	if err != nil {
		o.end(err)
		return nil, deposedError{err}
	}
	return future, nil
}

// semaphore is a lock that is held while waiting for the disk or the network. A sync.Mutex would stop the virtual time of tests.
type semaphore chan struct{}

func newSemaphore() semaphore { return make(semaphore, 1) }
func (s semaphore) acquire()  { s <- struct{}{} }
func (s semaphore) release()  { <-s }
