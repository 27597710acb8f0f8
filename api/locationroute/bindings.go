package locationroute

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

const (
	keyTTL        = 10 * time.Minute // as long as a peer remembers an idempotency key
	leaseTTL      = time.Hour        // the default limit for cursors and transactions
	sweepInterval = time.Minute
	maxBindings   = 2 << 20
)

var errTableFull = errors.New("too many idempotency keys were forwarded in the last ten minutes")

// table binds cursors, transactions and idempotency keys to the peer that knows them. Several fabrics can share one, and with it its
// limit. It is safe for concurrent use.
type table struct {
	clock   env.Clock
	limit   int
	journal Journal // of the keys of regions, or nil

	mu      sync.Mutex
	entries map[bindingID]binding
	serial  uint32 // counts the requests that have ended; it may wrap
	sweptAt time.Duration
}

func newTable(clock env.Clock) *table {
	return &table{clock: clock, limit: maxBindings, entries: map[bindingID]binding{}}
}

type bindingID struct {
	fabric *bindings
	hash   uint64
}

type binding struct {
	peer       unique.Handle[mesh.Peer]
	expires    time.Duration // monotonic; zero until a request may have run
	savedUntil time.Duration // monotonic; when its record in the Journal expires
	inFlight   int32
	serial     uint32 // table.serial when its last request ended
	outcome    outcome
}

func (b binding) isLive(now time.Duration) bool { return b.inFlight > 0 || now < b.expires }

// isPending reports whether only the peer can continue the binding: it is a lease, or a key whose request is in doubt.
func (b binding) isPending() bool { return b.inFlight > 0 || b.outcome < replied }

// outcome is how a request with an idempotency key has ended.
type outcome uint8

const (
	notRun outcome = iota
	mayHaveRun
	// replied says that the request has got a reply.
	replied
	// answered also says that any other peer waits for the request's writes before it serves, so a full table may drop the binding.
	answered

	// rejected is a flag on replied or answered. The reply is an error, which says nothing about an earlier request that is in doubt.
	rejected outcome = 1 << 7
)

// withStatus corrects replied or answered by the status of the reply.
func (o outcome) withStatus(status int) outcome {
	switch {
	case status == StatusInDoubt:
		return mayHaveRun
	case status >= minErrorStatus:
		return o | rejected
	}
	return o
}

// bindings is the part of a table that belongs to one fabric or region.
type bindings struct {
	table *table
	count atomic.Int64

	// table.mu guards these.
	pending     int          // how many bindings are pending
	replyVector clock.Vector // the version vector of all replies to requests with keys
	unversioned bool         // such a reply has lacked its vector, as those of earlier versions do
}

func leaseHash(id string) uint64 { return xxhash.Sum64String("lease " + id) }
func keyHash(key string) uint64  { return xxhash.Sum64String("key " + key) }

func (s *bindings) isEmpty() bool { return s.count.Load() == 0 }

// recordReply notes the version vector of the reply to a request with a key. It precedes release.
func (s *bindings) recordReply(seen clock.Vector) {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	s.replyVector, s.unversioned = s.replyVector.Max(seen), s.unversioned || len(seen) == 0
}

// coveringVector returns what a copy must have applied to answer in place of all bound peers. ok is false if no vector is enough.
func (s *bindings) coveringVector() (v clock.Vector, ok bool) {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	return s.replyVector, s.pending == 0 && !s.unversioned
}

// find returns the peer of a lease or key.
func (s *bindings) find(hash uint64) (peer mesh.Peer, bound bool) {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.entries[bindingID{s, hash}]
	if !b.isLive(t.clock.Monotonic()) {
		return mesh.Peer{}, false
	}
	return b.peer.Value(), true
}

// ofKey returns the binding of an idempotency key, or the zero binding.
func (s *bindings) ofKey(key string) binding {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	return s.table.entries[bindingID{s, keyHash(key)}]
}

// markSaved records until when the Journal binds a key to peer.
func (s *bindings) markSaved(key string, peer mesh.Peer, until time.Duration) {
	t, id := s.table, bindingID{s, keyHash(key)}
	t.mu.Lock()
	defer t.mu.Unlock()
	if b, found := t.entries[id]; found && b.peer.Value() == peer {
		b.savedUntil = until
		t.entries[id] = b
	}
}

// bindLease binds a cursor or transaction, or extends its binding.
func (s *bindings) bindLease(id string, peer mesh.Peer) {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	t.put(bindingID{s, leaseHash(id)}, binding{peer: unique.Make(peer), expires: t.clock.Monotonic() + leaseTTL})
}

