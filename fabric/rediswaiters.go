package fabric

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// Redis serves its blocked clients right after the command that fills a key: key by key in the order of the writes, and the clients of
// a key in the order of their arrival. Here each waiter pops in a transaction of its own, so that a client that has gone pops nothing.
// Two rules give the same order. The waiters of a written key take turns, and other commands on the key wait until they are served.
// A command that shares a transaction with the push finds that out through OwesWaiters.

// maxTurnTime is how long one waiter can hold up other commands, because its connection may have failed.
const maxTurnTime = time.Second

// awaitedKey is a key with the type of its waiters, who ignore other types.
type awaitedKey struct {
	watchedKey
	typ rediskey.Type
}

// waitQueue has the waiters of a key. It is guarded by keyWaiting.mu.
type waitQueue struct {
	key      awaitedKey
	name     string
	waiters  []*KeyWaiter  // by arrival
	writes   uint64        // tells a try whether the key was written meanwhile
	readyAt  uint64        // orders the keys that may have elements; 0 if this one has none
	served   chan struct{} // nil unless a blocked waiter has its turn
	turn     *KeyWaiter
	turnAt   time.Duration           // monotonic
	deferred map[*waitQueue]struct{} // queues whose first waiter must be served here first
}

// first returns the first blocked waiter. The others do not count, or the workers of a full list would each pop in a commit of their own.
func (q *waitQueue) first() *KeyWaiter {
	for _, w := range q.waiters {
		if w.blocked {
			return w
		}
	}
	return nil
}

// signal notes that a key may have elements.
func (w *keyWaiting) signal(q *waitQueue) {
	if q.writes++; q.readyAt == 0 {
		w.signals++
		q.readyAt = w.signals
	}
	w.advance(q)
}

// advance gives the turn to the first waiter of a ready key, or else releases the commands that wait for the queue.
func (w *keyWaiting) advance(q *waitQueue) {
	first := q.first()
	if q.readyAt == 0 || first == nil {
		if q.served != nil {
			close(q.served)
			w.serving.Add(-1)
		}
		deferred := q.deferred
		q.served, q.turn, q.deferred = nil, nil, nil
		for later := range deferred {
			w.advance(later)
		}
		return
	}
	if q.served == nil {
		q.served = make(chan struct{})
		w.serving.Add(1)
	}
	if q.turn != first {
		q.turn, q.turnAt = first, w.clock.Monotonic()
	}
	earliest := first.earliestReady()
	if earliest == q {
		select {
		case first.ready <- struct{}{}:
		default:
		}
		return
	}
	if earliest.deferred == nil {
		earliest.deferred = map[*waitQueue]struct{}{}
	}
	earliest.deferred[q] = struct{}{}
}

// IsServing reports whether some waiter has its turn. It is much cheaper than Serving.
func (k *Keys) IsServing() bool { return k.waiting.serving.Load() > 0 }

// HasWaiters reports whether some key has a waiter. It is much cheaper than OwesWaiters.
func (k *Keys) HasWaiters() bool { return k.waiting.awaited.Load() > 0 }

// OwesWaiters reports whether a key has blocked waiters, and whether a transaction sees elements in it that they have yet to take.
// A waiter that has overrun its turn does not count.
func (k *Keys) OwesWaiters(t *KeyTx, name string) (awaited, owes bool) {
	w, key := k.observed(), watchedKey{t.coll.Name, keyHome(rediskey.DigestOf(name))}
	var wanted [rediskey.LastType + 1]bool
	w.mu.Lock()
	for _, typ := range [...]rediskey.Type{rediskey.List, rediskey.SortedSet} {
		if q := w.queues[awaitedKey{key, typ}]; q != nil && q.first() != nil && (q.served == nil || w.clock.Monotonic() < q.turnAt+maxTurnTime) {
			wanted[typ], awaited = true, true
		}
	}
	w.mu.Unlock()
	return awaited, awaited && wanted[t.Type(name)]
}

