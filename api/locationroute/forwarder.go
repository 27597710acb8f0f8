package locationroute

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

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
	// HasLeft reports whether a location has left the fabric, and the local copy has all that remains of its writes.
	HasLeft func(ctx context.Context, location string) bool
	// Router is set if the fabric is a region. The keys that it has bound stay with their members, which Call gets without an address.
	Router *Router
	// Go runs work in the background.
	Go func(work func(context.Context))
}

// Forwarder decides where requests run while a fabric is being copied to this location: at a holder (another location with a
// complete copy), or here once the local copy has caught up. It is safe for concurrent use.
type Forwarder struct {
	cfg      Config
	bindings *bindings
	idle     atomic.Bool // the local copy serves all new requests, and there is nothing to wait for

	mu            sync.Mutex
	copyStartedAt time.Duration // monotonic, like all times here
	installed     chan struct{} // closed when the initial copy of the fabric is installed here
	switched      bool          // requests have switched to the local copy
	replyVector   clock.Vector  // the version vector of all forwarded replies; nil once the local copy covers it
	catchUpTarget clock.Vector  // replyVector as of targetSetAt; the local copy takes over if it gets there within maxSwitchLag
	targetSetAt   time.Duration
	holders       []mesh.Peer // a cache of Config.Holders, without those that have failed since
	listedAt      time.Duration
	lastHolder    mesh.Peer // the holder that answered last; zero when it has failed since
	probing       bool
}

// Affinity names the state at a holder that a request may depend on. Empty fields name none.
type Affinity struct {
	Lease string // a cursor or transaction
	Key   string // an idempotency key, qualified by its caller
}

// New makes the forwarder of a copy that begins now.
func New(cfg Config) *Forwarder {
	f := &Forwarder{cfg: cfg, installed: make(chan struct{})}
	if cfg.Router != nil {
		f.bindings = cfg.Router.bindings
	} else {
		f.bindings = &bindings{table: newTable(cfg.Clock)}
	}
	f.Restart()
	return f
}

// Restart records that a new copy of the fabric begins. Later requests must
// still see what holders have returned so far.
func (f *Forwarder) Restart() {
	if f.cfg.Router != nil {
		defer f.cfg.Router.attach(f) // after the unlock
	}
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
func (f *Forwarder) Idle() bool { return f == nil || f.idle.Load() && f.bindings.isEmpty() }

// Dispensable reports whether the local copy alone can answer every request, including the repeats of those that were forwarded.
// It is true for a nil f.
func (f *Forwarder) Dispensable() bool {
	if !f.Local() {
		return false
	}
	if f.Idle() {
		return true
	}
	needed, ok := f.bindings.coveringVector()
	return ok && f.idle.Load() && f.hasApplied(needed)
}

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
	f.bindings.table.sweep()
	switch {
	case !f.isInstalled():
	case len(f.replyVector) == 0 || f.hasApplied(f.replyVector):
		f.switched, f.replyVector = true, nil
		f.idle.Store(true)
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

// pinnedHolder finds the holder that a request is bound to.
func (f *Forwarder) pinnedHolder(a Affinity) (mesh.Peer, bool) {
	if holder, ok := f.bindings.find(leaseHash(a.Lease)); ok {
		return holder, true
	}
	return f.bindings.find(keyHash(a.Key))
}

// chooseHolder returns the holder of an idempotency key, or else wanted. The caller must release a key that is not empty. After the switch an
// unbound request gets ErrLocal, because its retry may already have run here.
func (f *Forwarder) chooseHolder(key string, wanted mesh.Peer) (mesh.Peer, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, bound := f.bindings.find(keyHash(key)); f.switched && !bound {
		return wanted, ErrLocal
	}
	if key == "" {
		return wanted, nil
	}
	return f.bindings.acquire(key, wanted)
}

// recordVector makes later requests wait for what a reply has shown.
func (f *Forwarder) recordVector(seen clock.Vector) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.replyVector = f.replyVector.Max(seen)
	f.idle.Store(false)
}
