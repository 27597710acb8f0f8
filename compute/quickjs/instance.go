package quickjs

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tetratelabs/wazero/api"
)

// A user's JavaScript function runs in QuickJS, which is compiled to WebAssembly. Go drives the engine through its QTS_* exports, and refers
// to JavaScript values by their addresses in the WebAssembly memory. Calls enter through `run` in prelude.js, our runtime support, which takes
// a command such as "call". The function reaches the database by host calls (Host.Ask).

// Limits bound an instance and its calls.
type Limits struct {
	Memory    int           // bytes of the function's data
	Time      time.Duration // compute time per call
	Result    int           // bytes of a result, and of the arguments of a host call
	HostCalls int           // host calls per call
}

// DefaultLimits returns the limits of deployed functions.
func DefaultLimits() Limits {
	return Limits{Memory: 64 << 20, Time: time.Second, Result: 4 << 20, HostCalls: 10_000}
}

// Options are the settings of a deployment that change how its code runs.
type Options struct {
	Strict bool // unsupported locale options and unhandled promise rejections fail the call, instead of being logged
	Action bool // the function is not one transaction, and has fetch, setTimeout and db.transaction; see package action
}

// Host is a function's interface to the database.
type Host interface {
	// Ask performs the host call named method, with a JSON array of arguments. The answer is
	// JSON, empty for undefined, or an encoded Failure. It is valid until the next call.
	Ask(method string, arguments []byte) []byte
	// Alive is called several times a second while the function computes.
	Alive()
}

// Result is the outcome of a call.
type Result struct {
	Value []byte // JSON
	Logs  []Line
	Time  time.Duration // compute time
	// Repeatable says that the call has thrown before it used the clock or a random value.
	Repeatable bool `json:"-"`
}

// Instance is a loaded function. It is not safe for concurrent use.
type Instance struct {
	engine *Engine
	limits Limits
	strict bool // see Options
	action bool
	module api.Module
	ctx    context.Context // carries the instance to host functions

	// These are exports of the WebAssembly module. Reentrant calls need their own handles, whose names end in Nested.
	call, resolveException, freeValue, jobPending      api.Function
	newString, getString, freeString                   api.Function
	newStringNested, getStringNested, freeStringNested api.Function
	runtime, context, undefined, preludeRun, buffer    uint32 // addresses in the WebAssembly memory
	jobContext                                         uint32 // the engine writes here after each job; a job can reallocate buffer
	bufferCapacity                                     uint32 // in bytes
	stack                                              [6]uint64
	memory                                             int // the current memory limit, in bytes
	current                                            callState
	rejections                                         rejections
	globals                                            globalsBridge
	broken                                             bool
	seeding                                            bool // the engine reads the clock to seed Math.random
	impure                                             bool // the code has read the clock or other state outside its memory
	sharedBytes                                        int  // the result of Bytes after the Shared script
}

// callState is the state of one call.
type callState struct {
	varies        bool // the code has read the clock or random bytes
	callerCtx     context.Context
	host          Host
	loading       bool          // the module's top level is running
	limit         time.Duration // allowed compute time
	used          time.Duration // compute time so far
	since         timeReading   // used is counted up to here
	aliveAt       time.Duration // time of the last Alive
	hostCallsLeft int           // host calls that are still allowed
	stopped       bool
	logs          Log

	reportedBytes int // the last size that AskMemory has reported
}

type instanceKey struct{}

// JavaScript's kinds of code, for QTS_Eval.
const (
	asScript = 0
	asModule = 1
)

// Load creates an instance and runs the top level of a JavaScript module. name appears in errors.
func (e *Engine) Load(ctx context.Context, host Host, name, source string, limits Limits) (*Instance, error) {
	return e.LoadWith(ctx, host, name, source, limits, Options{})
}

// LoadWith is Load with options.
func (e *Engine) LoadWith(ctx context.Context, host Host, name, source string, limits Limits, options Options) (*Instance, error) {
	return e.LoadAfter(ctx, host, Shared{}, name, source, limits, options)
}

