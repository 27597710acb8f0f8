package sandbox

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Limits of a Pool.
const (
	instanceIdleTimeout  = 30 * time.Second // how long an idle instance is kept
	maxIdleInstanceBytes = 10 << 20         // the largest instance that is kept, without its shared modules
	maxIdleBytes         = 1 << 30          // memory of all idle instances
	maxChecked           = 10_000           // remembered results of check
)

// Pool runs users' server-side functions in this process. A JavaScript function is loaded into an instance of the QuickJS interpreter,
// which serves one call at a time. The pool keeps idle instances, so that the next call of the same function avoids a cold start.
type Pool struct {
	clock       env.Clock
	limits      quickjs.Limits
	cacheFolder string // caches the compiled engine; see quickjs.New

	engineMu sync.Mutex // held while the engine is created
	engine   *quickjs.Engine
	origin   *Pool // of a fork; it owns the engine

	modules moduleCache // for functions that are WebAssembly modules

	mu          sync.Mutex
	idle        []idleInstance             // most recently used last
	idleBytes   int                        // memory of the idle instances
	checked     map[[sha256.Size]byte]bool // see check
	closed      bool
	calls       sync.WaitGroup
	sweeperDone chan struct{} // closed when the sweeper exits; nil if none runs
	stop        chan struct{}
}

type idleInstance struct {
	key       string
	instance  *quickjs.Instance
	idleSince time.Duration
}

// NewPool returns a pool. The first call creates the engine.
func NewPool(clock env.Clock, limits quickjs.Limits) *Pool {
	return NewPoolWithCache(clock, limits, "")
}

// NewPoolWithCache is like NewPool. folder caches the compiled engine; see quickjs.New.
func NewPoolWithCache(clock env.Clock, limits quickjs.Limits, folder string) *Pool {
	return &Pool{clock: clock, limits: limits, cacheFolder: folder, stop: make(chan struct{})}
}

// Fork returns a pool with its own instances and goroutines, which shares the compiled engine with p.
func (p *Pool) Fork() *Pool {
	fork := NewPool(p.clock, p.limits)
	fork.origin = p
	return fork
}

// Close waits for running calls and frees all instances.
func (p *Pool) Close() {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return
	}
	p.closed = true
	close(p.stop)
	swept := p.sweeperDone
	p.mu.Unlock()
	p.calls.Wait()
	if swept != nil {
		<-swept
	}
	for _, w := range p.idle {
		w.instance.Close()
	}
	if p.engine != nil {
		_ = p.engine.Close() // it only frees memory
	}
	p.modules.close()
}

// Run calls a function with event as its input; host is the function's interface to the database. With an empty event it only loads
// the code.
func (p *Pool) Run(ctx context.Context, f *Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	if f.Module {
		if err := p.begin(); err != nil {
			return quickjs.Result{}, err
		}
		defer p.calls.Done()
		return p.modules.run(ctx, p, f, event, host)
	}
	i, err := p.acquire(f.Key)
	if err != nil {
		return quickjs.Result{}, err
	}
	defer p.calls.Done()
	if i == nil {
		if len(event) == 0 && f.Shared.Key != "" {
			return quickjs.Result{}, p.check(ctx, f, host)
		}
		if i, err = p.load(ctx, f, host); err != nil {
			return quickjs.Result{}, err
		}
	}
	defer p.release(f.Key, i)
	if len(event) == 0 {
		return quickjs.Result{}, nil
	}
	if f.Export != "" {
		return i.Apply(ctx, f.Export, event, host)
	}
	return i.Call(ctx, event, host)
}

