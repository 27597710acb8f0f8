package forwarding

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

const (
	// grace is how long after the start of a copy requests wait for it. A small fabric arrives in that time, and nothing is forwarded.
	grace = 2 * time.Second
	// switchLag is how far the local copy may be behind the forwarded replies at the switch. Under steady writes it never has them all.
	switchLag = time.Second

	keyLife   = 10 * time.Minute // as long as a holder remembers an idempotency key
	leaseLife = time.Hour        // the default limit for cursors and transactions
	maxPins   = 1 << 20
)

// Config is what the node gives.
type Config struct {
	ID             string // of the fabric
	Fabric, System *fabric.Fabric
	Clock          env.Clock
	// Holders lists the fabric's other locations that are up, the nearest first.
	Holders func() []mesh.Peer
	// Call makes a call of Method. An error that wraps mesh.ErrUnsent says that the holder has not received it.
	Call func(ctx context.Context, to mesh.Peer, body []byte) ([]byte, error)
	// Go runs work in the background.
	Go func(work func(context.Context))
}

// Forwarder decides, for one fabric that is being copied to this location, where requests run. It is safe for concurrent use.
type Forwarder struct {
	cfg  Config
	idle atomic.Bool // the local copy serves everything, and there is nothing to wait for

	mu        sync.Mutex
	began     time.Duration // monotonic, as all times here
	installed chan struct{} // closed when the snapshot is in place
	local     bool          // the switch has happened
	answered  clock.Vector  // covers all forwarded replies; nil once the local copy does
	mark      clock.Vector  // answered as it was at markedAt
	markedAt  time.Duration
	pins      map[uint64]pin // by the hash of a lease or an idempotency key
	sweptAt   time.Duration
	holders   []mesh.Peer // a cache of Config.Holders, without those that have failed since
	listedAt  time.Duration
	current   mesh.Peer // the holder that answered last; zero when it has failed since
	probing   bool
}

// pin binds requests to the holder that has their state.
type pin struct {
	holder   mesh.Peer
	until    time.Duration
	repeated bool // a second request has come with the key
}

// Affinity names the state at a holder that a request may depend on. Empty fields name none.
type Affinity struct {
	Lease string // a cursor or transaction
	Key   string // an idempotency key, with its owner
}

func leaseHash(id string) uint64 { return xxhash.Sum64String("lease " + id) }
func keyHash(key string) uint64  { return xxhash.Sum64String("key " + key) }

// New makes the forwarder of a copy that begins now.
func New(cfg Config) *Forwarder {
	f := &Forwarder{cfg: cfg, installed: make(chan struct{}), pins: map[uint64]pin{}}
	f.Restart()
	return f
}

// Restart tells that a new copy of the fabric begins now. What holders have answered so far still binds later requests.
func (f *Forwarder) Restart() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isInstalled() {
		f.installed = make(chan struct{})
	}
	now := f.cfg.Clock.Monotonic()
	f.began, f.local, f.mark, f.markedAt, f.listedAt = now, false, nil, now-switchLag, now-listLife
	f.idle.Store(false)
}

// Installed tells that the snapshot is in place, and the fabric takes writes.
func (f *Forwarder) Installed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isInstalled() {
		close(f.installed)
	}
}

// Idle says that every request runs here without waiting. It is cheap, and true for a nil f.
func (f *Forwarder) Idle() bool { return f == nil || f.idle.Load() }

