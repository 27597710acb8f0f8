// Package applylock is a distributed lock with a lease, and stores the progress of its holder. It allows one apply at a time in a
// fabric (a database). An apply changes the fabric to match an application's definition, and may take several requests.
//
// # Guarantees
//
//   - The lock is one linearizable document: only one location at a time, its home, may write it. Taking, renewing and checking the
//     lock all write that document, so they fail with HomeUnreachable while the home is cut off.
//   - A transaction that calls Lock.Fence commits only under the lock, regardless of clock skew.
//   - A commit inside Lock.Fenced, in any fabric, gets its stamp before the lease expires, and so before any commit of the next holder.
//
// # Stored documents
//
//	_system.application/lock             {format, json}  a record: the holder, its lease and the last applied version
//	_system.application/migration:NAME   {format, json}  in a region: its own Checkpoint
//	_system.applieddata/migration:NAME   {format, json}  a Checkpoint: the progress of a data migration
//	_system.applieddata/data:NAME:N      {format, json}  part N of the bytes of Lock.Store, in base64
//	_system.applieddata/seed:HASH        {collection}    marks a key of the seed data; written by package migration
//
// Any location may write _system.applieddata, so the lock needs no location to be reachable but its own home. Those writes commit
// together with a write of the lock, so a location that takes the lock next already has them.
package applylock

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// LeaseDuration is how long the lock outlives its last renewal.
const LeaseDuration = 15 * time.Second

const (
	renewInterval   = 3 * time.Second
	renewTimeout    = 11 * time.Second // covers two consecutive commits; its sum with renewInterval is below LeaseDuration
	minRenewTimeout = 3 * time.Second  // gives a renewal a chance after a very slow commit, such as a large Store
	maxAttempts     = 32
	maxTxBytes      = 512 << 20 // above what the largest request can store
)

// Request asks for the lock of a fabric.
type Request struct {
	Fabric         *fabric.Fabric
	Clock          env.Clock
	Rand           env.Rand
	User, Location string
	Token          string // from Lock.Keep; empty for a new apply
}

// Lock is the lock of a fabric, held by one request. Its methods belong to one goroutine.
type Lock struct {
	request Request
	holder  string // a random id of this request
	cancel  context.CancelCauseFunc
	stopped chan struct{} // closed when renewals have ended

	mu                 waitlock.Mutex // held during each write of the record, so that a renewal conflicts with none
	finalized          bool           // Keep or Finish has decided what happens to the lock
	lastCommitDuration time.Duration  // the last commit has used up this much of the lease
}

// Acquire takes the lock, or continues with the token of an earlier request, and renews it until Close. The returned context ends if
// the lock is lost.
func Acquire(ctx context.Context, r Request) (*Lock, context.Context, error) {
	for _, name := range []string{reserved.Application, reserved.AppliedData} {
		if err := reserved.Ensure(ctx, r.Fabric, name); err != nil {
			return nil, ctx, errcode.From(err)
		}
	}
	l := &Lock{request: r, holder: fmt.Sprintf("%016x%016x", r.Rand.Uint64(), r.Rand.Uint64()), stopped: make(chan struct{})}
	if err := l.transact(ctx, l.acquireIn); err != nil {
		return nil, ctx, err
	}
	ctx, l.cancel = context.WithCancelCause(ctx)
	go l.renewLoop(ctx)
	return l, ctx, nil
}

func (l *Lock) token() string { return cmp.Or(l.request.Token, l.holder) }

func (l *Lock) acquireIn(tx *fabric.Tx) error {
	r, err := readRecord(tx)
	now := l.request.Clock.WallMs()
	switch {
	case err != nil:
		return err
	case l.request.Token != "" && r.Token != l.request.Token:
		return errLost()
	case l.request.Token == "" && r.Expires > now:
		return errcode.Fail(errcode.ApplicationLocked, "%s is applying at %s; if that apply was killed, its lock expires in %d s", r.HolderUser, r.Location, (r.Expires-now+999)/1000)
	}
	if l.request.Token == "" {
		r.Paused = nil
	}
	r.Token, r.Holder, r.HolderUser, r.Location, r.Expires = l.token(), l.holder, l.request.User, l.request.Location, now+LeaseDuration.Milliseconds()
	return put(tx, reserved.Application, lockKey, r)
}

