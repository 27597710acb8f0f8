package lua

import (
	"errors"
	"fmt"
	"strings"

	glua "github.com/yuin/gopher-lua"

	"github.com/selvedge-db/selvedge/redis"
)

const (
	chunkName         = "user_script"
	maxProtectedDepth = 200 // of nested pcall, like LUAI_MAXCCALLS
	maxCallDepth      = 8000
	maxStackSlots     = 1 << 18
)

type functions = map[string]glua.LGFunction

// state is the interpreter of one owner. A script can change nothing in it, so it serves one run after another.
type state struct {
	root     *glua.LState                  // creates values and threads, and runs nothing
	globals  *glua.LTable                  // scripts see root.Env, its read-only view
	views    map[*glua.LTable]*glua.LTable // the table behind each read-only view
	threads  []*glua.LState                // idle threads for protected calls
	depth    int                           // of protected calls
	line     int                           // of the last error
	onError  *glua.LFunction               // sets line
	compiled lru[*glua.FunctionProto]      // by SHA-1
	run      run
}

func newState() *state {
	l := glua.NewState(glua.Options{SkipOpenLibs: true, CallStackSize: maxCallDepth, MinimizeStackMemory: true,
		RegistrySize: 256, RegistryGrowStep: 1024, RegistryMaxSize: maxStackSlots})
	s := &state{root: l, globals: l.NewTable(), views: map[*glua.LTable]*glua.LTable{}}
	for _, open := range []glua.LGFunction{glua.OpenBase, glua.OpenTable, glua.OpenString, glua.OpenMath, glua.OpenCoroutine} {
		open(l)
	}
	for _, name := range strings.Fields("_VERSION assert getmetatable ipairs next pairs rawequal rawget rawset select setmetatable type unpack table string math coroutine") {
		s.globals.RawSetString(name, l.GetGlobal(name))
	}
	s.openBase()
	s.openStrings()
	s.openTables()
	s.openMath()
	s.openRedis()
	s.openJSON()
	s.protectGlobals()
	s.onError = l.NewFunction(func(l *glua.LState) int {
		s.line = currentLine(l)
		return 1
	})
	return s
}

// library adds functions to a global table, which it creates if needed.
func (s *state) library(name string, all functions) *glua.LTable {
	t, exists := s.globals.RawGetString(name).(*glua.LTable)
	if !exists {
		t = s.root.NewTable()
		s.globals.RawSetString(name, t)
	}
	return s.root.SetFuncs(t, all)
}

// before makes a function of the interpreter's library call prepare first.
func before(library *glua.LTable, name string, prepare func(l *glua.LState)) {
	f := library.RawGetString(name).(*glua.LFunction)
	original := f.GFunction
	f.GFunction = func(l *glua.LState) int {
		prepare(l)
		return original(l)
	}
}

// protectGlobals replaces the globals and libraries by read-only views. A view is an empty table, so that each assignment reaches __newindex.
func (s *state) protectGlobals() {
	l := s.root
	refuse := func(l *glua.LState) int { return fail(l, "Attempt to modify a readonly table") }
	view := func(t *glua.LTable) *glua.LTable {
		v, meta := l.NewTable(), l.SetFuncs(l.NewTable(), functions{"__newindex": refuse})
		meta.RawSetString("__index", t)
		meta.RawSetString("__metatable", glua.LFalse)
		v.Metatable, s.views[v] = meta, t
		return v
	}
	requireWritable := func(l *glua.LState) {
		if s.views[l.CheckTable(1)] != nil {
			refuse(l)
		}
	}
	before(s.globals, "rawset", requireWritable)
	before(s.globals, "setmetatable", requireWritable) // the interpreter would also set that of all numbers or strings
	before(s.library("table", nil), "insert", requireWritable)
	for _, name := range []string{"rawget", "next", "pairs"} {
		before(s.globals, name, func(l *glua.LState) { s.readThrough(l, name == "pairs") })
	}
	stringMeta := l.SetFuncs(l.NewTable(), stringArithmetic())
	for _, name := range strings.Fields("table string math coroutine redis cjson bit") {
		s.globals.RawSetString(name, view(s.library(name, nil)))
	}
	stringMeta.RawSetString("__index", s.globals.RawGetString("string"))
	stringMeta.RawSetString("__metatable", view(stringMeta))
	l.SetMetatable(glua.LString(""), stringMeta)
	s.globals.Metatable = l.SetFuncs(l.NewTable(), functions{"__index": missingGlobal})
	l.Env = view(s.globals)
	s.globals.RawSetString("_G", l.Env)
}