// Local says that the local copy serves new requests. It is true for a nil f.
func (f *Forwarder) Local() bool {
	if f.Idle() {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.trySwitch()
}

// Remote says whether a request has to run at a holder. Early in the copy it waits for the copy, until ctx ends at most.
func (f *Forwarder) Remote(ctx context.Context, a Affinity) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if left, installed := f.began+grace-f.cfg.Clock.Monotonic(), f.installed; left > 0 && !f.isInstalled() {
		f.mu.Unlock()
		timer := f.cfg.Clock.Timer(left)
		select {
		case <-installed:
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
		f.mu.Lock()
	}
	local := f.trySwitch()
	_, pinned := f.pinned(a)
	return !local || pinned
}

// AwaitAnswered waits until the local copy has all that forwarded replies have shown. A request does so before it runs here.
func (f *Forwarder) AwaitAnswered(ctx context.Context) error {
	f.mu.Lock()
	answered := f.answered
	f.mu.Unlock()
	return f.cfg.Fabric.Await(ctx, answered)
}

// trySwitch switches to the local copy when that has caught up, and tells whether it serves. It needs the lock.
func (f *Forwarder) trySwitch() bool {
	now := f.cfg.Clock.Monotonic()
	if now-f.sweptAt > time.Minute {
		f.sweptAt = now
		maps.DeleteFunc(f.pins, func(_ uint64, p pin) bool { return p.until < now })
	}
	switch {
	case !f.isInstalled():
	case len(f.answered) == 0 || f.covers(f.answered):
		f.local, f.answered = true, nil
		if len(f.pins) == 0 {
			f.pins = map[uint64]pin{} // frees the buckets
			f.idle.Store(true)
		}
	case f.local || !f.covers(f.mark):
	case now-f.markedAt < switchLag:
		f.local = true
	default:
		f.mark, f.markedAt = f.answered, now
	}
	return f.local
}

// isInstalled says that the snapshot is in place. It needs the lock.
func (f *Forwarder) isInstalled() bool {
	select {
	case <-f.installed:
		return true
	default:
		return false
	}
}

// covers is Await without the wait. Unlike a comparison of vectors it passes over entries that were lost with an evicted location.
func (f *Forwarder) covers(v clock.Vector) bool {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	return f.cfg.Fabric.Await(ended, v) == nil
}

// pinned finds the holder that a request is bound to. It needs the lock.
func (f *Forwarder) pinned(a Affinity) (mesh.Peer, bool) {
	if p, ok := f.pins[leaseHash(a.Lease)]; ok && a.Lease != "" {
		return p.holder, true
	}
	p, ok := f.pins[keyHash(a.Key)]
	return p.holder, ok && a.Key != ""
}

// pin binds a hash to a holder. It needs the lock.
func (f *Forwarder) pin(hash uint64, holder mesh.Peer, life time.Duration) {
	f.pins[hash] = pin{holder: holder, until: f.cfg.Clock.Monotonic() + life}
	f.idle.Store(false)
}

var errPinsFull = errors.New("too many idempotency keys were forwarded in the last ten minutes")

// claim binds the idempotency key of a request to a holder before it is sent, so that a concurrent repeat goes the same way. It gives the
// holder that the request is bound to, and whether that was so before. After the switch an unbound request gets ErrLocal, because its
// repeat may already have run here.
func (f *Forwarder) claim(a Affinity, wanted mesh.Peer) (holder mesh.Peer, before bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p, ok := f.pins[keyHash(a.Key)]; ok {
		p.repeated = true
		f.pins[keyHash(a.Key)] = p
	}
	if holder, ok := f.pinned(a); ok {
		return holder, true, nil
	}
	if f.local {
		return wanted, false, ErrLocal
	}
	if a.Key != "" && len(f.pins) >= maxPins {
		return wanted, false, errPinsFull
	}
	if a.Key != "" {
		f.pin(keyHash(a.Key), wanted, keyLife)
	}
	return wanted, false, nil
}

// release drops the claim on a request that the holder did not run. It returns false if the holder may have run a retry of it.
func (f *Forwarder) release(a Affinity) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pins[keyHash(a.Key)].repeated {
		return false
	}
	delete(f.pins, keyHash(a.Key))
	return true
}

// keepKey renews the claim of a request that a holder may have run: the holder remembers the key from the commit on.
func (f *Forwarder) keepKey(a Affinity, holder mesh.Peer) {
	if a.Key == "" {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if p, ok := f.pins[keyHash(a.Key)]; ok {
		p.until = f.cfg.Clock.Monotonic() + keyLife
		f.pins[keyHash(a.Key)] = p
	} else if a.Lease == "" { // the claim has expired while the request ran
		f.pin(keyHash(a.Key), holder, keyLife)
	}
}

// record notes what a reply has shown and opened, before the client gets it.
func (f *Forwarder) record(holder mesh.Peer, a Affinity, reply *Reply) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.answered = f.answered.Max(reply.Seen)
	f.idle.Store(false)
	if reply.Lease != "" {
		f.pin(leaseHash(reply.Lease), holder, leaseLife)
	}
	if _, used := f.pins[leaseHash(a.Lease)]; used {
		f.pin(leaseHash(a.Lease), holder, leaseLife)
	}
}
