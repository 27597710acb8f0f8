package sandbox

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/wasi"
	"github.com/selvedge-db/selvedge/internal/env"
)

// moduleCacheSize is the number of compiled WebAssembly modules that a process keeps.
// Running modules may exceed it.
const moduleCacheSize = 16

// moduleCache caches compiled WebAssembly modules by function key.
type moduleCache struct {
	mu     sync.Mutex
	engine *wasi.Engine
	byKey  map[string]*module
}

// module is a cache entry, which may still be compiling.
type module struct {
	ready    chan struct{} // closed when compiled or err is set
	compiled *wasi.Module
	err      error
	canceled bool          // err is set, and the call that compiled was canceled
	refs     int           // calls that hold the entry
	lastUsed time.Duration // time of the last use
}

// run calls a WebAssembly function. Without an event it only compiles the module.
func (m *moduleCache) run(ctx context.Context, p *Pool, f *Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	entry, err := m.load(ctx, p, f, host)
	if err != nil {
		return quickjs.Result{}, err
	}
	defer m.release(p, f.Key, entry)
	if len(event) == 0 {
		return quickjs.Result{}, nil
	}
	return entry.compiled.Call(ctx, event, host)
}

// load returns the compiled entry of a function, which the caller must release. If the call
// that compiles it is canceled, one of the waiting calls takes over.
func (m *moduleCache) load(ctx context.Context, p *Pool, f *Function, host quickjs.Host) (*module, error) {
	for {
		engine, entry, first, err := m.acquire(ctx, p, f.Key)
		if err != nil {
			return nil, err
		}
		if first {
			entry.compile(ctx, engine, f, host)
		} else {
			entry.wait(engine, host)
		}
		if entry.err == nil {
			return entry, nil
		}
		m.release(p, f.Key, entry)
		if !entry.canceled {
			return nil, entry.err
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
}

// compile compiles the module for all calls that wait for it.
func (entry *module) compile(ctx context.Context, engine *wasi.Engine, f *Function, host quickjs.Host) {
	defer close(entry.ready)
	var code string
	if code, entry.err = f.Source(); entry.err == nil {
		entry.compiled, entry.err = engine.Compile(ctx, []byte(code), host)
	}
	entry.canceled = entry.err != nil && ctx.Err() != nil
}

// wait blocks until another call has compiled the module, which may take seconds. It sends
// keepalives, because the parent kills a process whose function is silent for that long.
func (entry *module) wait(engine *wasi.Engine, host quickjs.Host) {
	select {
	case <-entry.ready:
		return
	default:
	}
	stop := engine.KeepAlive(host)
	defer stop()
	<-entry.ready
}

// acquire returns the cache entry of a function, and whether this call is the first and must
// compile it.
func (m *moduleCache) acquire(ctx context.Context, p *Pool, key string) (engine *wasi.Engine, entry *module, first bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.engine == nil {
		machine := env.Real()
		machine.Clock = p.clock
		started, err := wasi.New(context.WithoutCancel(ctx), machine, p.limits)
		if err != nil {
			return nil, nil, false, err
		}
		m.engine, m.byKey = started, map[string]*module{}
	}
	if entry = m.byKey[key]; entry == nil {
		entry, first = &module{ready: make(chan struct{})}, true
		m.byKey[key] = entry
	}
	entry.refs++
	return m.engine, entry, first, nil
}

// release evicts a module that failed to compile, and the least recently used ones above the
// cache size.
func (m *moduleCache) release(p *Pool, key string, entry *module) {
	m.mu.Lock()
	defer m.mu.Unlock()
	entry.refs--
	entry.lastUsed = p.clock.Monotonic()
	if entry.err != nil && m.byKey[key] == entry {
		delete(m.byKey, key)
	}
	for len(m.byKey) > moduleCacheSize {
		oldest := ""
		for k, other := range m.byKey {
			if other.refs == 0 && (oldest == "" || other.lastUsed < m.byKey[oldest].lastUsed) {
				oldest = k
			}
		}
		if oldest == "" {
			return
		}
		m.byKey[oldest].compiled.Close()
		delete(m.byKey, oldest)
	}
}

func (m *moduleCache) close() {
	if m.engine != nil {
		m.engine.Close()
	}
}
