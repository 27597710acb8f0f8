package fabric

import (
	"testing"

	"github.com/selvedge-db/selvedge/store/kv"
)

type applyHook struct {
	kv.DB
	during func()
}

func (h applyHook) Apply(kv.Batch) (kv.Pending, error) {
	h.during()
	return nil, nil
}

// While a group commit is written to the store, the outer lock keeps the next group out. The inner lock is free, so that the
// previous group can be marked durable.
func TestSequencingLockReleasesOnlyInnerLockDuringApply(t *testing.T) {
	t.Parallel()
	var l sequencingLock
	l.Lock()
	_, _ = l.apply(applyHook{during: func() {
		if l.outer.TryLock() || !l.inner.TryLock() {
			t.Fatal("another group may begin, or the previous one cannot become durable")
		}
		l.inner.Unlock()
	}}, nil)
	if l.inner.TryLock() {
		t.Fatal("a group can become durable while the next one is published")
	}
	l.Unlock()
}
