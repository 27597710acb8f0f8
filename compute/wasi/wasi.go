// Package wasi runs WebAssembly functions: programs for WASI preview 1, as produced by the
// compilers of Go, Rust, C and others.
//
// Each call runs the program from the start. The program reads the event from its standard
// input and writes the result to its standard output, both as JSON. Its standard error is
// its log, and a nonzero exit code is a failure. It makes host calls through two imports of
// the module "selvedge":
//
//	ask(what, whatBytes, arguments, argumentsBytes i32) -> i32    calls a host method or reads a property (see package binding) with a JSON array of arguments, and returns the size of the answer
//	answer(to i32)                                                writes the answer: JSON, or "!" followed by a JSON error object
//
// A program that returns such an error as its result fails with it.
//
// There is no file system, network, argument or environment.
//
// # Guarantees
//
// A program uses at most Limits.Memory, and is stopped soon after it has computed for
// Limits.Time. Each call has its own memory.
package wasi

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"

	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
)

const pageBytes = 64 << 10

// Engine compiles modules. It is safe for concurrent use.
type Engine struct {
	hostEnv env.Env // supplies the clock and randomness
	limits  quickjs.Limits
	runtime wazero.Runtime
}

// New returns an Engine whose programs run within limits.
func New(ctx context.Context, machine env.Env, limits quickjs.Limits) (*Engine, error) {
	quickjs.CacheWazeroVersion()
	e := &Engine{hostEnv: machine, limits: limits, runtime: wazero.NewRuntimeWithConfig(ctx,
		wazero.NewRuntimeConfig().WithMemoryLimitPages(uint32(limits.Memory/pageBytes)).WithCloseOnContextDone(true).WithDebugInfoEnabled(false))}
	_, err := wasi_snapshot_preview1.Instantiate(ctx, e.runtime)
	if err == nil {
		i32 := api.ValueTypeI32
		_, err = e.runtime.NewHostModuleBuilder("selvedge").
			NewFunctionBuilder().WithGoModuleFunction(api.GoModuleFunc(ask), []api.ValueType{i32, i32, i32, i32}, []api.ValueType{i32}).Export("ask").
			NewFunctionBuilder().WithGoModuleFunction(api.GoModuleFunc(answer), []api.ValueType{i32}, nil).Export("answer").
			Instantiate(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("WebAssembly: %w", err), e.runtime.Close(ctx))
	}
	return e, nil
}

// Close frees the engine with all modules. None may be running.
func (e *Engine) Close() { _ = e.runtime.Close(context.Background()) } // it only frees memory

// Module is a program that is ready to run.
type Module struct {
	engine   *Engine
	compiled wazero.CompiledModule
}

// Close frees the module, which must not be running.
func (m *Module) Close() { _ = m.compiled.Close(context.Background()) } // it only frees memory

// Compile compiles and validates a module.
func (e *Engine) Compile(ctx context.Context, code []byte, host quickjs.Host) (*Module, error) {
	stop := e.KeepAlive(host)
	defer stop()
	compiled, err := e.runtime.CompileModule(ctx, code)
	if err != nil {
		first, _, _ := strings.Cut(err.Error(), "\n")
		return nil, invalidModuleError("the module is not valid: %s", first)
	}
	m := &Module{e, compiled}
	if err := checkProgram(compiled); err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// maxCompileKeepalives bounds the keepalives during a compilation. After the last, the host
// may kill the process.
const maxCompileKeepalives = 1200

// KeepAlive sends keepalives to the host until stop is called. Callers use it while a module compiles.
func (e *Engine) KeepAlive(host quickjs.Host) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for n := 0; n < maxCompileKeepalives && env.Sleep(ctx, e.hostEnv.Clock, keepaliveInterval) == nil; n++ {
			host.Alive()
		}
	}()
	return func() { cancel(); <-stopped }
}

func invalidModuleError(format string, arguments ...any) error {
	return &quickjs.Error{Reason: quickjs.Thrown, Message: fmt.Sprintf(format, arguments...)}
}

// importableModules lists the modules that a program may import from.
var importableModules = map[string]bool{"selvedge": true, wasi_snapshot_preview1.ModuleName: true}

// checkProgram refuses libraries, and modules with unknown imports.
func checkProgram(m wazero.CompiledModule) error {
	for _, f := range m.ImportedFunctions() {
		from, name, _ := f.Import()
		if !importableModules[from] {
			return invalidModuleError("the module imports %.60q from %.60q: functions have %s and selvedge; build it for WASI preview 1, as with GOOS=wasip1 or --target wasm32-wasip1",
				name, from, wasi_snapshot_preview1.ModuleName)
		}
	}
	if start := m.ExportedFunctions()["_start"]; start == nil || len(start.ParamTypes())+len(start.ResultTypes()) > 0 {
		return invalidModuleError("the module exports no function _start: build a program for WASI, not a library")
	}
	return nil
}

// callState is the state of one call.
type callState struct {
	host          quickjs.Host
	limits        quickjs.Limits
	hostCallsLeft int                 // host calls that the program may still make
	answer        []byte              // the result of the last host call, until the program fetches it
	clock         func() (used int64) // processor time of the thread, in nanoseconds
	hostTime      atomic.Int64        // processor time of host calls, in nanoseconds
	inHostCall    atomic.Bool         // a host call is running
}

type callStateKey struct{}

// ask implements the import selvedge.ask: it makes a host call, keeps the result and returns its size.
func ask(ctx context.Context, m api.Module, s []uint64) {
	r, _ := ctx.Value(callStateKey{}).(*callState)
	method, found := m.Memory().Read(uint32(s[0]), uint32(s[1]))
	arguments, argumentsFound := m.Memory().Read(uint32(s[2]), uint32(s[3]))
	fail := func(format string, args ...any) {
		r.answer = (&quickjs.Failure{Message: fmt.Sprintf(format, args...)}).Answer()
	}
	switch r.hostCallsLeft--; {
	case !found || !argumentsFound:
		fail("the arguments of selvedge.ask are not in the memory of the module")
	case binding.Find(string(method)) == nil && !binding.IsProperty(string(method)):
		fail("unknown host method or property %.60q", method)
	case r.hostCallsLeft < 0:
		fail("a call may use the database at most %d times: use a query to read or write many documents at once", r.limits.HostCalls)
	case len(arguments) > r.limits.Result:
		fail("the function passed %d bytes in one host call: the limit is %d", len(arguments), r.limits.Result)
	default:
		r.inHostCall.Store(true)
		began := r.clock()
		r.answer = r.host.Ask(string(method), arguments)
		r.hostTime.Add(r.clock() - began)
		r.inHostCall.Store(false)
	}
	s[0] = uint64(len(r.answer))
}

// answer implements the import selvedge.answer: it copies the result of the last host call into the program's memory.
func answer(ctx context.Context, m api.Module, s []uint64) {
	r, _ := ctx.Value(callStateKey{}).(*callState)
	m.Memory().Write(uint32(s[0]), r.answer) // ask has told the module the size, so a failed write is its own fault
	r.answer = nil
}
