package quickjs

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/tetratelabs/wazero/api"
)

// Limits bound an instance and its calls.
type Limits struct {
	Memory int           // bytes of the function's data
	Time   time.Duration // that a call computes
	Result int           // bytes of a result, and of what one call of the Host is given
	Asks   int           // calls of the Host by one call
}

// DefaultLimits are those of functions.
func DefaultLimits() Limits {
	return Limits{Memory: 64 << 20, Time: time.Second, Result: 4 << 20, Asks: 10_000}
}

// Host is what a function has besides its event.
type Host interface {
	// Ask does what a function asks for: what names it, arguments are a JSON array. The answer is JSON, empty for undefined, or that of
	// a Failure. It is valid until the next call.
	Ask(what string, arguments []byte) []byte
	// Alive is called several times a second while the function computes.
	Alive()
}

// Result is what a call came to.
type Result struct {
	Value []byte // JSON
	Logs  []Line
	Time  time.Duration // that the call computed
}

// Instance is a function ready to be called. It belongs to one goroutine at a time.
type Instance struct {
	engine *Engine
	limits Limits
	module api.Module
	ctx    context.Context // has the instance as its value, for functions of the host

	// Functions of the module. The runtime needs others for calls during calls.
	call, exception, release, jobPending        api.Function
	newString, text, freeText                   api.Function
	newStringWithin, textWithin, freeTextWithin api.Function
	runtime, context, undefined, run, buffer    uint32 // addresses
	room                                        uint32 // bytes at buffer
	stack                                       [6]uint64
	memory                                      int // bytes that the function's data may have for now
	turn                                        turn
	broken                                      bool
	seeding                                     bool // the engine reads the clock to seed Math.random
}

// turn is the state of one call.
type turn struct {
	caller  context.Context
	host    Host
	loading bool          // the module is run for the first time
	most    time.Duration // that it may compute
	used    time.Duration // that it has computed
	since   mark          // up to which that is counted
	told    time.Duration // when Alive was called last
	asks    int
	stopped bool
	logs    Log
}

type instanceKey struct{}

// JavaScript's kinds of code, for QTS_Eval.
const (
	asScript = 0
	asModule = 1
)

// Load makes an instance of a module in JavaScript, and runs the module. The name stands in errors.
func (e *Engine) Load(ctx context.Context, host Host, name, source string, limits Limits) (*Instance, error) {
	m, err := e.instantiate()
	if err != nil {
		return nil, fmt.Errorf("JavaScript engine: %w", err)
	}
	i := &Instance{engine: e, limits: limits, module: m, memory: limits.Memory}
	i.ctx = context.WithValue(context.Background(), instanceKey{}, i)
	i.begin(ctx, host)
	defer i.pause()
	i.turn.loading = true
	if err := i.prepare(); err != nil {
		i.Close()
		return nil, fmt.Errorf("JavaScript engine: %w", err)
	}
	exports, err := i.eval(name, source, asModule)
	if err == nil {
		_, err = i.do("load", exports)
	}
	if err != nil {
		i.Close()
		return nil, err
	}
	return i, nil
}

// Close frees the instance.
func (i *Instance) Close() { _ = i.module.Close(context.Background()) }

// Broken tells that the instance takes no further calls.
func (i *Instance) Broken() bool { return i.broken }

// Bytes is how much memory the function has taken at most, by the megabyte.
func (i *Instance) Bytes() int { return int(i.module.Memory().Size()) - i.engine.own }

// once calls a function of the module that is needed rarely.
func (i *Instance) once(name string, arguments ...uint64) (uint32, error) {
	out, err := i.module.ExportedFunction(name).Call(i.ctx, arguments...)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", name, err)
	}
	if len(out) == 0 {
		return 0, nil
	}
	return uint32(out[0]), nil
}