func errLost() error {
	return errcode.Fail(errcode.ApplicationLocked, "this apply has lost the lock; apply again, which continues from the current state")
}

// update renews the lease and changes the record, if this request still holds the lock. An expired lease can be renewed
// until another apply takes the lock.
func (l *Lock) update(tx *fabric.Tx, change func(*record)) error {
	r, err := readRecord(tx)
	if err != nil {
		return err
	}
	if r.Holder != l.holder {
		return errLost()
	}
	r.Expires = l.request.Clock.WallMs() + LeaseDuration.Milliseconds()
	r.Updates++
	change(&r)
	return put(tx, reserved.Application, lockKey, r)
}

// transact runs do in a transaction, and retries after a conflict. An error of do is retried too if do read a stale copy of the lock.
func (l *Lock) transact(ctx context.Context, do func(*fabric.Tx) error) error {
	ctx = fabric.WithFence(ctx, nil) // an expired lease can be renewed
	for attempt := 1; ; attempt++ {
		tx, err := l.request.Fabric.Begin(fabric.TxOptions{MaxBytes: maxTxBytes})
		if err != nil {
			return errcode.From(err)
		}
		began := l.request.Clock.Monotonic()
		if err = do(tx); err == nil {
			_, err = tx.Commit(ctx, fabric.TxCommit{})
		} else {
			err = cmp.Or(tx.Confirm(ctx, nil), err) // Confirm reports a stale read as a conflict
		}
		_ = tx.Rollback() // it only releases memory
		if err == nil {
			l.lastCommitDuration = l.request.Clock.Monotonic() - began
			return nil
		}
		if fabric.CodeOf(err) != fabric.Conflict || attempt == maxAttempts {
			return errcode.From(err)
		}
	}
}

func (l *Lock) renewLoop(ctx context.Context) {
	defer close(l.stopped)
	for env.Sleep(ctx, l.request.Clock, renewInterval) == nil {
		if err := l.updateInBackground(ctx, func(*record) {}); err != nil {
			l.cancel(err)
		}
	}
}

// updateInBackground commits an update, unless the request has ended its use of the lock. The timeout does not include
// the wait for WithoutRenewals.
func (l *Lock) updateInBackground(ctx context.Context, change func(*record)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.finalized {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, max(renewTimeout-l.lastCommitDuration, minRenewTimeout))
	defer cancel()
	return l.transact(ctx, func(tx *fabric.Tx) error { return l.update(tx, change) })
}

// Fence lets a transaction commit only while this request holds the lock, and marks the apply as unfinished. The caller must run
// the transaction inside WithoutRenewals.
func (l *Lock) Fence(tx *fabric.Tx) error {
	return l.update(tx, func(r *record) { r.Unfinished = true })
}

// WithoutRenewals runs a transaction that calls Fence. A renewal would conflict with it, so that a long one could never commit.
func (l *Lock) WithoutRenewals(do func() error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return do()
}

// Check confirms the lock before a step that changes the fabric.
func (l *Lock) Check(ctx context.Context) error {
	if ctx.Err() != nil {
		return errcode.From(context.Cause(ctx))
	}
	return l.WithoutRenewals(func() error { return l.transact(ctx, l.Fence) })
}

// Finish records the applied version and frees the lock. If the apply changed nothing, the recorded time and user stay those of the previous apply.
func (l *Lock) Finish(ctx context.Context, version string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.transact(ctx, func(tx *fabric.Tx) error {
		return l.update(tx, func(r *record) {
			if r.Unfinished || r.Version != version {
				r.Version, r.AppliedAt, r.User = version, l.request.Clock.WallMs(), l.request.User
			}
			r.Unfinished, r.Expires = false, 0
		})
	})
	l.finalized = err == nil
	return err
}

// Keep leaves the lock taken after Close, for the rest of its lease. It returns the token with which the next request continues.
func (l *Lock) Keep() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.finalized = true
	return l.token()
}

// Close ends the renewals and frees the lock, unless Keep was called. It works after the request's context has ended.
func (l *Lock) Close() {
	l.cancel(nil)
	<-l.stopped
	_ = l.updateInBackground(fabric.FailFast(context.Background()), func(r *record) { r.Expires = 0 }) // otherwise the lease expires
}
