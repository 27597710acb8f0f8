package interp

import (
	"fmt"
	"slices"
)

const (
	// MaxResults bounds the values that a native function may return.
	MaxResults = 1 << 18

	maxStackSlots = 1 << 20
	maxNesting    = 5000 // of the calls by native functions, metamethods and loops
	// maxDepth bounds the Go stacks of a run, in closures of about 100 bytes. A simple function can recurse 20,000 times.
	maxDepth     = 300_000
	callDepth    = 4 // what a call takes of maxDepth besides the height of its function
	stepsPerPoll = 1 << 8
)

// Limiter enforces the limits of a run by calling Machine.Abort.
type Limiter interface {
	// Poll is called regularly while code runs.
	Poll()
	// Reserve is called before an allocation whose size the script chooses.
	Reserve(bytes float64)
}

// Error is what a script has thrown.
type Error struct {
	Value Value
	Line  int // of the innermost Lua function, or 0
}

// Machine runs functions, one run at a time. It is not safe for concurrent use.
type Machine struct {
	Globals         *Table
	StringMetatable *Table

	thread
	limiter    Limiter
	err        *Error // not yet caught
	aborted    bool   // err cannot be caught
	steps      uint
	label      string                  // of the goto that is leaving its block
	depth      int                     // the used part of maxDepth, also by suspended coroutines
	nesting    int                     // the used part of maxNesting
	coroutines map[*Coroutine]struct{} // those that have a goroutine
}

// thread is the state of the main program or of a coroutine.
type thread struct {
	frame
	stack     []Value
	calls     []activation
	results   int        // where the results of a return statement start
	coroutine *Coroutine // nil in the main program
}

// frame is the state of the running function.
type frame struct {
	base     int // the slot of the first local or argument
	count    int // of a native function's arguments
	upvalues []*cell
	varargs  []Value
}

type activation struct {
	from      *site // nil if a native function has made the call
	tailCalls int
}

// origin names the variable or field that a value came from.
type origin struct{ kind, name string }

// site is a place in the source at which an operation can fail, with the origin of its operand.
type site struct {
	chunk string
	line  int
	origin
}

// prefix returns what an error at the site starts with.
func (at *site) prefix() string {
	if at == nil {
		return ""
	}
	return fmt.Sprintf("%s:%d: ", at.chunk, at.line)
}

// NewMachine returns a machine without globals.
func NewMachine(limiter Limiter) *Machine {
	return &Machine{Globals: &Table{}, limiter: limiter, coroutines: map[*Coroutine]struct{}{}}
}

// Run calls a function, and returns its first result or what it has thrown. It ends all coroutines, and keeps no value of the run.
func (m *Machine) Run(f *Function) (Value, *Error) {
	defer m.reset()
	m.err, m.aborted = nil, false
	result := m.Call(f)
	return result, m.err
}

func (m *Machine) reset() {
	const keptSlots = 1 << 8
	stack, calls := m.stack[:0], m.calls[:0]
	m.Abort()
	for c := range m.coroutines {
		m.thread = c.thread
		c.stop()
	}
	clear(m.coroutines)
	if m.thread, m.depth, m.nesting = (thread{}), 0, 0; cap(stack) <= keptSlots {
		clear(stack[:cap(stack)])
		m.stack, m.calls = stack, calls
	}
}

// Abort ends the run with an error that the script cannot catch.
func (m *Machine) Abort() { m.err, m.aborted = &Error{}, true }

// Failed reports whether an error is on its way to a protected call.
func (m *Machine) Failed() bool { return m.err != nil }

// Step counts a unit of work against the limits. It reports whether the run may go on.
func (m *Machine) Step() bool {
	if m.steps++; m.steps%stepsPerPoll == 0 {
		m.limiter.Poll()
	}
	return m.err == nil
}

// Reserve reports whether the run may go on to allocate so many bytes at once.
func (m *Machine) Reserve(bytes float64) bool {
	if m.err == nil {
		m.limiter.Reserve(bytes)
	}
	return m.err == nil
}

// Throw raises a value as an error, unless the machine has failed already. Its result lets a native function end with a return.
func (m *Machine) Throw(v Value) int {
	m.throwAt(nil, v)
	return 0
}

func (m *Machine) throwAt(at *site, v Value) {
	if m.err != nil {
		return
	}
	for i := len(m.calls) - 1; at == nil && i >= 0; i-- {
		at = m.calls[i].from
	}
	if m.err = (&Error{Value: v}); at != nil {
		m.err.Line = at.line
	}
}

func (m *Machine) failAt(at *site, format string, args ...any) {
	if m.err == nil {
		m.throwAt(at, at.prefix()+fmt.Sprintf(format, args...))
	}
}

// failType raises the error for an operand of the wrong type. It returns nil as the value of the operation.
func (m *Machine) failType(at *site, operation string, v Value) Value {
	if at != nil && at.kind != "" {
		m.failAt(at, "attempt to %s %s '%s' (a %s value)", operation, at.kind, at.name, TypeName(v))
	} else {
		m.failAt(at, "attempt to %s a %s value", operation, TypeName(v))
	}
	return nil
}

