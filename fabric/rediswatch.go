package fabric

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
)

// ErrWatchChanged means that a transaction has not run, because a watched key has changed or expired.
var ErrWatchChanged = errors.New("a watched key has changed")

// watchedKey names a Redis key as the changelog does.
type watchedKey struct{ collection, document string }

// keyWaiting has the watches and the waiters of a fabric. It learns of local and merged changes as an Observer.
type keyWaiting struct {
	observing sync.Once
	mu        sync.Mutex
	watches   map[watchedKey]map[*KeyWatch]struct{}
	waiters   map[watchedKey][]*KeyWaiter // by arrival
}

func (k *Keys) observed() *keyWaiting {
	w := &k.waiting
	w.observing.Do(func() {
		w.watches, w.waiters = map[watchedKey]map[*KeyWatch]struct{}{}, map[watchedKey][]*KeyWaiter{}
		k.fabric.Observers().Add(w.observe)
	})
	return w
}

func (w *keyWaiting) observe(r *changelog.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.watches)+len(w.waiters) == 0 {
		return
	}
	if r == nil {
		w.notifyAll(func(string) bool { return true })
		return
	}
	for i := range r.Transactions {
		for j := range r.Transactions[i].Changes {
			ch := &r.Transactions[i].Changes[j]
			if document, ok := keyPrefix(ch.Key); ok {
				w.notify(watchedKey{ch.Name, document}, ch.Type == changelog.Write)
			} else if ch.Type == changelog.Drop {
				w.notifyAll(func(collection string) bool { return collection == ch.Name })
			}
		}
	}
}

func (w *keyWaiting) notify(key watchedKey, added bool) {
	for watch := range w.watches[key] {
		watch.changed.Store(true)
	}
	if waiters := w.waiters[key]; added && len(waiters) > 0 {
		waiters[0].wake()
	}
}

func (w *keyWaiting) notifyAll(concerns func(collection string) bool) {
	for key := range w.watches {
		if concerns(key.collection) {
			w.notify(key, true)
		}
	}
	for key := range w.waiters {
		if concerns(key.collection) {
			w.notify(key, true)
		}
	}
}

// KeyWatch notices the changes of keys at this location, as WATCH does. It holds no snapshot. One caller at a time may use it.
type KeyWatch struct {
	keys      *Keys
	names     map[watchedKey]string
	expiresMs int64 // the first expiry of a key that existed; 0 for none
	changed   atomic.Bool
}

// NewWatch returns a watch without keys. The caller must close it.
func (k *Keys) NewWatch() *KeyWatch { return &KeyWatch{keys: k, names: map[watchedKey]string{}} }

// Add watches more keys. The collection need not exist.
func (w *KeyWatch) Add(ctx context.Context, collection string, keys []string) error {
	waiting := w.keys.observed()
	waiting.mu.Lock()
	for _, name := range keys {
		key := watchedKey{collection, keyHome(rediskey.DigestOf(name))}
		if waiting.watches[key] == nil {
			waiting.watches[key] = map[*KeyWatch]struct{}{}
		}
		waiting.watches[key][w], w.names[key] = struct{}{}, name
	}
	waiting.mu.Unlock()
	err := w.keys.Read(ctx, collection, func(t *KeyTx) error {
		for _, name := range keys {
			if at := t.ExpiresAt(name); at != 0 {
				w.expiresMs = min(at, cmp.Or(w.expiresMs, at))
			}
		}
		return nil
	})
	if CodeOf(err) == CollectionNotFound {
		return nil
	}
	return err
}

// Changed reports whether a key has changed or expired, for a transaction that only reads: it asks after its Keys.Read.
func (w *KeyWatch) Changed() bool {
	f := w.keys.fabric
	f.pipeline.betweenGroups(func(*Core) {}) // a group that the read has seen may still be notifying
	return w.changed.Load() || w.expiresMs != 0 && w.expiresMs <= f.pipeline.wall()
}

// Close ends the watch, which counts as changed from then on.
func (w *KeyWatch) Close() {
	w.changed.Store(true)
	waiting := w.keys.observed()
	waiting.mu.Lock()
	defer waiting.mu.Unlock()
	for key := range w.names {
		if delete(waiting.watches[key], w); len(waiting.watches[key]) == 0 {
			delete(waiting.watches, key)
		}
	}
}