// prepare makes the runtime of the function, and runs the prelude.
func (i *Instance) prepare() (err error) {
	f := i.module.ExportedFunction
	i.call, i.exception, i.release = f("QTS_Call"), f("QTS_ResolveException"), f("QTS_FreeValuePointer")
	i.jobPending = f("QTS_IsJobPending")
	i.newString, i.text, i.freeText = f("QTS_NewString"), f("QTS_GetString"), f("QTS_FreeCString")
	i.newStringWithin, i.textWithin, i.freeTextWithin = f("QTS_NewString"), f("QTS_GetString"), f("QTS_FreeCString")
	if i.runtime, err = i.once("QTS_NewRuntime"); err != nil {
		return err
	}
	if _, err = i.once("QTS_RuntimeSetMaxStackSize", uint64(i.runtime), stack); err != nil {
		return err
	}
	if _, err = i.once("QTS_RuntimeEnableInterruptHandler", uint64(i.runtime)); err != nil {
		return err
	}
	i.seeding = true
	i.context, err = i.once("QTS_NewContext", uint64(i.runtime), 0)
	if i.seeding = false; err != nil {
		return err
	}
	if i.undefined, err = i.once("QTS_GetUndefined"); err != nil {
		return err
	}
	begin, err := i.eval("selvedge", i.engine.prelude, asScript)
	if err != nil {
		return err
	}
	if err := i.put([]byte("ask")); err != nil {
		return err
	}
	ask, err := i.once("QTS_NewFunction", uint64(i.context), uint64(i.buffer), 2, 0, 0) // its name, how many arguments it has, no constructor, and a number
	if err != nil {
		return err
	}
	i.run, _, err = i.apply(begin, ask)
	return err
}

// put writes a text with a zero after it into the buffer.
func (i *Instance) put(parts ...[]byte) error {
	size := uint32(0)
	for _, p := range parts {
		size += uint32(len(p)) + 1
	}
	if size > i.room {
		if i.buffer != 0 {
			if _, err := i.once("free", uint64(i.buffer)); err != nil {
				return err
			}
		}
		i.buffer, i.room = 0, 0
		room := max(size, 4<<10)
		at, err := i.once("malloc", uint64(room))
		if err != nil {
			return err
		}
		if at == 0 {
			return &Error{Reason: Memory, Message: "there is no memory for what the function is given"}
		}
		i.buffer, i.room = at, room
	}
	at := i.buffer
	for _, p := range parts {
		i.module.Memory().Write(at, p)
		at += uint32(len(p))
		i.module.Memory().WriteByte(at, 0)
		at++
	}
	return nil
}

// eval runs code and gives the address of what it came to: the value of a script, or what a module exports.
func (i *Instance) eval(name, code string, kind uint64) (uint32, error) {
	if err := i.put([]byte(name), []byte(code)); err != nil {
		return 0, err
	}
	at, err := i.once("QTS_Eval", uint64(i.context), uint64(i.buffer)+uint64(len(name))+1, uint64(len(code)), uint64(i.buffer), 0, kind)
	if err != nil {
		return 0, i.failed(err)
	}
	thrown, err := i.quick(i.exception, uint64(i.context), uint64(at))
	if err != nil || thrown == 0 {
		return at, err
	}
	return 0, i.describe(thrown)
}

// quick calls a function of the module without allocating.
func (i *Instance) quick(f api.Function, arguments ...uint64) (uint32, error) {
	n := copy(i.stack[:], arguments)
	if err := f.CallWithStack(i.ctx, i.stack[:max(n, 1)]); err != nil {
		return 0, i.failed(err)
	}
	return uint32(i.stack[0]), nil
}

// apply calls a JavaScript function with values. It gives the address of the result, or that of what the function threw.
func (i *Instance) apply(function uint32, values ...uint32) (result, thrown uint32, err error) {
	if err := i.put(make([]byte, 4*len(values))); err != nil {
		return 0, 0, err
	}
	for n, v := range values {
		i.module.Memory().WriteUint32Le(i.buffer+uint32(4*n), v)
	}
	if result, err = i.quick(i.call, uint64(i.context), uint64(function), uint64(i.undefined), uint64(len(values)), uint64(i.buffer)); err != nil {
		return 0, 0, err
	}
	if thrown, err = i.quick(i.exception, uint64(i.context), uint64(result)); err == nil && thrown != 0 {
		err = i.free(result)
	}
	return result, thrown, err
}

// string makes a text of the function's.
func (i *Instance) string(text []byte) (uint32, error) {
	if err := i.put(text); err != nil {
		return 0, err
	}
	return i.quick(i.newString, uint64(i.context), uint64(i.buffer))
}

// free lets go of values.
func (i *Instance) free(values ...uint32) error {
	for _, v := range values {
		if _, err := i.quick(i.release, uint64(i.context), uint64(v)); err != nil {
			return err
		}
	}
	return nil
}

