package compute

import (
	"context"
	"sync"

	"github.com/selvedge-db/selvedge/fabric"
)

// DeployLocks serializes the requests that change one pipeline or function, or create one materialized query, at a location. Each
// reads the definition and then commits in several steps, which must not interleave with those of another. The zero value is ready.
type DeployLocks struct {
	locks sync.Map // from deployLockKey to a channel that is closed on unlock
}

type deployLockKey struct {
	fabric     *fabric.Fabric
	kind, name string
}

// Waiter runs a blocking function without occupying its tenant's share of the processor, which the holder of a lock may need.
type Waiter interface {
	Wait(ctx context.Context, block func())
}

// Lock waits for the lock of a definition, or for the end of ctx.
func (l *DeployLocks) Lock(ctx context.Context, w Waiter, f *fabric.Fabric, kind, name string) (unlock func(), err error) {
	key, released := deployLockKey{f, kind, name}, make(chan struct{})
	for ctx.Err() == nil {
		other, locked := l.locks.LoadOrStore(key, released)
		if !locked {
			return func() {
				l.locks.Delete(key)
				close(released)
			}, nil
		}
		w.Wait(ctx, func() {
			select {
			case <-other.(chan struct{}):
			case <-ctx.Done():
			}
		})
	}
	return nil, ctx.Err()
}
