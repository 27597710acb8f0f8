package replicated

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// guardedStore fences the reads of a writer that has been replaced. The machines of a location replicate one Pebble store with Raft. A
// writer is the leader (Owner), or a follower that the leader lets write some keys (Delegate). After a failover, the old writer's store
// goes on to apply its successor's batches, which the old writer must not read.
//
// So a writer's context is cancelled before the first such batch is applied, and each read checks that context after it has taken its
// snapshot.
type guardedStore struct {
	*pebble.DB
	ctx context.Context
	end context.CancelCauseFunc
}

func guardStore(ctx context.Context, store *pebble.DB) guardedStore {
	ctx, end := context.WithCancelCause(ctx)
	return guardedStore{store, ctx, end}
}

// Context ends when the writer is deposed or closed.
func (g *guardedStore) Context() context.Context { return g.ctx }

// Err returns why the writer has ended, or nil.
func (g *guardedStore) Err() error {
	if g.ctx.Err() == nil { // unlike Cause, this takes no lock
		return nil
	}
	cause := context.Cause(g.ctx)
	if errors.Is(cause, errReleased) || errors.Is(cause, errDelegateClosed) {
		return cause
	}
	return deposedError{cause}
}

// Get implements kv.Reader.
func (g *guardedStore) Get(key []byte) ([]byte, bool, error) {
	value, found, err := g.DB.Get(key)
	if ended := g.Err(); ended != nil {
		return nil, false, ended
	}
	return value, found, err
}

// View implements kv.Reader.
func (g *guardedStore) View(key []byte, read func([]byte) error) (bool, error) {
	found, err := g.DB.View(key, func(value []byte) error {
		if ended := g.Err(); ended != nil {
			return ended
		}
		return read(value)
	})
	if !found && err == nil {
		err = g.Err()
	}
	return found, err
}

// Scan implements kv.Reader.
func (g *guardedStore) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := g.DB.Scan(lower, belowPosition(upper))
	if ended := g.Err(); ended != nil && err == nil {
		_ = it.Close() // it has read nothing
		return nil, ended
	}
	return it, err
}

// Snapshot implements kv.DB.
func (g *guardedStore) Snapshot() kv.Snapshot {
	s := g.DB.Snapshot()
	if ended := g.Err(); ended != nil {
		return failedSnapshot{s, ended}
	}
	return ownerSnapshot{s}
}

// belowPosition caps the upper bound of a scan, to hide positionKey: the store's last key, which holds the applied Raft index.
func belowPosition(upper []byte) []byte {
	if upper == nil || string(upper) > positionKey {
		return []byte(positionKey)
	}
	return upper
}

// ownerSnapshot is the snapshot of an Owner or a Delegate. Its scans exclude positionKey.
type ownerSnapshot struct{ kv.Snapshot }

// Scan implements kv.Reader.
func (s ownerSnapshot) Scan(lower, upper []byte) (kv.Iterator, error) {
	return s.Snapshot.Scan(lower, belowPosition(upper))
}

// Reuse implements kv.Reuser.
func (s ownerSnapshot) Reuse(limit int) {
	if reuser, ok := s.Snapshot.(kv.Reuser); ok {
		reuser.Reuse(limit)
	}
}

type failedSnapshot struct {
	kv.Snapshot
	err error
}

// Get implements kv.Reader.
func (s failedSnapshot) Get([]byte) ([]byte, bool, error) { return nil, false, s.err }

// View implements kv.Reader.
func (s failedSnapshot) View([]byte, func([]byte) error) (bool, error) { return false, s.err }

// Scan implements kv.Reader.
func (s failedSnapshot) Scan(_, _ []byte) (kv.Iterator, error) { return nil, s.err }
