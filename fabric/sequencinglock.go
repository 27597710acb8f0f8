package fabric

import (
	"sync"

	"github.com/selvedge-db/selvedge/store/kv"
)

// sequencingLock lets one goroutine at a time build a core's group commit. Core.Durable needs only the inner lock, which is free while the store applies
// a group. That is the longest step of a group, and the commits of the previous group are acknowledged during it.
type sequencingLock struct{ outer, inner sync.Mutex }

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
