package lua

import (
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/compute/lua/interp"
	"github.com/selvedge-db/selvedge/redis"
)

const chunkName = "user_script"

type functions = map[string]interp.Native

// state is the interpreter of one owner. A script can change nothing in it, so it serves one run after another.
type state struct {
	machine  *interp.Machine
	compiled lru[*interp.Function] // by SHA-1
	run      run
}

func newState() *state {
	s := &state{}
	s.machine = interp.NewMachine(&s.run)
	s.openBase()
	s.openStrings()
	s.openTables()
	s.openMath()
	s.openBit()
	s.openRedis()
	s.openJSON()
	s.openMessagePack()
	s.openStruct()
	globals := s.machine.Globals
	globals.Set("_G", globals)
	globals.Metatable = readOnly(functions{"__index": func(l *interp.Machine) int {
		return l.Fail("Script attempted to access nonexistent global variable '%s'", l.CheckString(2))
	}})
	globals.ReadOnly = true
	return s
}

// setFunctions adds functions in the order of their names, so that pairs gives the same order in every process.
func setFunctions(t *interp.Table, all functions) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t.Set(name, interp.NewFunction(all[name]))
	}
}

// readOnly returns a table of functions that a script cannot change.
func readOnly(all functions) *interp.Table {
	t := &interp.Table{ReadOnly: true}
	setFunctions(t, all)
	return t
}

// library creates a global table of functions.
func (s *state) library(name string, all functions) *interp.Table {
	t := readOnly(all)
	s.machine.Globals.Set(name, t)
	return t
}

// eval compiles a script if needed. With an event it also runs it.
func (s *state) eval(sha string, event []byte) redis.Reply {
	defer func() {
		if cause := recover(); cause != nil { // without a child process, a mistake here would end the location
			s.run.kill("the interpreter failed: %v", cause)
		}
	}()
	code := s.compiled.get(sha)
	if code == nil {
		source := string(s.run.host.Ask(methodSource, nil))
		if s.run.Poll(); s.run.killed != nil { // a cancelled call gets no source
			return redis.Reply{}
		}
		var err error
		if code, err = interp.Compile(source, chunkName); err != nil {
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
	globals := s.machine.Globals
	globals.Set("KEYS", s.toLua(input.Items[0]))
	globals.Set("ARGV", s.toLua(input.Items[1]))
	result, thrown := s.machine.Run(code)
	globals.Set("KEYS", nil)
	globals.Set("ARGV", nil)
	if thrown != nil {
		text, isReply := stringField(thrown.Value, "err")
		if !isReply {
			text = "ERR " + describe(thrown.Value)
		}
		return redis.Error(oneLine(fmt.Sprintf("%.4096s script: %s, on @%s:%d.", text, sha, chunkName, thrown.Line)))
	}
	budget := s.run.limits.Result
	return s.toReply(result, 0, &budget)
}
