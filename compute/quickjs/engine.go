package quickjs

import (
	"context"
	_ "embed" // for the module
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"

	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/internal/env"
)

// The engine, prepared by vendor/build.mjs, and what each instance runs before the function.
var (
	//go:embed vendor/quickjs.wasm
	module []byte
	//go:embed prelude.js
	prelude string
)

const (
	pageBytes = 64 << 10
	// mostPages bounds the memory of an instance, whatever Limits.Memory is: the engine itself takes 6 MiB of addresses.
	mostPages = (256 << 20) / pageBytes
	stack     = 1 << 20 // bytes of the engine's stack that functions may use
)

// Engine makes instances. It is safe for concurrent use.
type Engine struct {
	clock    env.Clock
	runtime  wazero.Runtime
	compiled wazero.CompiledModule
	own      int // bytes of each memory that are the engine's
	prelude  string
}

// New compiles the engine, which takes a fraction of a second, unless the folder has what came of that before. The folder is empty for none. Whoever
// can write in it can run code in this process.
func New(ctx context.Context, clock env.Clock, folder string) (*Engine, error) {
	config := wazero.NewRuntimeConfig().WithMemoryLimitPages(mostPages).WithDebugInfoEnabled(false)
	if folder != "" {
		if cache, err := wazero.NewCompilationCacheWithDir(folder); err == nil {
			if e, err := compile(ctx, clock, config.WithCompilationCache(cache)); err == nil {
				return e, nil
			}
		}
	}
	return compile(ctx, clock, config) // also when there is no room for the folder, or it is damaged
}

func compile(ctx context.Context, clock env.Clock, config wazero.RuntimeConfig) (*Engine, error) {
	e := &Engine{clock: clock, prelude: strings.TrimSpace(prelude) + "(" + binding.Script() + ")", runtime: wazero.NewRuntimeWithConfig(ctx, config)}
	var err error
	if e.compiled, err = e.runtime.CompileModule(ctx, module); err == nil {
		e.own = int(e.compiled.ExportedMemories()["memory"].Min()) * pageBytes
		err = e.provide(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("JavaScript engine: %w", err), e.runtime.Close(ctx))
	}
	return e, nil
}

// Close frees the engine and ends its instances. None may be running.
func (e *Engine) Close() error { return e.runtime.Close(context.Background()) }

// provide gives the module what it imports: the calls of functions, a clock, and nothing else of the machine.
func (e *Engine) provide(ctx context.Context) error {
	known := map[string]func(ctx context.Context, m api.Module, s []uint64){
		"call_function":    callFunction,
		"should_interrupt": shouldInterrupt,
		"resize_heap":      resizeHeap,
		"date_now":         e.dateNow,
		"localtime":        localTime,
		"fd_write":         returns(wasiBadFile),
		"fd_seek":          returns(wasiBadFile),
		"fd_close":         returns(wasiBadFile),
	}
	b := e.runtime.NewHostModuleBuilder("host")
	for _, f := range e.compiled.ImportedFunctions() {
		_, name, _ := f.Import()
		do := known[name]
		if do == nil {
			do = returns(0)
		}
		b.NewFunctionBuilder().WithGoModuleFunction(api.GoModuleFunc(do), f.ParamTypes(), f.ResultTypes()).Export(name)
	}
	_, err := b.Instantiate(ctx)
	return err
}

// dateNow gives the time. QuickJS seeds Math.random with the time at which it makes a context, so that reading gets 52 random bits instead.
func (e *Engine) dateNow(ctx context.Context, _ api.Module, s []uint64) {
	now := e.clock.WallMs()
	if i := instanceOf(ctx); i != nil && i.seeding {
		now = int64(env.Real().Rand.Uint64() >> 12)
	}
	s[0] = api.EncodeF64(float64(now))
}

const wasiBadFile = 8

// returns is a function of the host that does nothing. After those that must not return, such as abort, the module has an instruction
// that ends the call with an error.
func returns(result uint64) func(context.Context, api.Module, []uint64) {
	return func(_ context.Context, _ api.Module, s []uint64) {
		if len(s) > 0 {
			s[0] = result
		}
	}
}

// resizeHeap grows the memory so that it has a number of bytes, by a fifth at least. This is where functions are kept to their memory: the engine
// counts allocations and not what they take.
func resizeHeap(ctx context.Context, m api.Module, s []uint64) {
	memory := m.Memory()
	have, want := memory.Size()/pageBytes, (uint32(s[0])+pageBytes-1)/pageBytes
	s[0] = 0
	most := uint32(mostPages)
	if i := instanceOf(ctx); i != nil {
		most = min(most, uint32((i.engine.own+i.memory)/pageBytes))
	}
	if want > most {
		return
	}
	for _, pages := range []uint32{min(max(want, have+have/5), most), want} {
		if pages <= have {
			s[0] = 1
			return
		}
		if _, ok := memory.Grow(pages - have); ok {
			s[0] = 1
			return
		}
	}
}

// localTime fills a struct tm, in UTC.
func localTime(_ context.Context, m api.Module, s []uint64) {
	t := time.Unix(int64(s[0]), 0).UTC()
	at := uint32(s[1])
	for i, v := range []int{t.Second(), t.Minute(), t.Hour(), t.Day(), int(t.Month()) - 1, t.Year() - 1900, int(t.Weekday()), t.YearDay() - 1, 0, 0} {
		m.Memory().WriteUint32Le(at+uint32(4*i), uint32(int32(v)))
	}
}

// instantiate makes a module with a memory that the system gets back when it closes.
func (e *Engine) instantiate() (api.Module, error) {
	ctx := experimental.WithMemoryAllocator(context.Background(), experimental.MemoryAllocatorFunc(Allocate))
	return e.runtime.InstantiateModule(ctx, e.compiled, wazero.NewModuleConfig().WithName("").WithStartFunctions("initialize"))
}
