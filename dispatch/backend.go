package dispatch

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/queue"
	"github.com/selvedge-db/selvedge/internal/timeout"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// Backend is an api.Service with the requests that run in it. A machine replaces its backend when it gains or loses the ownership of its
// location, and keeps its Dispatcher.
type Backend struct {
	Service    *api.Service
	Dispatcher *Dispatcher
	// Starting is set while the service cannot authenticate yet. Commands and connections are refused then.
	Starting atomic.Bool

	gateways  map[string]any
	readHints *readHints
	location  string
	running   waitlock.RWMutex // each request has a share of it
	open      context.Context
	stop      context.CancelFunc
	lifetime  context.Context
	abort     context.CancelFunc
	timeouts  *timeout.Poller // for brief commands of connections, and requests to other locations

	keepFence sync.Once
	fence     Fence // for parts, which may begin when the Transport has given the backend up
}

// NewBackend makes a backend, and lets it answer the commands for this location's regions. The dispatcher is nil in a location of one machine.
func NewBackend(service *api.Service, d *Dispatcher, log *slog.Logger) *Backend {
	b := &Backend{Service: service, Dispatcher: d, gateways: map[string]any{}, location: service.Local().Name}
	b.open, b.stop = context.WithCancel(context.Background())
	b.lifetime, b.abort = context.WithCancel(context.Background())
	if d == nil {
		b.Dispatcher = New(alone{b}, log)
	}
	b.timeouts = timeout.NewPoller(b.lifetime, b.Dispatcher.clock)
	b.readHints = newReadHints()
	if service.Regions != nil {
		commandCall.Handle(service.Regions, b.receiveForRegion)
		functions.Of(b.Service).ServeScopes()
		queue.Serve(service)
	}
	return b
}

// Register names the server that answers a protocol's opaque requests or connections with this backend. Call it before the first request.
func (b *Backend) Register(protocol string, gateway any) { b.gateways[protocol] = gateway }

// Gateway returns what was registered for a protocol, or nil.
func (b *Backend) Gateway(protocol string) any { return b.gateways[protocol] }

func errStarting() error { return api.Fail(api.ReadOnly, "it serves nothing yet: it is starting") }

func (b *Backend) enter() bool {
	if !b.running.TryRLock() {
		return false
	}
	if b.open.Err() != nil {
		b.leave()
		return false
	}
	return true
}

func (b *Backend) leave() { b.running.RUnlock() }

type parentKey struct{ dispatcher *Dispatcher }

// ForParts returns the context for the parts of a request that Route runs in this backend, and that waits for them. They are admitted
// during Drain. Otherwise they would wait for the next owner, who waits for the drain.
func (b *Backend) ForParts(ctx context.Context) context.Context {
	return context.WithValue(ctx, parentKey{b.Dispatcher}, b)
}

// Drain admits no more requests, and waits for those that run. It returns false if the context ends first.
func (b *Backend) Drain(ctx context.Context) bool {
	b.stop()
	ended := make(chan struct{})
	go func() {
		b.running.Lock()
		defer b.running.Unlock()
		close(ended)
	}()
	select {
	case <-ended:
		return true
	case <-ctx.Done():
		return false
	}
}

// UntilDrain returns a context that also ends when Drain begins, for a request that does not end by itself.
func (b *Backend) UntilDrain(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	forget := context.AfterFunc(b.open, cancel)
	return ctx, func() {
		forget()
		cancel()
	}
}

// Abort cuts off the requests that run.
func (b *Backend) Abort() { b.abort() }

// Lifetime ends with Abort.
func (b *Backend) Lifetime() context.Context { return b.lifetime }