// LoadAfter is LoadWith for a module that a shared script precedes.
func (e *Engine) LoadAfter(ctx context.Context, host Host, shared Shared, name, source string, limits Limits, options Options) (*Instance, error) {
	i, err := e.newInstance(limits, options)
	if err != nil {
		return nil, engineError(err)
	}
	i.beginCall(ctx, host)
	defer i.pause()
	i.current.loading = true
	lines, err := i.start(shared, source, options)
	if err != nil {
		i.Close()
		return nil, err
	}
	exports, err := i.eval(name, strings.Repeat("\n", lines)+source, asModule)
	if err == nil {
		err = i.loadExports(exports)
	}
	if err != nil {
		i.Close()
		return nil, err
	}
	return i, nil
}

func (e *Engine) newInstance(limits Limits, options Options) (*Instance, error) {
	m, err := e.instantiate()
	if err != nil {
		return nil, err
	}
	i := &Instance{engine: e, limits: limits, strict: options.Strict, action: options.Action, module: m, memory: limits.Memory}
	i.ctx = context.WithValue(context.Background(), instanceKey{}, i)
	i.globals.native.Charge = func(used time.Duration) { i.current.used += used }
	f := i.module.ExportedFunction
	i.call, i.resolveException, i.freeValue = f("QTS_Call"), f("QTS_ResolveException"), f("QTS_FreeValuePointer")
	i.jobPending = f("QTS_IsJobPending")
	i.newString, i.getString, i.freeString = f("QTS_NewString"), f("QTS_GetString"), f("QTS_FreeCString")
	i.newStringNested, i.getStringNested, i.freeStringNested = f("QTS_NewString"), f("QTS_GetString"), f("QTS_FreeCString")
	return i, nil
}

// Close frees the instance.
func (i *Instance) Close() {
	i.globals.native.Release()
	_ = i.module.Close(context.Background())
}

// Broken reports whether the instance refuses further calls.
func (i *Instance) Broken() bool { return i.broken }

// Bytes returns the function's peak memory, with a granularity of about a megabyte.
func (i *Instance) Bytes() int { return int(i.module.Memory().Size()) - i.engine.engineBytes }

// callExport looks up and calls an export of the module. It is for rare calls.
func (i *Instance) callExport(name string, arguments ...uint64) (uint32, error) {
	out, err := i.module.ExportedFunction(name).Call(i.ctx, arguments...)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", name, err)
	}
	if len(out) == 0 {
		return 0, nil
	}
	return uint32(out[0]), nil
}

// prepare restores the engine's initial memory snapshot and runs prelude.js, the runtime support that precedes the function's code.
func (i *Instance) prepare(source string) (err error) {
	if err := i.engine.snapshot.restore(i, i.engine.snapshot.memoryImage); err != nil {
		return err
	}
	if _, err = i.callExport("QTS_RuntimeEnableInterruptHandler", uint64(i.runtime)); err != nil {
		return err
	}
	if err := i.trackRejections(); err != nil {
		return err
	}
	if i.jobContext, err = i.callExport("malloc", 4); err != nil {
		return err
	}
	if err := i.globals.install(i, source); err != nil {
		return err
	}
	if err := i.writeBuffer([]byte("ask")); err != nil {
		return err
	}
	ask, err := i.callExport("QTS_NewFunction", uint64(i.context), uint64(i.buffer), 2, 0, 0) // name, arity, not a constructor, id
	if err != nil {
		return err
	}
	makeAction := i.undefined
	if i.action {
		if makeAction, err = i.eval("selvedge", actionScript, asScript); err != nil {
			return err
		}
	}
	i.preludeRun, _, err = i.callJS(i.engine.snapshot.prelude, ask, makeAction)
	return err
}