// Where returns the place of a caller of the running native function, as the start of an error. The direct caller has level 1.
func (m *Machine) Where(level int) string {
	for _, a := range slices.Backward(m.calls) {
		// Each function that a tail call has replaced counts as a level without a place.
		if level -= a.tailCalls + 1; level == 0 {
			return a.from.prefix()
		}
	}
	return ""
}

// Push pushes values, and returns their number.
func (m *Machine) Push(values ...Value) int {
	m.stack = append(m.stack, values...)
	return len(values)
}

// setTop drops values or adds nils, until the stack has the given length.
func (m *Machine) setTop(top int) {
	for len(m.stack) < top {
		m.stack = append(m.stack, nil)
	}
	m.stack = m.stack[:top]
}

// popFirst pops the values from top on, and returns the first or nil.
func (m *Machine) popFirst(top int) (v Value) {
	if len(m.stack) > top {
		v = m.stack[top]
	}
	m.stack = m.stack[:top]
	return v
}

// Call calls a value with arguments, and returns its first result.
func (m *Machine) Call(call ...Value) Value { return m.callMetamethod(nil, call...) }

// Protect calls a value with arguments. It returns the results, or else what the call has thrown.
func (m *Machine) Protect(call ...Value) (results []Value, thrown *Error) {
	if m.err != nil { // the error is not the call's, so it stays
		return nil, m.err
	}
	top := len(m.stack)
	m.Push(call...)
	m.callNested(top, nil)
	results, m.stack = slices.Clone(m.stack[top:]), m.stack[:top]
	return results, m.catch()
}

// catch returns the current error, and clears it unless the run is aborted.
func (m *Machine) catch() *Error {
	thrown := m.err
	if !m.aborted {
		m.err = nil
	}
	return thrown
}

// callNested is call for a caller that a coroutine cannot yield across.
func (m *Machine) callNested(top int, from *site) {
	if m.nesting++; m.nesting >= maxNesting {
		m.failAt(from, "C stack overflow")
	}
	m.call(top, from)
	m.nesting--
}

// callee returns the function to run for the value at top, and inserts it there if it is a metamethod. It returns nil after an error.
func (m *Machine) callee(top int, from *site) *Function {
	f, isFunction := m.stack[top].(*Function)
	if !isFunction {
		if f, isFunction = m.Metafield(m.stack[top], "__call").(*Function); isFunction {
			m.stack = slices.Insert(m.stack, top, Value(f))
		} else {
			m.failType(from, "call", m.stack[top])
		}
	}
	if !m.Step() {
		return nil
	}
	return f
}

// call replaces the value at top and its arguments by its results. After an error there are none.
func (m *Machine) call(top int, from *site) {
	f := m.callee(top, from)
	if f == nil {
		m.stack = m.stack[:top]
		return
	}
	caller := m.frame
	m.calls = append(m.calls, activation{from: from})
	if f.native != nil {
		m.frame = frame{base: top + 1, count: len(m.stack) - top - 1}
		count := f.native(m)
		m.results = len(m.stack) - count
	} else {
		for m.runClosure(f, top+1, from) == tailCall {
			m.moveResults(top)
			f = m.stack[top].(*Function)
			m.calls[len(m.calls)-1].tailCalls++
		}
	}
	if m.err != nil {
		m.results = len(m.stack)
	}
	m.moveResults(top)
	m.frame, m.calls = caller, m.calls[:len(m.calls)-1]
}

func (m *Machine) moveResults(top int) { m.stack = append(m.stack[:top], m.stack[m.results:]...) }

// runClosure runs a Lua function whose arguments start at base.
func (m *Machine) runClosure(f *Function, base int, from *site) outcome {
	code := f.code
	if m.depth+code.height > maxDepth || len(m.stack) > maxStackSlots {
		m.failAt(from, "stack overflow")
		return returned
	}
	m.frame = frame{base: base, upvalues: f.upvalues}
	m.bindArguments(code)
	m.depth += code.height + callDepth
	end := code.body(m)
	m.depth -= code.height + callDepth
	if end == proceed {
		m.results = len(m.stack)
	}
	return end
}

func (m *Machine) bindArguments(code *prototype) {
	if extra := m.base + len(code.parameters); len(m.stack) > extra {
		if code.isVararg {
			m.varargs = slices.Clone(m.stack[extra:])
		}
		m.stack = m.stack[:extra]
	}
	m.setTop(m.base + code.slots)
	for _, v := range code.parameters {
		v.declare(m, m.stack[m.base+v.slot])
	}
	if code.fillsArg {
		t := &Table{}
		t.resize(len(m.varargs), 1)
		copy(t.array, m.varargs)
		t.Set("n", float64(len(m.varargs)))
		code.argTable.declare(m, t)
	} else if code.argTable != nil {
		code.argTable.declare(m, nil)
	}
}
