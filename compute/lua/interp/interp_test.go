package interp

import (
	"strings"
	"testing"
)

// Package lua compares the results of programs with those of redis-server. These tests check what that comparison cannot see.

// budget aborts a run after a number of polls, or at a large allocation.
type budget struct {
	machine *Machine
	polls   int
}

func (b *budget) Poll() {
	if b.polls--; b.polls < 0 {
		b.machine.Abort()
	}
}

func (b *budget) Reserve(bytes float64) {
	if bytes > 1<<16 {
		b.machine.Abort()
	}
}

func newMachine(polls int) *Machine {
	b := &budget{polls: polls}
	b.machine = NewMachine(b)
	for name, f := range CoroutineLibrary() {
		b.machine.Globals.Set(name, NewFunction(f))
	}
	return b.machine
}

func run(t *testing.T, m *Machine, source string) (Value, *Error) {
	t.Helper()
	f, err := Compile(source, "test")
	if err != nil {
		t.Fatal(err)
	}
	return m.Run(f)
}

func TestAbortEndsEveryLoop(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"while true do end", "repeat until false", "for i = 1, 1, 0 do end", "for _ in function() return 1 end do end",
		"local function f() return f() end f()", "while true do resume(create(function() while true do end end)) end"} {
		if _, thrown := run(t, newMachine(3), source); thrown == nil {
			t.Errorf("%s has ended without an error", source)
		}
	}
}

func TestRunEndsItsCoroutines(t *testing.T) {
	t.Parallel()
	m := newMachine(100)
	var started *Coroutine
	m.Globals.Set("keep", NewFunction(func(m *Machine) int {
		started = m.coroutine
		return 0
	}))
	if _, thrown := run(t, m, "wrap(function() keep() yield() resumed = true end)()"); thrown != nil {
		t.Fatal(thrown.Value)
	}
	if _, alive := started.next(); alive || m.Globals.Get("resumed") != nil {
		t.Error("the coroutine has outlived its run")
	}
	if result, thrown := run(t, m, "return wrap(function() yield(1) end)()"); result != 1.0 {
		t.Errorf("the next run gave %v, %v", result, thrown)
	}
}

func TestDepthIsBounded(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"return " + strings.Repeat("1 + ", maxHeight) + "1", "return a" + strings.Repeat(".b", maxHeight),
		"function a" + strings.Repeat(".b", maxHeight) + "() end", "return " + strings.Repeat("{", maxSyntaxLevels), strings.Repeat("do ", maxSyntaxLevels+1)} {
		if _, err := Compile(source, "test"); err == nil || !strings.Contains(err.Error(), "too many syntax levels") {
			t.Errorf("%.20s: %v", source, err)
		}
	}
	// Each call lies at the bottom of a tall expression, so the number of calls alone would not bound the stack.
	_, thrown := run(t, newMachine(10), "local function f() return f()"+strings.Repeat(" + 1", maxHeight/2)+" end f()")
	if thrown == nil || thrown.Value != "test:1: stack overflow" {
		t.Errorf("a recursion gave %v", thrown)
	}
}

// FuzzRun requires that no source makes the parser or the machine panic or hang.
func FuzzRun(f *testing.F) {
	f.Add("local t = {1, n = 'a\\65', [2.5] = ...} for k = 1, #t do t[k], t.n = t.n .. k, nil end return t --[==[ ]==]")
	f.Add("local function f(a, ...) repeat local b = yield(a) until not b or a >= 2 return f(-a % 3, arg) end function g:m() end wrap(f)(1)")
	f.Fuzz(func(t *testing.T, source string) {
		if code, err := Compile(source, "test"); err == nil {
			newMachine(4).Run(code)
		}
	})
}