// enter calls the prelude's function `run`, and gives the text that it returns, or the address of what it threw. It frees the value.
func (i *Instance) enter(what string, value uint32) (text []byte, thrown uint32, err error) {
	name, err := i.string([]byte(what))
	if err != nil {
		return nil, 0, err
	}
	result, thrown, err := i.apply(i.run, name, value)
	if err == nil {
		err = i.free(name, value)
	}
	if err != nil || thrown != 0 {
		return nil, thrown, err
	}
	text, err = i.read(i.text, i.freeText, result)
	if failed := i.free(result); err == nil {
		err = failed
	}
	return text, 0, err
}

// do is enter with an Error of what was thrown.
func (i *Instance) do(what string, value uint32) ([]byte, error) {
	text, thrown, err := i.enter(what, value)
	if thrown != 0 {
		return nil, i.describe(thrown)
	}
	return text, err
}

// read copies a text out of the module.
func (i *Instance) read(text, free api.Function, value uint32) ([]byte, error) {
	at, err := i.quick(text, uint64(i.context), uint64(value))
	if err != nil {
		return nil, err
	}
	if at == 0 {
		return nil, i.failed(&Error{Reason: Memory, Message: "out of memory"})
	}
	memory := i.module.Memory()
	all, _ := memory.Read(at, memory.Size()-at)
	end := bytes.IndexByte(all, 0)
	if end < 0 || end > i.limits.Result {
		if end < 0 {
			end = len(all)
		}
		err = &Error{Reason: TooMuch, Message: fmt.Sprintf("the function gives %d bytes at once: at most %d are possible", end, i.limits.Result)}
		end = 0
	}
	out := bytes.Clone(all[:end])
	if _, failed := i.quick(free, uint64(i.context), uint64(at)); err == nil {
		err = failed
	}
	return out, err
}

// Call runs the function with an event, which is JSON.
func (i *Instance) Call(ctx context.Context, event []byte, host Host) (Result, error) {
	return i.turnOf(ctx, "call", event, host)
}

// Apply runs a function that the module exports under a name, with the arguments of a JSON array and without a database.
func (i *Instance) Apply(ctx context.Context, name string, arguments []byte, host Host) (Result, error) {
	quoted, err := json.Marshal(name)
	if err != nil {
		return Result{}, err
	}
	return i.turnOf(ctx, "apply", slices.Concat([]byte("["), quoted, []byte(","), arguments, []byte("]")), host)
}

// turnOf runs one call.
func (i *Instance) turnOf(ctx context.Context, what string, given []byte, host Host) (Result, error) {
	given = withIntegers(given)
	i.begin(ctx, host)
	out, err := i.answer(what, given)
	if err != nil && !i.broken && i.hasJobs() { // they must not run in the transaction of another call
		i.broken = true
	}
	i.pause()
	r := Result{Value: out, Logs: i.turn.logs.lines, Time: i.turn.used}
	i.turn.caller, i.turn.host = nil, nil
	return r, err
}

// hasJobs tells whether reactions to promises wait to be run.
func (i *Instance) hasJobs() bool {
	pending, err := i.quick(i.jobPending, uint64(i.runtime))
	return err != nil || pending != 0
}

// answer calls the function, and then runs all reactions to promises, also those that the result does not wait for.
func (i *Instance) answer(what string, text []byte) ([]byte, error) {
	given, err := i.string(text)
	if err != nil {
		return nil, err
	}
	out, err := i.do(what, given)
	if err != nil || len(out) > 0 && !i.hasJobs() {
		return out, err
	}
	if err := i.put(make([]byte, 4)); err != nil {
		return nil, err
	}
	const all = 1<<32 - 1
	ran, err := i.once("QTS_ExecutePendingJob", uint64(i.runtime), all, uint64(i.buffer))
	if err != nil {
		return nil, i.failed(err)
	}
	if err := i.free(ran); err != nil {
		return nil, err
	}
	if given, err = i.string(nil); err != nil {
		return nil, err
	}
	switch {
	case i.turn.stopped:
		return i.do("stop", given)
	case len(out) == 0: // the function is asynchronous
		return i.do("settle", given)
	}
	if _, err := i.do("check", given); err != nil {
		return nil, err
	}
	return out, nil
}