// check loads a function with shared modules, and remembers a success: an apply asks in its plan, its dry run and its switch.
// It keeps no instance, because an apply has hundreds of functions and the snapshot makes their first call cheap.
func (p *Pool) check(ctx context.Context, f *Function, host quickjs.Host) error {
	source, err := f.Source()
	if err != nil {
		return err
	}
	id := sha256.Sum256(fmt.Appendf(nil, "%q %v %s", f.Shared.Key, f.Options, source)) // Key also depends on the user
	p.mu.Lock()
	known := p.checked[id]
	p.mu.Unlock()
	if known {
		return nil
	}
	fetched := *f
	fetched.Source = func() (string, error) { return source, nil }
	i, err := p.load(ctx, &fetched, host)
	if err != nil {
		return err
	}
	i.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checked == nil || len(p.checked) == maxChecked {
		p.checked = map[[sha256.Size]byte]bool{}
	}
	p.checked[id] = true
	return nil
}

func (p *Pool) load(ctx context.Context, f *Function, host quickjs.Host) (*quickjs.Instance, error) {
	source, err := f.Source()
	if err != nil {
		return nil, err
	}
	engine, err := p.ensureEngine(ctx)
	if err != nil {
		return nil, err
	}
	return engine.LoadAfter(ctx, host, f.Shared, f.Name, source, p.limits, f.Options)
}

// ensureEngine creates the engine on first use.
func (p *Pool) ensureEngine(ctx context.Context) (*quickjs.Engine, error) {
	if p.origin != nil {
		return p.origin.ensureEngine(ctx)
	}
	p.engineMu.Lock()
	defer p.engineMu.Unlock()
	if p.engine != nil {
		return p.engine, nil
	}
	engine, err := quickjs.New(ctx, p.clock, p.cacheFolder)
	if err == nil {
		p.engine = engine
	}
	return engine, err
}

// begin registers a call, so that Close waits for it.
func (p *Pool) begin() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return ErrClosed
	}
	p.calls.Add(1)
	return nil
}

// acquire registers a call and returns an idle instance, or nil.
func (p *Pool) acquire(key string) (*quickjs.Instance, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, ErrClosed
	}
	p.calls.Add(1)
	for n := len(p.idle) - 1; n >= 0; n-- {
		if w := p.idle[n]; w.key == key {
			p.idle, p.idleBytes = slices.Delete(p.idle, n, n+1), p.idleBytes-w.instance.Bytes()
			return w.instance, nil
		}
	}
	return nil, nil
}

// release keeps an instance for the next call, or frees it if it is broken or too large.
func (p *Pool) release(key string, i *quickjs.Instance) {
	if i.Broken() || i.OwnBytes() > maxIdleInstanceBytes {
		i.Close()
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle, p.idleBytes = append(p.idle, idleInstance{key, i, p.clock.Monotonic()}), p.idleBytes+i.Bytes()
	for p.idleBytes > maxIdleBytes {
		p.drop(1)
	}
	if p.sweeperDone == nil && !p.closed {
		p.sweeperDone = make(chan struct{})
		go p.sweep(p.sweeperDone)
	}
}

// drop frees the n oldest idle instances. The caller holds p.mu.
func (p *Pool) drop(n int) {
	for _, w := range p.idle[:n] {
		p.idleBytes -= w.instance.Bytes()
		w.instance.Close()
	}
	p.idle = slices.Delete(p.idle, 0, n)
}

// sweep frees expired idle instances, and exits when none is left.
func (p *Pool) sweep(done chan struct{}) {
	defer close(done)
	t := p.clock.Timer(instanceIdleTimeout)
	defer t.Stop()
	for {
		select {
		case <-p.stop:
			return
		case <-t.C():
		}
		p.mu.Lock()
		n, now := 0, p.clock.Monotonic()
		for n < len(p.idle) && now-p.idle[n].idleSince >= instanceIdleTimeout {
			n++
		}
		p.drop(n)
		if len(p.idle) == 0 {
			p.sweeperDone = nil
			p.mu.Unlock()
			return
		}
		next := p.idle[0].idleSince + instanceIdleTimeout - now
		p.mu.Unlock()
		t.Reset(next)
	}
}

// IdleInstances returns the number of idle instances.
func (p *Pool) IdleInstances() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.idle)
}
