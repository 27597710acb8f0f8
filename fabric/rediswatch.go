package fabric

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/internal/env"
)

// ErrWatchChanged means that a transaction has not run, because a watched key has changed or expired.
var ErrWatchChanged = errors.New("a watched key has changed")

// watchedKey names a Redis key as the changelog does.
type watchedKey struct{ collection, document string }

// keyWaiting has what the connections of a fabric share. It learns of local and merged changes as an Observer.
type keyWaiting struct {
	observing sync.Once
	clock     env.Clock
	serving   atomic.Int64 // the queues in which a waiter has its turn
	awaited   atomic.Int64 // the size of queues
	expiries  expiryCounts

	mu      sync.Mutex
	watches map[watchedKey]map[*KeyWatch]bool // true if the key was absent when the watch began
	queues  map[awaitedKey]*waitQueue
	signals uint64 // the last waitQueue.readyAt
}

func (k *Keys) observed() *keyWaiting {
	w := &k.waiting
	w.observing.Do(func() {
		w.clock, w.watches, w.queues = k.fabric.cfg.Env.Clock, map[watchedKey]map[*KeyWatch]bool{}, map[awaitedKey]*waitQueue{}
		k.fabric.Observers().Add(w.observe)
	})
	return w
}

func (w *keyWaiting) observe(r *changelog.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.watches)+len(w.queues) == 0 {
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
				w.notify(watchedKey{ch.Name, document}, ch)
			} else if ch.Type == changelog.Drop {
				w.notifyAll(func(collection string) bool { return collection == ch.Name })
			}
		}
	}
}

func (w *keyWaiting) notify(key watchedKey, ch *changelog.Change) {
	written := ch.Type == changelog.Write
	for watch, absent := range w.watches[key] {
		if written || !absent { // deleting the remains of an expired key changes nothing
			watch.notice()
		}
	}
	if !written {
		return
	}
	for _, typ := range [...]rediskey.Type{rediskey.List, rediskey.SortedSet} {
		if q := w.queues[awaitedKey{key, typ}]; q != nil {
			// The key's own document counts too, because a merged expiry can bring its members back.
			if id, _ := rediskey.ParseID(ch.Key); id.Type == typ || id.Type == rediskey.String {
				w.signal(q)
			}
		}
	}
}

func (w *keyWaiting) notifyAll(concerns func(collection string) bool) {
	for key, watches := range w.watches {
		if concerns(key.collection) {
			for watch := range watches {
				watch.notice()
			}
		}
	}
	for key, q := range w.queues {
		if concerns(key.collection) {
			w.signal(q)
		}
	}
}

// KeyWatch notices the changes of keys at this location, as WATCH does. It holds no snapshot. One caller at a time may use it.
type KeyWatch struct {
	keys      *Keys
	names     map[watchedKey]string
	expiresMs int64 // the first expiry of a key that existed; 0 for none
	changed   atomic.Bool
	changes   chan struct{} // capacity 1
}

func (w *KeyWatch) notice() {
	w.changed.Store(true)
	select {
	case w.changes <- struct{}{}:
	default:
	}
}

// Changes signals after each change of a key. Signals that nobody has received yet become one.
func (w *KeyWatch) Changes() <-chan struct{} { return w.changes }

// NewWatch returns a watch without keys. The caller must close it.
func (k *Keys) NewWatch() *KeyWatch {
	return &KeyWatch{keys: k, names: map[watchedKey]string{}, changes: make(chan struct{}, 1)}
}

// Add watches more keys. The collection need not exist.
func (w *KeyWatch) Add(ctx context.Context, collection string, keys []string) error {
	waiting, added := w.keys.observed(), map[watchedKey]string{}
	waiting.mu.Lock()
	for _, name := range keys {
		key := watchedKey{collection, keyHome(rediskey.DigestOf(name))}
		if waiting.watches[key] == nil {
			waiting.watches[key] = map[*KeyWatch]bool{}
		}
		if _, watched := w.names[key]; !watched {
			waiting.watches[key][w], w.names[key], added[key] = false, name, name
		}
	}
	waiting.mu.Unlock()
	err := w.keys.Read(ctx, collection, func(t *KeyTx) error {
		for key, name := range added {
			if at := t.ExpiresAt(name); at != 0 {
				w.expiresMs = min(at, cmp.Or(w.expiresMs, at))
			} else if t.Type(name) == rediskey.None {
				waiting.mu.Lock()
				waiting.watches[key][w] = true
				waiting.mu.Unlock()
			}
		}
		return nil
	})
	if CodeOf(err) == CollectionNotFound {
		return nil
	}
	return err
}

// Has reports whether a key is watched.
func (w *KeyWatch) Has(collection, key string) bool {
	_, watched := w.names[watchedKey{collection, keyHome(rediskey.DigestOf(key))}]
	return watched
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
		k := t.findKey(name)
		if key.collection != t.coll.Name {
			continue
		}
		if k != nil && len(k.changed) > 0 || (t.flushed || k != nil && k.cleared) && !w.wasAbsent(key) {
			return true
		}
	}
	return false
}

func (w *KeyWatch) wasAbsent(key watchedKey) bool {
	waiting := w.keys.observed()
	waiting.mu.Lock()
	defer waiting.mu.Unlock()
	return waiting.watches[key][w]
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