// readThrough replaces a first argument that is a view by its table. A function that returns its argument must get a copy.
func (s *state) readThrough(l *glua.LState, copied bool) {
	t := s.views[l.CheckTable(1)]
	if t == nil {
		return
	}
	if copied {
		clone := l.NewTable()
		t.ForEach(clone.RawSet)
		t = clone
	}
	l.Replace(1, t)
}

func missingGlobal(l *glua.LState) int {
	name := checkString(l, 2)
	if name == "cmsgpack" || name == "struct" {
		return fail(l, "the library %s is not supported; use cjson", name)
	}
	return fail(l, "Script attempted to access nonexistent global variable '%s'", name)
}

// fail raises an error. Its result only lets a function end with a return statement.
func fail(l *glua.LState, format string, args ...any) int {
	l.RaiseError("%s", fmt.Sprintf(format, args...))
	return 0
}

func push(l *glua.LState, values ...glua.LValue) int {
	for _, v := range values {
		l.Push(v)
	}
	return len(values)
}

func arguments(l *glua.LState, from int) (values []glua.LValue) {
	for i := from; i <= l.GetTop(); i++ {
		values = append(values, l.Get(i))
	}
	return values
}

// currentLine returns the line of the innermost Lua function, or 0.
func currentLine(l *glua.LState) int {
	for level := range maxProtectedDepth {
		frame, found := l.GetStack(level)
		if !found {
			break
		}
		if _, err := l.GetInfo("l", frame, nil); err == nil && frame.CurrentLine > 0 {
			return frame.CurrentLine
		}
	}
	return 0
}

// protect calls a function, and returns its results or else what it has thrown. The call has its own thread, because
// the interpreter detaches all upvalues of a thread from their variables at an error, also those of the callers.
func (s *state) protect(onError *glua.LFunction, call ...glua.LValue) (results []glua.LValue, thrown glua.LValue) {
	if s.depth == maxProtectedDepth {
		return nil, glua.LString("C stack overflow")
	}
	var thread *glua.LState
	if last := len(s.threads) - 1; last >= 0 {
		thread, s.threads = s.threads[last], s.threads[:last]
	} else {
		thread, _ = s.root.NewThread() // the root has no context to cancel
		thread.SetContext(&s.run)
	}
	s.depth++
	err := thread.PCall(push(thread, call...)-1, glua.MultRet, onError)
	s.depth--
	if failure := (*glua.ApiError)(nil); errors.As(err, &failure) {
		return nil, failure.Object
	}
	results = arguments(thread, 1)
	thread.SetTop(0)
	s.threads = append(s.threads, thread)
	return results, nil
}

// eval compiles a script if needed. With an event it also runs it.
func (s *state) eval(sha string, event []byte) redis.Reply {
	code := s.compiled.get(sha)
	if code == nil {
		source := string(s.run.host.Ask(methodSource, nil))
		if s.run.checkTime(); s.run.killed != nil { // a cancelled call gets no source
			return redis.Reply{}
		}
		var err error
		if code, err = compile(source, chunkName); err != nil {
			return redis.Error(oneLine("ERR Error compiling script (new function): " + err.Error()))
		}
		s.compiled.add(sha, code, len(source)+scriptEntryBytes, maxOwnerBytes)
	}
	if len(event) == 0 {
		return redis.OK()
	}
	input, err := decodeReply(event)
	if err != nil || len(input.Items) != 2 {
		s.run.kill("%v", errMalformed)
		return redis.Reply{}
	}
	s.globals.RawSetString("KEYS", s.toLua(input.Items[0]))
	s.globals.RawSetString("ARGV", s.toLua(input.Items[1]))
	results, thrown := s.protect(s.onError, s.root.NewFunctionFromProto(code))
	s.globals.RawSetString("KEYS", glua.LNil)
	s.globals.RawSetString("ARGV", glua.LNil)
	if thrown != nil {
		text, isReply := stringField(thrown, "err")
		if !isReply {
			text = "ERR " + describe(thrown)
		}
		return redis.Error(oneLine(fmt.Sprintf("%.4096s script: %s, on @%s:%d.", text, sha, chunkName, s.line)))
	}
	if len(results) == 0 {
		return redis.Reply{}
	}
	budget := s.run.limits.Result
	return s.toReply(results[0], 0, &budget)
}