// AwaitServed waits until the waiters of a key have taken what a transaction has seen in it.
func (k *Keys) AwaitServed(ctx context.Context, collection, key string) {
	k.fabric.pipeline.betweenGroups(func(*Core) {}) // a group that the transaction has seen may still be notifying
	if await := k.Serving(collection, []string{key}); await != nil {
		await(ctx)
	}
}

// Serving returns a function that waits until the waiters of some keys have taken what earlier writes gave them, or nil if they have.
func (k *Keys) Serving(collection string, keys []string) (await func(context.Context)) {
	w, documents := k.observed(), make([]string, len(keys))
	for i, name := range keys {
		documents[i] = keyHome(rediskey.DigestOf(name))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	var pending map[*waitQueue]chan struct{}
	for _, document := range documents {
		for _, typ := range [...]rediskey.Type{rediskey.List, rediskey.SortedSet} {
			if q := w.queues[awaitedKey{watchedKey{collection, document}, typ}]; q != nil && q.served != nil {
				if pending == nil {
					pending = map[*waitQueue]chan struct{}{}
				}
				pending[q] = q.served
			}
		}
	}
	if pending == nil {
		return nil
	}
	return func(ctx context.Context) {
		for q, served := range pending {
			w.awaitServed(ctx, q, served)
		}
	}
}

func (w *keyWaiting) awaitServed(ctx context.Context, q *waitQueue, served chan struct{}) {
	for ctx.Err() == nil {
		w.mu.Lock()
		left, current := q.turnAt+maxTurnTime-w.clock.Monotonic(), q.served == served
		w.mu.Unlock()
		if !current || left <= 0 {
			return
		}
		timer := w.clock.Timer(left)
		select {
		case <-served:
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// KeyWaiter is a blocking pop. Each of its tries begins with Begin, and ends with Block or Close.
type KeyWaiter struct {
	keys    *Keys
	typ     rediskey.Type
	arrival int64
	ready   chan struct{}
	queues  map[string]*waitQueue // by the name of the key

	// Guarded by keyWaiting.mu.
	blocked    bool
	earliest   *waitQueue            // the last result of earliestReady
	earliestAt uint64                // its readyAt then
	trying     map[*waitQueue]uint64 // the keys of the current try, with their writes at its beginning
}

// NewWaiter queues a waiter for keys of a type behind those with an earlier arrival. The caller must close it.
func (k *Keys) NewWaiter(collection string, keys []string, typ rediskey.Type, arrival int64) *KeyWaiter {
	w := &KeyWaiter{keys: k, typ: typ, arrival: arrival, ready: make(chan struct{}, 1), queues: map[string]*waitQueue{}, trying: map[*waitQueue]uint64{}}
	awaited := make(map[string]awaitedKey, len(keys))
	for _, name := range keys {
		awaited[name] = awaitedKey{watchedKey{collection, keyHome(rediskey.DigestOf(name))}, typ}
	}
	waiting := k.observed()
	waiting.mu.Lock()
	defer waiting.mu.Unlock()
	for name, key := range awaited {
		q := waiting.queues[key]
		if q == nil {
			q = &waitQueue{key: key, name: name}
			waiting.queues[key] = q
			waiting.awaited.Add(1)
		}
		at := len(q.waiters)
		for at > 0 && q.waiters[at-1].arrival > arrival {
			at--
		}
		q.waiters, w.queues[name] = slices.Insert(q.waiters, at, w), q
	}
	return w
}

// earliestReady returns the waiter's key that has been ready for longest, or nil.
func (w *KeyWaiter) earliestReady() *waitQueue {
	if w.earliest != nil && w.earliest.readyAt == w.earliestAt { // keys that have become ready since come after it
		return w.earliest
	}
	w.earliest = nil
	for _, q := range w.queues {
		if q.readyAt != 0 && (w.earliest == nil || q.readyAt < w.earliestAt) {
			w.earliest, w.earliestAt = q, q.readyAt
		}
	}
	return w.earliest
}

// Ready signals that it is the waiter's turn.
func (w *KeyWaiter) Ready() <-chan struct{} { return w.ready }

// Begin begins a try. That is for the key whose turn the waiter has. If there is none, or with allKeys, it is for all its keys.
func (w *KeyWaiter) Begin(allKeys bool) (hasTurn bool) {
	waiting := w.keys.observed()
	waiting.mu.Lock()
	defer waiting.mu.Unlock()
	select {
	case <-w.ready:
	default:
	}
	clear(w.trying)
	if q := w.earliestReady(); !allKeys && q != nil && q.turn == w {
		w.trying[q] = q.writes
		return true
	}
	for _, q := range w.queues {
		w.trying[q] = q.writes
	}
	return false
}

// Type returns the type that a key has for the current try. A key that the try must leave alone is absent. So is one of another type,
// unless strict is set.
func (w *KeyWaiter) Type(t *KeyTx, key string, strict bool) rediskey.Type {
	q, waiting := w.queues[key], w.keys.observed()
	if q == nil {
		return t.Type(key)
	}
	waiting.mu.Lock()
	_, tried := w.trying[q]
	waiting.mu.Unlock()
	if !tried {
		return rediskey.None
	}
	switch typ := t.Type(key); {
	case typ != w.typ && strict:
		return typ
	case typ != w.typ:
		return rediskey.None
	}
	waiting.mu.Lock()
	defer waiting.mu.Unlock()
	if first := q.first(); first != nil && first != w {
		waiting.signal(q)
		return rediskey.None
	}
	return w.typ
}

// Block ends a try that has popped nothing. If exhausted is set, the waiter has no use for the keys of the try until their next write.
func (w *KeyWaiter) Block(exhausted bool) {
	waiting := w.keys.observed()
	waiting.mu.Lock()
	defer waiting.mu.Unlock()
	w.blocked = true
	for q, writes := range w.trying {
		if exhausted && q.writes == writes && q.first() == w {
			q.readyAt = 0
		}
	}
	for _, q := range w.queues {
		waiting.advance(q)
	}
}

// Close leaves the queues. The next waiter gets a turn only if its key has elements, or one pop would make all waiters try.
func (w *KeyWaiter) Close() {
	waiting, inherited := w.keys.observed(), map[*waitQueue]uint64{}
	waiting.mu.Lock()
	for _, q := range w.queues {
		i := slices.Index(q.waiters, w)
		if i < 0 {
			continue
		}
		wasFirst := q.first() == w
		if q.waiters = slices.Delete(q.waiters, i, i+1); len(q.waiters) == 0 {
			delete(waiting.queues, q.key)
			waiting.awaited.Add(-1)
		}
		if wasFirst && q.first() != nil {
			inherited[q] = q.writes
		} else if wasFirst {
			waiting.advance(q)
		}
	}
	waiting.mu.Unlock()
	if len(inherited) == 0 {
		return
	}
	filled := w.filled(inherited)
	waiting.mu.Lock()
	defer waiting.mu.Unlock()
	for q, writes := range inherited {
		if filled[q] {
			waiting.signal(q)
			continue
		}
		if q.writes == writes {
			q.readyAt = 0
		}
		waiting.advance(q)
	}
}

// filled says which keys have elements. After an error a key counts as filled, so that the try of its next waiter reports that.
func (w *KeyWaiter) filled(queues map[*waitQueue]uint64) map[*waitQueue]bool {
	v, filled := w.keys.fabric.View(), make(map[*waitQueue]bool, len(queues))
	defer func() { _ = v.Close() }()
	for q := range queues {
		filled[q] = true
		_ = v.ReadKeys(q.key.collection, func(t *KeyTx) error {
			filled[q] = t.Type(q.name) == w.typ || t.err != nil
			return nil
		})
	}
	return filled
}

// LacksHome reports whether the transaction cannot commit, because another location is the home of a key that it has used.
func (t *KeyTx) LacksHome() bool { return t.prepared != nil && t.prepared.Lacks() }
