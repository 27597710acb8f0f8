// Package waitlock has the locks that may be held while their holder waits for time, the network or another goroutine.
//
// They are the locks of package sync, except in tests in virtual time. That time stands still while a goroutine waits for a
// sync.Mutex, so such a test would never end. There, goroutines wait on channels instead. The zero values are unlocked.
package waitlock

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

var onChannels bool

// WaitOnChannels prepares the process for virtual time. Call it before any lock is used.
func WaitOnChannels() { onChannels = true }

// WaitPlainly undoes WaitOnChannels until restore, for a measurement of what locks cost in production. No other test may run meanwhile.
func WaitPlainly() (restore func()) {
	before := onChannels
	onChannels = false
	return func() { onChannels = before }
}

// The weights of the holders of a queue.
const (
	reader = 1
	writer = 1 << 30
)

// queue is a lock whose waiters block on channels.
type queue struct {
	once sync.Once
	free *semaphore.Weighted
}

func (q *queue) get() *semaphore.Weighted {
	q.once.Do(func() { q.free = semaphore.NewWeighted(writer) })
	return q.free
}

func (q *queue) acquire(weight int64) {
	_ = q.get().Acquire(context.Background(), weight) // only the end of its context fails it
}

// Mutex is like sync.Mutex.
type Mutex struct {
	plain sync.Mutex
	queue queue
}

// Lock waits until no other goroutine holds the lock.
func (m *Mutex) Lock() {
	if onChannels {
		m.queue.acquire(writer)
	} else {
		m.plain.Lock()
	}
}

// TryLock takes the lock if it is free.
func (m *Mutex) TryLock() bool {
	if onChannels {
		return m.queue.get().TryAcquire(writer)
	}
	return m.plain.TryLock()
}

// Unlock ends a Lock.
func (m *Mutex) Unlock() {
	if onChannels {
		m.queue.get().Release(writer)
	} else {
		m.plain.Unlock()
	}
}

// RWMutex is like sync.RWMutex.
type RWMutex struct {
	plain sync.RWMutex
	queue queue
}

// Lock waits until no other goroutine holds the lock.
func (m *RWMutex) Lock() {
	if onChannels {
		m.queue.acquire(writer)
	} else {
		m.plain.Lock()
	}
}

// TryLock takes the lock if it is free.
func (m *RWMutex) TryLock() bool {
	if onChannels {
		return m.queue.get().TryAcquire(writer)
	}
	return m.plain.TryLock()
}

// Unlock ends a Lock.
func (m *RWMutex) Unlock() {
	if onChannels {
		m.queue.get().Release(writer)
	} else {
		m.plain.Unlock()
	}
}

// RLock waits until no writer holds the lock or waits for it.
func (m *RWMutex) RLock() {
	if onChannels {
		m.queue.acquire(reader)
	} else {
		m.plain.RLock()
	}
}

// TryRLock is RLock if that need not wait.
func (m *RWMutex) TryRLock() bool {
	if onChannels {
		return m.queue.get().TryAcquire(reader)
	}
	return m.plain.TryRLock()
}

// RUnlock ends an RLock.
func (m *RWMutex) RUnlock() {
	if onChannels {
		m.queue.get().Release(reader)
	} else {
		m.plain.RUnlock()
	}
}