// hasChanged knows of the commits up to the transaction's snapshot, and of the transaction's earlier jobs. addReads covers later commits.
func (w *KeyWatch) hasChanged(f *Fabric, t *KeyTx) bool {
	if w.keys.fabric != f || w.changed.Load() || w.expiresMs != 0 && w.expiresMs <= t.nowMs {
		return true
	}
	for key, name := range w.names {
		if k := t.findKey(name); key.collection == t.coll.Name && (t.flushed || k != nil && (k.cleared || len(k.changed) > 0)) {
			return true
		}
	}
	return false
}

func (w *KeyWatch) addReads(t *KeyTx) {
	t.validates = true
	for key, name := range w.names {
		if key.collection == t.coll.Name {
			t.key(name) // in a strong collection this acquires its home, and so the changes that other locations have made
		} else if coll, ok := t.prepared.schema.Collection(key.collection); ok {
			t.prepared.Reads = append(t.prepared.Reads, keyindex.Guard(coll.Number, rediskey.DigestOf(name)))
		}
	}
}

// KeyWaiter is a blocking pop. A write of a key wakes its first waiter, which wakes the next one when it is done.
type KeyWaiter struct {
	keys    *Keys
	names   map[watchedKey]string
	arrival int64
	ready   chan struct{}
	blocked atomic.Bool // a try has found nothing
}

// NewWaiter queues a waiter behind those with an earlier arrival. The caller then makes its first try, and must close it.
func (k *Keys) NewWaiter(collection string, keys []string, arrival int64) *KeyWaiter {
	w := &KeyWaiter{keys: k, names: map[watchedKey]string{}, arrival: arrival, ready: make(chan struct{}, 1)}
	for _, name := range keys {
		w.names[watchedKey{collection, keyHome(rediskey.DigestOf(name))}] = name
	}
	waiting := k.observed()
	waiting.mu.Lock()
	defer waiting.mu.Unlock()
	for key := range w.names {
		queue := waiting.waiters[key]
		at := len(queue)
		for at > 0 && queue[at-1].arrival > arrival {
			at--
		}
		waiting.waiters[key] = slices.Insert(queue, at, w)
	}
	return w
}

// Block follows a try that has found nothing.
func (w *KeyWaiter) Block() { w.blocked.Store(true) }

// IsBehind reports whether a blocked waiter precedes this one at each of its keys, so that a try could only overtake it. Waiters that are
// not blocked do not count, or the workers of a full queue would pop one after the other, each in a commit of its own.
func (w *KeyWaiter) IsBehind() bool {
	waiting := w.keys.observed()
	waiting.mu.Lock()
	defer waiting.mu.Unlock()
	for key := range w.names {
		queue := waiting.waiters[key]
		if !slices.ContainsFunc(queue[:slices.Index(queue, w)], func(earlier *KeyWaiter) bool { return earlier.blocked.Load() }) {
			return false
		}
	}
	return true
}

// Ready signals that a key may have elements.
func (w *KeyWaiter) Ready() <-chan struct{} { return w.ready }

func (w *KeyWaiter) wake() {
	select {
	case w.ready <- struct{}{}:
	default:
	}
}

// Pass follows a try that has found nothing. A key that exists all the same has a type for which the next waiter may wait.
func (w *KeyWaiter) Pass() { w.wakeNext(false) }

// Close leaves the queues.
func (w *KeyWaiter) Close() { w.wakeNext(true) }

// wakeNext wakes a successor only if its key exists, or one pop would make all waiters try in turn.
func (w *KeyWaiter) wakeNext(leave bool) {
	waiting := w.keys.observed()
	successors := map[watchedKey]*KeyWaiter{}
	waiting.mu.Lock()
	for key := range w.names {
		queue := waiting.waiters[key]
		i := slices.Index(queue, w)
		if i >= 0 && i+1 < len(queue) {
			successors[key] = queue[i+1]
		}
		if i >= 0 && leave {
			if waiting.waiters[key] = slices.Delete(queue, i, i+1); len(queue) == 1 {
				delete(waiting.waiters, key)
			}
		}
	}
	waiting.mu.Unlock()
	if len(successors) == 0 {
		return
	}
	v := w.keys.fabric.View()
	defer func() { _ = v.Close() }()
	for key, next := range successors {
		exists := true // after an error the successor's own try reports it
		_ = v.ReadKeys(key.collection, func(t *KeyTx) error {
			exists = t.Type(w.names[key]) != rediskey.None || t.err != nil
			return nil
		})
		if exists {
			next.wake()
		}
	}
}
