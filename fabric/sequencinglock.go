package fabric

import (
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/kv"
)

// sequencingLock lets one goroutine at a time build a fabric's group commit. That goroutine holds both locks, but releases the
// inner one while the store applies the group, which is the longest step. Recording that the previous group is on disk
// (Core.Durable) needs only the inner lock, so its commits can be acknowledged during that step.
type sequencingLock struct{ outer, inner waitlock.Mutex }

func (l *sequencingLock) Lock() {
	l.outer.Lock()
	l.inner.Lock()
}

func (l *sequencingLock) Unlock() {
	l.inner.Unlock()
	l.outer.Unlock()
}

// apply applies a sealed batch to the store. The caller holds both locks.
func (l *sequencingLock) apply(db kv.DB, b kv.Batch) (kv.Pending, error) {
	l.inner.Unlock()
	defer l.inner.Lock()
	return db.Apply(b)
}
