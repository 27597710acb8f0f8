package waitlock

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLocks(t *testing.T) {
	t.Parallel()
	checkAttempts(t)
	WaitOnChannels()
	defer func() { onChannels = false }()
	checkAttempts(t)
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		var rw RWMutex
		hold := func(lock, unlock func(), holders int) time.Duration {
			began := time.Now()
			var all sync.WaitGroup
			for range holders {
				all.Go(func() {
					lock()
					defer unlock()
					time.Sleep(time.Second)
				})
			}
			all.Wait()
			return time.Since(began)
		}
		if a, b, c := hold(m.Lock, m.Unlock, 3), hold(rw.Lock, rw.Unlock, 3), hold(rw.RLock, rw.RUnlock, 3); a != 3*time.Second || b != a || c != time.Second {
			t.Errorf("three holders of a second took %s with a mutex, %s as writers and %s as readers", a, b, c)
		}
	})
}

func checkAttempts(t *testing.T) {
	var m Mutex
	var rw RWMutex
	if !m.TryLock() || m.TryLock() || !rw.TryRLock() || rw.TryLock() {
		t.Fatalf("on channels %t: a lock has two holders, or none", onChannels)
	}
	m.Unlock()
	rw.RUnlock()
	if !m.TryLock() || !rw.TryLock() || rw.TryRLock() {
		t.Errorf("on channels %t: a released lock is held, or a reader joins a writer", onChannels)
	}
}
