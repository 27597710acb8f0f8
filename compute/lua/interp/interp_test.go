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
	for _, source := range []string{"while true do end", "repeat until false", "::again:: goto again", "for i = 1, 1, 0 do end", "for _ in function() return 1 end do end",
		"local function f() return f() end f()", "while true do resume(create(function() while true do end end)) end"} {
		if _, thrown := run(t, newMachine(3), source); thrown == nil {
			t.Errorf("%s has ended without an error", source)
		}
	}
}

// Redis refuses these, but release 0.4.0 runs them.
func TestSyntaxOfTheEarlierInterpreter(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]float64{
		"local sum = 0 for i = 1, 5 do if i % 2 == 0 then goto continue end local x = i sum = sum + x ::continue:: end return sum":              9,
		"local n = 0 for i = 1, 3 do while true do n = n + i if n > 4 then goto out end end end ::out:: return n":                               5,
		"local fs, i = {}, 1 ::top:: local x = i fs[i] = function() return x end i = i + 1 if i < 4 then goto top end return fs[1]() + fs[3]()": 4,
		"local n = 1 ::a:: do goto a n = 2 ::a:: end return n":                                                                                  1,
		"local n = 0 if n==0then n = 2 end for i=1,3do n = n + i end return n":                                                                  8,
		";;local n = 1;; return n":                       1,
		"local function f(n) return n end return f\n(2)": 2,
	} {
		if got, thrown := run(t, newMachine(100), source); thrown != nil || got != want {
			t.Errorf("%s gives %v, want %v: %v", source, got, want, thrown)
		}
	}
	for source, want := range map[string]string{
		"goto nowhere":                          "no visible label 'nowhere'",
		"::a:: local f = function() goto a end": "no visible label 'a'",
		"goto a do ::a:: end":                   "no visible label 'a'",
		"::a:: ::a::":                           "already defined",
		"do local y goto a end local x ::a:: return function() return x end": "into the scope of local 'x'",
		"for i = 1, 3 do goto a end local x ::a:: return x":                  "into the scope of local 'x'",
		"repeat goto a local x ::a:: until x":                                "into the scope of local 'x'",
	} {
		if _, err := Compile(source, "test"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s is compiled with %v, want %s", source, err, want)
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
