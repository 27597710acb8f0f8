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
	// copyGracePeriod is how long requests wait for a copy after it starts. A small fabric
	// arrives in that time, so nothing is forwarded.
	copyGracePeriod = 2 * time.Second
	// maxSwitchLag is how far the local copy may lag behind the forwarded replies
	// when it takes over. Under steady writes it never catches up completely.
	maxSwitchLag = time.Second

	keyTTL   = 10 * time.Minute // as long as a holder remembers an idempotency key
	leaseTTL = time.Hour        // the default limit for cursors and transactions
	maxPins  = 1 << 20
)

// Config holds the dependencies of a Forwarder.
type Config struct {
	ID             string // the fabric's id
	Fabric, System *fabric.Fabric
	Clock          env.Clock
	// Holders lists the other locations that have the fabric and are up, nearest
	// first.
	Holders func() []mesh.Peer
	// Call invokes Method at a holder. An error that wraps mesh.ErrUnsent means
	// that the holder did not receive the call.
	Call func(ctx context.Context, to mesh.Peer, body []byte) ([]byte, error)
	// Go runs work in the background.
	Go func(work func(context.Context))
}

// Forwarder decides where requests run while a fabric is being copied to this location: at a holder (another location with a
// complete copy), or here once the local copy has caught up. It is safe for concurrent use.
type Forwarder struct {
	cfg  Config
	idle atomic.Bool // the local copy serves everything, and there is nothing to wait for

	mu            sync.Mutex
	copyStartedAt time.Duration // monotonic, like all times here
	installed     chan struct{} // closed when the initial copy of the fabric is installed here
	switched      bool          // requests have switched to the local copy
	replyVector   clock.Vector  // the version vector of all forwarded replies; nil once the local copy covers it
	catchUpTarget clock.Vector  // replyVector as of targetSetAt; the local copy takes over if it gets there within maxSwitchLag
	targetSetAt   time.Duration
	pins          map[uint64]pin // by the hash of a cursor id, transaction id or idempotency key
	sweptAt       time.Duration
	holders       []mesh.Peer // a cache of Config.Holders, without those that have failed since
	listedAt      time.Duration
	lastHolder    mesh.Peer // the holder that answered last; zero when it has failed since
	probing       bool
}

// pin binds requests to the holder that has their state.
type pin struct {
	holder   mesh.Peer
	expires  time.Duration
	repeated bool // a second request has come with the key
}

// Affinity names the state at a holder that a request may depend on. Empty fields name none.
type Affinity struct {
	Lease string // a cursor or transaction
	Key   string // an idempotency key, qualified by its caller
}

func leaseHash(id string) uint64 { return xxhash.Sum64String("lease " + id) }
func keyHash(key string) uint64  { return xxhash.Sum64String("key " + key) }

// New makes the forwarder of a copy that begins now.
func New(cfg Config) *Forwarder {
	f := &Forwarder{cfg: cfg, installed: make(chan struct{}), pins: map[uint64]pin{}}
	f.Restart()
	return f
}

// Restart records that a new copy of the fabric begins. Later requests must
// still see what holders have returned so far.
func (f *Forwarder) Restart() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isInstalled() {
		f.installed = make(chan struct{})
	}
	now := f.cfg.Clock.Monotonic()
	f.copyStartedAt, f.switched, f.catchUpTarget, f.targetSetAt, f.listedAt = now, false, nil, now-maxSwitchLag, now-holderListTTL
	f.idle.Store(false)
}

// Installed records that the initial copy (a state transfer) is installed, and that the fabric accepts writes here.
func (f *Forwarder) Installed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isInstalled() {
		close(f.installed)
	}
}

// Idle reports whether every request runs here without waiting. It is cheap, and true for a nil f.
func (f *Forwarder) Idle() bool { return f == nil || f.idle.Load() }

