package replicated

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/store/kv"
)

var errDelegateClosed = fmt.Errorf("%w: this machine has returned the delegation", kv.ErrClosed)

// The machines of a location replicate one key-value store with Raft. The leader (Owner) can make a follower the writer of some keys. It
// keeps a Grant for this, and gives the follower a Token that identifies the Grant. The follower reads its own replica, and sends its write
// batches to the leader, which commits them until it revokes the Grant with a fence record in the log.

// Delegate is that follower's handle on the store. It becomes invalid when its context ends, on Close, when a batch that it has sent fails,
// and before any batch of the keys' next writer is applied. Its reads and writes then fail as those of a deposed leader do.
type Delegate struct {
	guardedStore
	replica *Replica
	send    func(context.Context, []byte) (Commit, error)
	closed  atomic.Bool
}

var _ kv.DB = (*Delegate)(nil)

// Delegate returns the write handle for a token, once the store has the batches that preceded its Grant. If that wait fails, or
// the token was used or revoked, the handle is already invalid: see its Err. send must pass a batch to Grant.Apply at the
// leader, at most once.
func (r *Replica) Delegate(ctx context.Context, token Token, send func(ctx context.Context, batch []byte) (Commit, error)) *Delegate {
	d := &Delegate{guardedStore: guardStore(ctx, r.cfg.Store), replica: r, send: send}
	if err := d.begin(token); err != nil {
		d.end(err)
	}
	unbind := context.AfterFunc(r.ctx, func() { d.end(r.Err()) })
	context.AfterFunc(d.ctx, func() { unbind() })
	return d
}

// begin waits for the batches of earlier writers, and registers d so that a fence record for its token invalidates it.
func (d *Delegate) begin(token Token) error {
	if err := d.replica.Await(d.ctx, token.Start); err != nil {
		return err
	}
	m := d.replica.state
	m.applyLock.acquire()
	defer m.applyLock.release()
	if err := d.replica.Err(); err != nil {
		return err
	}
	return m.fences.register(d, token, m.position.Epoch)
}

// Apply implements kv.DB. The batch is durable on a majority and visible here when it returns.
func (d *Delegate) Apply(b kv.Batch) (kv.Pending, error) {
	data, err := encodeBatch(b)
	if err == nil {
		err = d.Err()
	}
	if err != nil {
		return nil, err
	}
	commit, err := d.send(d.ctx, data)
	if err == nil {
		err = d.replica.Await(d.ctx, commit)
	}
	if err != nil {
		d.end(err)
		return nil, deposedError{err}
	}
	return alreadyDurable{}, nil
}

// Close implements kv.DB. It leaves the store open.
func (d *Delegate) Close() error {
	if d.closed.Swap(true) {
		return kv.ErrClosed
	}
	d.end(errDelegateClosed)
	return nil
}
