package compute

import (
	"context"
	"sync"

	"github.com/selvedge-db/selvedge/fabric"
)

// DeployLocks serializes deploying, resuming and dropping one pipeline at a location. Each of these changes the definition and the
// subscription in separate commits, so interleaving them could leave one without the other. The zero value is ready.
type DeployLocks struct {
	held sync.Map // from deployLockKey to a channel that is closed on unlock
}

type deployLockKey struct {
	fabric   *fabric.Fabric
	pipeline string
}

// Lock waits for the lock of a pipeline, or for the end of ctx.
func (l *DeployLocks) Lock(ctx context.Context, f *fabric.Fabric, pipeline string) (unlock func(), err error) {
	key, released := deployLockKey{f, pipeline}, make(chan struct{})
	for {
		other, held := l.held.LoadOrStore(key, released)
		if !held {
			return func() {
				l.held.Delete(key)
				close(released)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