// writeBuffer writes zero-terminated strings into the buffer.
func (i *Instance) writeBuffer(parts ...[]byte) error {
	size := uint32(0)
	for _, p := range parts {
		size += uint32(len(p)) + 1
	}
	if size > i.bufferCapacity {
		if i.buffer != 0 {
			if _, err := i.callExport("free", uint64(i.buffer)); err != nil {
				return err
			}
		}
		i.buffer, i.bufferCapacity = 0, 0
		capacity := max(size, 4<<10)
		address, err := i.callExport("malloc", uint64(capacity))
		if err != nil {
			return err
		}
		if address == 0 {
			return &Error{Reason: Memory, Message: "out of memory while passing data to the function"}
		}
		i.buffer, i.bufferCapacity = address, capacity
	}
	address := i.buffer
	for _, p := range parts {
		i.module.Memory().Write(address, p)
		address += uint32(len(p))
		i.module.Memory().WriteByte(address, 0)
		address++
	}
	return nil
}

// eval runs code and returns the address of a script's value or a module's exports.
func (i *Instance) eval(name, code string, kind uint64) (uint32, error) {
	if err := i.writeBuffer([]byte(name), []byte(code)); err != nil {
		return 0, err
	}
	address, err := i.callExport("QTS_Eval", uint64(i.context), uint64(i.buffer)+uint64(len(name))+1, uint64(len(code)), uint64(i.buffer), 0, kind)
	if err != nil {
		return 0, i.markBroken(err)
	}
	thrown, err := i.callFast(i.resolveException, uint64(i.context), uint64(address))
	if err != nil || thrown == 0 {
		return address, err
	}
	return 0, i.errorFromThrown(thrown)
}

// callFast calls an export of the module without allocating.
func (i *Instance) callFast(f api.Function, arguments ...uint64) (uint32, error) {
	n := copy(i.stack[:], arguments)
	if err := f.CallWithStack(i.ctx, i.stack[:max(n, 1)]); err != nil {
		return 0, i.markBroken(err)
	}
	return uint32(i.stack[0]), nil
}

// callJS calls a JavaScript function. It returns the address of the result or of the thrown value.
func (i *Instance) callJS(function uint32, values ...uint32) (result, thrown uint32, err error) {
	if err := i.writeBuffer(make([]byte, 4*len(values))); err != nil {
		return 0, 0, err
	}
	for n, v := range values {
		i.module.Memory().WriteUint32Le(i.buffer+uint32(4*n), v)
	}
	if result, err = i.callFast(i.call, uint64(i.context), uint64(function), uint64(i.undefined), uint64(len(values)), uint64(i.buffer)); err != nil {
		return 0, 0, err
	}
	if thrown, err = i.callFast(i.resolveException, uint64(i.context), uint64(result)); err == nil && thrown != 0 {
		err = i.free(result)
	}
	return result, thrown, err
}

// makeString creates a JavaScript string.
func (i *Instance) makeString(text []byte) (uint32, error) {
	if err := i.writeBuffer(text); err != nil {
		return 0, err
	}
	return i.callFast(i.newString, uint64(i.context), uint64(i.buffer))
}

// free releases JavaScript values.
func (i *Instance) free(values ...uint32) error {
	for _, v := range values {
		if _, err := i.callFast(i.freeValue, uint64(i.context), uint64(v)); err != nil {
			return err
		}
	}
	return nil
}

// callPrelude calls the prelude's `run` and frees value. It returns the resulting string or the
// address of the thrown value.
func (i *Instance) callPrelude(method string, value uint32) (text []byte, thrown uint32, err error) {
	name, temporary := i.engine.snapshot.callCommand, []uint32{value}
	if method != "call" {
		if name, err = i.makeString([]byte(method)); err != nil {
			return nil, 0, err
		}
		temporary = []uint32{name, value}
	}
	result, thrown, err := i.callJS(i.preludeRun, name, value)
	if err == nil {
		err = i.free(temporary...)
	}
	if err != nil || thrown != 0 {
		return nil, thrown, err
	}
	text, err = i.readString(i.getString, i.freeString, result)
	if freeErr := i.free(result); err == nil {
		err = freeErr
	}
	return text, 0, err
}

// runCommand is like callPrelude, but converts a thrown value to an Error.
func (i *Instance) runCommand(method string, value uint32) ([]byte, error) {
	text, thrown, err := i.callPrelude(method, value)
	if thrown != 0 {
		return nil, i.errorFromThrown(thrown)
	}
	return text, err
}

