package quickjs

import (
	"context"
	_ "embed" // for the module
	"errors"
	"fmt"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"

	"github.com/selvedge-db/selvedge/internal/env"
)

// The QuickJS JavaScript engine as WebAssembly, built by vendor/build.mjs, and the script that runs before a user's code.
var (
	//go:embed vendor/quickjs.wasm
	module []byte
	//go:embed prelude.js
	prelude string
)

const (
	pageBytes = 64 << 10
	// maxPages caps an instance's memory regardless of Limits.Memory. The engine itself takes 6 MiB of it.
	maxPages   = (256 << 20) / pageBytes
	stackBytes = 1 << 20 // bytes of the engine's stack that functions may use
)

// Engine creates instances: sandboxes for users' JavaScript functions, each with its own WebAssembly memory. To start quickly, an instance
// copies a snapshot of initialized memory. An Engine is safe for concurrent use.
type Engine struct {
	clock       env.Clock
	runtime     wazero.Runtime
	compiled    wazero.CompiledModule
	engineBytes int // bytes of each instance's memory that the engine uses
	snapshot    snapshot
	shared      snapshotCache
}

// New compiles the engine, which takes a fraction of a second unless folder has a cached
// result. An empty folder disables the cache. Write access to the folder allows running code
// in this process.
func New(ctx context.Context, clock env.Clock, folder string) (*Engine, error) {
	CacheWazeroVersion()
	config := wazero.NewRuntimeConfig().WithMemoryLimitPages(maxPages).WithDebugInfoEnabled(false)
	if folder != "" {
		if cache, err := wazero.NewCompilationCacheWithDir(folder); err == nil {
			if e, err := compile(ctx, clock, config.WithCompilationCache(cache)); err == nil {
				return e, nil
			}
		}
	}
	return compile(ctx, clock, config) // also if the cache is damaged or the disk is full
}

func compile(ctx context.Context, clock env.Clock, config wazero.RuntimeConfig) (*Engine, error) {
	e := &Engine{clock: clock, runtime: wazero.NewRuntimeWithConfig(ctx, config)}
	var err error
	if e.compiled, err = e.runtime.CompileModule(ctx, module); err == nil {
		e.engineBytes = int(e.compiled.ExportedMemories()["memory"].Min()) * pageBytes
		err = e.provideImports(ctx)
	}
	if err == nil {
		err = e.snapshot.take(e)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("JavaScript engine: %w", err), e.runtime.Close(ctx))
	}
	return e, nil
}

// Close frees the engine and ends its instances. None may be running.
func (e *Engine) Close() error { return e.runtime.Close(context.Background()) }

// provideImports supplies the module's imports: host calls and a clock. The module gets no other access to the machine.
// Each import reads its arguments from stack, and leaves its result, if any, in stack[0].
func (e *Engine) provideImports(ctx context.Context) error {
	known := map[string]func(ctx context.Context, m api.Module, stack []uint64){
		"call_function":    callFunction,
		"should_interrupt": shouldInterrupt,
		"resize_heap":      resizeHeap,
		"date_now":         e.dateNow,
		"localtime":        localTime,
		"fd_write":         stub(wasiBadFile),
		"fd_seek":          stub(wasiBadFile),
		"fd_close":         stub(wasiBadFile),
	}
	b := e.runtime.NewHostModuleBuilder("host")
	for _, f := range e.compiled.ImportedFunctions() {
		_, name, _ := f.Import()
		do := known[name]
		if do == nil {
			do = stub(0)
		}
		b.NewFunctionBuilder().WithGoModuleFunction(api.GoModuleFunc(do), f.ParamTypes(), f.ResultTypes()).Export(name)
	}
	_, err := b.Instantiate(ctx)
	return err
}

// dateNow returns the time. QuickJS seeds Math.random from the clock when it creates a context, so that single reading gets a marker
// instead. Searching the snapshot for the marker locates the generator's state, which instances must not share.
func (e *Engine) dateNow(ctx context.Context, _ api.Module, stack []uint64) {
	now := e.clock.WallMs()
	if i := instanceOf(ctx); i != nil && i.seeding {
		now = seedMarkerMs
	} else if i != nil {
		i.impure, i.current.varies = true, true
	}
	stack[0] = api.EncodeF64(float64(now))
}

const wasiBadFile = 8

// stub returns a host function that only yields a constant. Calls that must not return, such
// as abort, are followed by a trap in the module.
func stub(result uint64) func(context.Context, api.Module, []uint64) {
	return func(_ context.Context, _ api.Module, stack []uint64) {
		if len(stack) > 0 {
			stack[0] = result
		}
	}
}

// resizeHeap grows the memory to the requested size, by at least a fifth. It enforces the
// memory limit, because the engine counts allocations but not their size.
func resizeHeap(ctx context.Context, m api.Module, stack []uint64) {
	memory := m.Memory()
	have, want := memory.Size()/pageBytes, (uint32(stack[0])+pageBytes-1)/pageBytes
	stack[0] = 0
	limit := uint32(maxPages)
	if i := instanceOf(ctx); i != nil {
		limit = min(limit, uint32((i.engine.engineBytes+i.memory)/pageBytes))
	}
	if want > limit {
		return
	}
	for _, pages := range []uint32{min(max(want, have+have/5), limit), want} {
		if pages <= have {
			stack[0] = 1
			return
		}
		if _, ok := memory.Grow(pages - have); ok {
			stack[0] = 1
			return
		}
	}
}

// localTime fills a struct tm, in UTC.
func localTime(_ context.Context, m api.Module, stack []uint64) {
	t := time.Unix(int64(stack[0]), 0).UTC()
	at := uint32(stack[1])
	for i, v := range []int{t.Second(), t.Minute(), t.Hour(), t.Day(), int(t.Month()) - 1, t.Year() - 1900, int(t.Weekday()), t.YearDay() - 1, 0, 0} {
		m.Memory().WriteUint32Le(at+uint32(4*i), uint32(int32(v)))
	}
}

// instantiate creates a module whose memory returns to the operating system on close.
func (e *Engine) instantiate() (api.Module, error) {
	ctx := experimental.WithMemoryAllocator(context.Background(), experimental.MemoryAllocatorFunc(Allocate))
	return e.runtime.InstantiateModule(ctx, e.compiled, wazero.NewModuleConfig().WithName("").WithStartFunctions("initialize"))
}