// Local reports whether the local copy serves new requests. It is true for a nil f.
func (f *Forwarder) Local() bool {
	if f.Idle() {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.trySwitch()
}

// MustForward reports whether a request must run at a holder. Early in the copy it first waits for the copy, at most until ctx ends.
func (f *Forwarder) MustForward(ctx context.Context, a Affinity) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if remaining, installed := f.copyStartedAt+copyGracePeriod-f.cfg.Clock.Monotonic(), f.installed; remaining > 0 && !f.isInstalled() {
		f.mu.Unlock()
		timer := f.cfg.Clock.Timer(remaining)
		select {
		case <-installed:
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
		f.mu.Lock()
	}
	local := f.trySwitch()
	_, pinned := f.pinnedHolder(a)
	return !local || pinned
}

// AwaitForwardedReplies waits until the local copy has everything that forwarded replies have shown. A request calls it before it runs here.
func (f *Forwarder) AwaitForwardedReplies(ctx context.Context) error {
	f.mu.Lock()
	replyVector := f.replyVector
	f.mu.Unlock()
	return f.cfg.Fabric.Await(ctx, replyVector)
}

// trySwitch switches to the local copy if that has caught up, and reports whether it serves. The caller holds the lock.
func (f *Forwarder) trySwitch() bool {
	now := f.cfg.Clock.Monotonic()
	if now-f.sweptAt > time.Minute {
		f.sweptAt = now
		maps.DeleteFunc(f.pins, func(_ uint64, p pin) bool { return p.expires < now })
	}
	switch {
	case !f.isInstalled():
	case len(f.replyVector) == 0 || f.hasApplied(f.replyVector):
		f.switched, f.replyVector = true, nil
		if len(f.pins) == 0 {
			f.pins = map[uint64]pin{} // frees the buckets
			f.idle.Store(true)
		}
	case f.switched || !f.hasApplied(f.catchUpTarget):
	case now-f.targetSetAt < maxSwitchLag:
		f.switched = true
	default:
		f.catchUpTarget, f.targetSetAt = f.replyVector, now
	}
	return f.switched
}

// isInstalled reports whether the initial copy is installed. The caller holds the lock.
func (f *Forwarder) isInstalled() bool {
	select {
	case <-f.installed:
		return true
	default:
		return false
	}
}

// hasApplied reports whether the local copy has applied v. Unlike a comparison of vectors, it ignores entries that were lost with an evicted location.
func (f *Forwarder) hasApplied(v clock.Vector) bool {
	cancelled, cancel := context.WithCancel(context.Background())
	cancel() // so that Await checks without waiting
	return f.cfg.Fabric.Await(cancelled, v) == nil
}

// pinnedHolder finds the holder that a request is bound to. The caller holds the lock.
func (f *Forwarder) pinnedHolder(a Affinity) (mesh.Peer, bool) {
	if p, ok := f.pins[leaseHash(a.Lease)]; ok && a.Lease != "" {
		return p.holder, true
	}
	p, ok := f.pins[keyHash(a.Key)]
	return p.holder, ok && a.Key != ""
}

// pin binds a hash to a holder. The caller holds the lock.
func (f *Forwarder) pin(hash uint64, holder mesh.Peer, life time.Duration) {
	f.pins[hash] = pin{holder: holder, expires: f.cfg.Clock.Monotonic() + life}
	f.idle.Store(false)
}

var errPinsFull = errors.New("too many idempotency keys were forwarded in the last ten minutes")

// bindKey binds the idempotency key of a request to a holder before it is sent, so that a concurrent retry goes to the same one. It returns the
// holder and whether the key was bound before. After the switch an unbound request gets ErrLocal, because its retry may already have run here.
func (f *Forwarder) bindKey(a Affinity, wanted mesh.Peer) (holder mesh.Peer, wasBound bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p, ok := f.pins[keyHash(a.Key)]; ok {
		p.repeated = true
		f.pins[keyHash(a.Key)] = p
	}
	if holder, ok := f.pinnedHolder(a); ok {
		return holder, true, nil
	}
	if f.switched {
		return wanted, false, ErrLocal
	}
	if a.Key != "" && len(f.pins) >= maxPins {
		return wanted, false, errPinsFull
	}
	if a.Key != "" {
		f.pin(keyHash(a.Key), wanted, keyTTL)
	}
	return wanted, false, nil
}

// unbindKey unbinds the key of a request that the holder did not run. It returns false if the holder may have run a retry of it.
func (f *Forwarder) unbindKey(a Affinity) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pins[keyHash(a.Key)].repeated {
		return false
	}
	delete(f.pins, keyHash(a.Key))
	return true
}

// renewKey extends the binding of a request that a holder may have run, because
// the holder's memory of the key starts at the commit.
func (f *Forwarder) renewKey(a Affinity, holder mesh.Peer) {
	if a.Key == "" {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if p, ok := f.pins[keyHash(a.Key)]; ok {
		p.expires = f.cfg.Clock.Monotonic() + keyTTL
		f.pins[keyHash(a.Key)] = p
	} else if a.Lease == "" { // the binding expired while the request ran
		f.pin(keyHash(a.Key), holder, keyTTL)
	}
}

// recordReply notes the version vector of a reply, and any cursor or transaction that it has opened, before the client gets it.
func (f *Forwarder) recordReply(holder mesh.Peer, a Affinity, reply *Reply) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.replyVector = f.replyVector.Max(reply.Seen)
	f.idle.Store(false)
	if reply.Lease != "" {
		f.pin(leaseHash(reply.Lease), holder, leaseTTL)
	}
	if _, used := f.pins[leaseHash(a.Lease)]; used {
		f.pin(leaseHash(a.Lease), holder, leaseTTL)
	}
}