// restore binds an idempotency key whose request may have run, unless it is bound.
func (s *bindings) restore(key string, peer mesh.Peer, ttl time.Duration) {
	until := s.table.clock.Monotonic() + ttl
	s.putIfUnbound(keyHash(key), binding{peer: unique.Make(peer), expires: until, savedUntil: until, outcome: mayHaveRun})
}

func (s *bindings) putIfUnbound(hash uint64, b binding) {
	t, id := s.table, bindingID{s, hash}
	t.mu.Lock()
	defer t.mu.Unlock()
	if b.serial = t.serial; !t.entries[id].isLive(t.clock.Monotonic()) {
		t.put(id, b)
	}
}

// acquire returns the peer of an idempotency key, and binds a new key to wanted. That precedes the request, so that a concurrent repeat
// goes to the same peer. The caller must call release.
func (s *bindings) acquire(key string, wanted mesh.Peer) (mesh.Peer, error) {
	t, id := s.table, bindingID{s, keyHash(key)}
	t.sweep()
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.entries[id]
	if !b.isLive(t.clock.Monotonic()) {
		if len(t.entries) >= t.limit {
			return wanted, errTableFull
		}
		b = binding{peer: unique.Make(wanted)}
	}
	b.inFlight++
	t.put(id, b)
	return b.peer.Value(), nil
}

// release ends a request to peer. It reports whether the key stays bound, because some request with it may have run.
func (s *bindings) release(key string, peer mesh.Peer, how outcome) (bound bool) {
	return s.releaseThen(key, peer, how, func() {})
}

// releaseThen is release. If the key becomes free, it calls freed under the lock, before another request can bind the key.
func (s *bindings) releaseThen(key string, peer mesh.Peer, how outcome, freed func()) (bound bool) {
	t, id := s.table, bindingID{s, keyHash(key)}
	t.mu.Lock()
	defer t.mu.Unlock()
	b, found := t.entries[id]
	if !found || b.peer.Value() != peer { // the peer has left in the meantime
		return found
	}
	now := t.clock.Monotonic()
	b.inFlight--
	if how&rejected != 0 && b.outcome == mayHaveRun {
		how = mayHaveRun
	}
	if how != notRun { // the peer's memory of the key starts at the commit
		t.serial++
		b.expires, b.serial, b.outcome = now+keyTTL, t.serial, how&^rejected
	}
	if !b.isLive(now) {
		t.remove(id)
		freed()
		return false
	}
	t.put(id, b)
	return true
}

// handOver moves a key from a peer that has left to a successor that has its records. The zero Peer stands for this location.
func (s *bindings) handOver(key string, from, successor mesh.Peer) {
	t, id := s.table, bindingID{s, keyHash(key)}
	t.mu.Lock()
	defer t.mu.Unlock()
	if b, found := t.entries[id]; !found || b.peer.Value() != from {
		return
	}
	if successor == (mesh.Peer{}) {
		t.remove(id)
		return
	}
	t.put(id, binding{peer: unique.Make(successor), expires: t.clock.Monotonic() + keyTTL})
}

// sweep frees the expired bindings from time to time. If the table is full, it also drops the answered keys in its older half.
func (t *table) sweep() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, interval := t.clock.Monotonic(), sweepInterval
	full := len(t.entries) >= t.limit-t.limit/8 // the rest is for the keys that arrive until a sweep is due
	if full {
		interval = time.Second
	}
	if now-t.sweptAt < interval {
		return
	}
	t.sweptAt = now
	for id, b := range t.entries {
		dispensable := b.outcome == answered && b.inFlight == 0 && t.serial-b.serial >= uint32(t.limit/2)
		if !b.isLive(now) || full && dispensable {
			t.remove(id)
		}
	}
	if len(t.entries) == 0 {
		t.entries = map[bindingID]binding{} // frees the buckets
	}
}

// put adds or replaces a binding. The caller holds the lock.
func (t *table) put(id bindingID, b binding) {
	if old, found := t.entries[id]; !found {
		id.fabric.count.Add(1)
	} else if old.isPending() {
		id.fabric.pending--
	}
	if t.entries[id] = b; b.isPending() {
		id.fabric.pending++
	}
}

// remove deletes a binding that exists. The caller holds the lock.
func (t *table) remove(id bindingID) {
	if t.entries[id].isPending() {
		id.fabric.pending--
	}
	delete(t.entries, id)
	id.fabric.count.Add(-1)
}