// readString copies a string out of the module.
func (i *Instance) readString(getString, free api.Function, value uint32) ([]byte, error) {
	address, err := i.callFast(getString, uint64(i.context), uint64(value))
	if err != nil {
		return nil, err
	}
	if address == 0 {
		return nil, i.markBroken(&Error{Reason: Memory, Message: "out of memory"})
	}
	memory := i.module.Memory()
	all, _ := memory.Read(address, memory.Size()-address)
	end := bytes.IndexByte(all, 0)
	if end < 0 || end > i.limits.Result {
		if end < 0 {
			end = len(all)
		}
		err = &Error{Reason: TooLarge, Message: fmt.Sprintf("the function returns or passes %d bytes at once: the limit is %d", end, i.limits.Result)}
		end = 0
	}
	out := bytes.Clone(all[:end])
	if _, freeErr := i.callFast(free, uint64(i.context), uint64(address)); err == nil {
		err = freeErr
	}
	return out, err
}

// Call runs the function with an event, which is JSON.
func (i *Instance) Call(ctx context.Context, event []byte, host Host) (Result, error) {
	return i.invoke(ctx, "call", event, host)
}

// Apply calls a named export with a JSON array of arguments and without a database.
func (i *Instance) Apply(ctx context.Context, name string, arguments []byte, host Host) (Result, error) {
	quoted, err := json.Marshal(name)
	if err != nil {
		return Result{}, err
	}
	return i.invoke(ctx, "apply", slices.Concat([]byte("["), quoted, []byte(","), arguments, []byte("]")), host)
}

// invoke runs one call.
func (i *Instance) invoke(ctx context.Context, method string, input []byte, host Host) (Result, error) {
	input = annotateLargeIntegers(input)
	i.beginCall(ctx, host)
	seed := i.randomState()
	out, err := i.runToCompletion(method, input)
	unhandled := !i.broken && i.rejections.hasUnhandled()
	if unhandled {
		if logErr := i.logRejections(); err == nil && logErr != nil {
			out, err = nil, logErr
		}
	}
	if (err != nil || unhandled) && !i.broken && i.hasJobs() { // pending jobs must not run in another call's transaction
		i.broken = true
	}
	if i.action && !i.broken {
		i.endAction()
	}
	i.globals.native.Release()
	i.pause()
	r := Result{Value: out, Logs: i.current.logs.lines, Time: i.current.used}
	r.Repeatable = err != nil && !i.current.varies && !i.module.IsClosed() && i.randomState() == seed
	i.current.callerCtx, i.current.host = nil, nil
	return r, err
}

// hasJobs reports whether promise reactions or tasks are pending.
func (i *Instance) hasJobs() bool {
	pending, err := i.callFast(i.jobPending, uint64(i.runtime))
	return err != nil || pending != 0 || i.hasTasks()
}

// runToCompletion calls the function and then runs all promise reactions, including those
// that the result does not depend on.
func (i *Instance) runToCompletion(method string, text []byte) ([]byte, error) {
	input, err := i.makeString(text)
	if err != nil {
		return nil, err
	}
	out, err := i.runCommand(method, input)
	if err != nil || len(out) > 0 && !i.hasJobs() {
		return out, err
	}
	if err := i.runEventLoop(); err != nil {
		return nil, err
	}
	if input, err = i.makeString(nil); err != nil {
		return nil, err
	}
	switch {
	case i.current.stopped: // the call is out of time or canceled, so "stop" throws
		return i.runCommand("stop", input)
	case len(out) == 0: // the function is asynchronous
		return i.runCommand("settle", input) // returns the value of its promise, or throws the rejection
	}
	if _, err := i.runCommand("check", input); err != nil { // throws if an async callback of forEach has failed
		return nil, err
	}
	return out, nil
}

// runMicrotasks runs promise reactions until none is pending.
func (i *Instance) runMicrotasks() error {
	const all = 1<<32 - 1
	ran, err := i.callExport("QTS_ExecutePendingJob", uint64(i.runtime), all, uint64(i.jobContext))
	if err != nil {
		return i.markBroken(err)
	}
	return i.free(ran)
}
