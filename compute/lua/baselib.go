package lua

import (
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/compute/lua/interp"
)

// openBase creates the global functions.
func (s *state) openBase() {
	globals := s.machine.Globals
	globals.Set("_VERSION", "Lua 5.1")
	setFunctions(globals, functions{
		"assert": func(l *interp.Machine) int {
			if !interp.Truthy(l.CheckAny(1)) {
				return l.Fail("%s", l.OptString(2, "assertion failed!"))
			}
			return l.ArgCount()
		},
		"error": func(l *interp.Machine) int {
			level := l.OptInt(2, 1)
			if text, ok := interp.ToString(l.Arg(1)); ok && level > 0 {
				return l.Throw(l.Where(level) + text)
			}
			return l.Throw(l.Arg(1))
		},
		"rawequal": func(l *interp.Machine) int { return l.Push(l.CheckAny(1) == l.CheckAny(2)) },
		"rawget":   func(l *interp.Machine) int { return l.Push(l.CheckTable(1).Get(l.CheckAny(2))) },
		"rawset": func(l *interp.Machine) int {
			l.RawSet(l.CheckTable(1), l.CheckAny(2), l.CheckAny(3))
			return l.Push(l.Arg(1))
		},
		"type":         func(l *interp.Machine) int { return l.Push(interp.TypeName(l.CheckAny(1))) },
		"getmetatable": getMetatable,
		"setmetatable": setMetatable,
		"loadstring":   loadString,
		"next":         next,
		"pcall":        pcall,
		"xpcall":       xpcall,
		"select":       selectArguments,
		"tonumber":     toNumber,
		"tostring":     toString,
		"unpack":       unpack,
	})
	nextEntry, nextElement := interp.NewFunction(next), interp.NewFunction(func(l *interp.Machine) int {
		i := l.CheckInt(2) + 1
		if v := l.CheckTable(1).GetInt(i); v != nil {
			return l.Push(float64(i), v)
		}
		return 0
	})
	setFunctions(globals, functions{
		"pairs":  func(l *interp.Machine) int { return l.Push(nextEntry, l.CheckTable(1), nil) },
		"ipairs": func(l *interp.Machine) int { return l.Push(nextElement, l.CheckTable(1), 0.0) },
	})
	s.library("coroutine", interp.CoroutineLibrary())
}

// describe returns the text of a thrown value without running code of the script.
func describe(v interp.Value) string {
	if text, ok := plainText(v); ok {
		return text
	}
	return "the script threw a " + interp.TypeName(v)
}

// plainText is tostring for the values that have no address.
func plainText(v interp.Value) (string, bool) {
	switch v := v.(type) {
	case nil:
		return "nil", true
	case bool:
		return fmt.Sprint(v), true
	case interp.Null:
		return "userdata: (nil)", true
	}
	return interp.ToString(v)
}

func toString(l *interp.Machine) int {
	v := l.CheckAny(1)
	if method := l.Metafield(v, "__tostring"); method != nil {
		return l.Push(l.Call(method, v))
	}
	if text, ok := plainText(v); ok {
		return l.Push(text)
	}
	return l.Push(fmt.Sprintf("%s: %p", interp.TypeName(v), v))
}

func getMetatable(l *interp.Machine) int {
	meta := l.Metatable(l.CheckAny(1))
	if meta == nil {
		return l.Push(nil)
	}
	if substitute := meta.Get("__metatable"); substitute != nil {
		return l.Push(substitute)
	}
	return l.Push(meta)
}

func setMetatable(l *interp.Machine) int {
	t := l.CheckTable(1)
	switch meta, isTable := l.Arg(2).(*interp.Table); {
	case l.ArgCount() < 2 || !isTable && l.Arg(2) != nil:
		l.FailArg(2, "nil or table expected")
	case l.Metafield(t, "__metatable") != nil:
		l.Fail("cannot change a protected metatable")
	case l.Writable(t):
		t.Metatable = meta
	}
	return l.Push(t)
}

func loadString(l *interp.Machine) int {
	source := l.CheckString(1)
	code, err := interp.Compile(source, chunkLabel(l.OptString(2, source)))
	if err != nil {
		return l.Push(nil, err.Error())
	}
	return l.Push(code)
}

// chunkLabel returns how errors name a chunk of loadstring.
func chunkLabel(name string) string {
	const maxName, maxQuoted = 59, 43
	if strings.HasPrefix(name, "=") || strings.HasPrefix(name, "@") {
		return name[1:min(len(name), 1+maxName)]
	}
	if end := min(strings.IndexAny(name+"\n", "\r\n"), maxQuoted); end < len(name) {
		name = name[:end] + "..."
	}
	return `[string "` + name + `"]`
}

func next(l *interp.Machine) int {
	switch key, v, ok := l.CheckTable(1).Next(l.Arg(2)); {
	case !ok:
		return l.Throw("invalid key to 'next'")
	case key == nil:
		return l.Push(nil)
	default:
		return l.Push(key, v)
	}
}

func pcall(l *interp.Machine) int {
	l.CheckAny(1)
	results, thrown := l.Protect(l.Args(1)...)
	if thrown == nil {
		return l.Push(true) + l.Push(results...)
	}
	t, isTable := thrown.Value.(*interp.Table)
	if !isTable {
		return l.Push(false, thrown.Value)
	}
	// Scripts for Redis 6 expect the text of an error reply. For another table, Redis returns its field as a third value.
	field := l.Index(t, "err")
	if _, isText := interp.ToString(field); isText {
		return l.Push(false, field)
	}
	return l.Push(false, t, field)
}

func xpcall(l *interp.Machine) int {
	handler := l.CheckAny(2)
	results, thrown := l.Protect(l.Arg(1))
	if thrown == nil {
		return l.Push(true) + l.Push(results...)
	}
	if results, thrown = l.Protect(handler, thrown.Value); thrown != nil {
		return l.Push(false, "error in error handling")
	}
	return l.Push(false, append(results, nil)[0])
}

func selectArguments(l *interp.Machine) int {
	if text, _ := l.Arg(1).(string); strings.HasPrefix(text, "#") {
		return l.Push(float64(l.ArgCount() - 1))
	}
	first := min(l.CheckInt(1), l.ArgCount())
	if first < 0 {
		first += l.ArgCount()
	}
	if first < 1 {
		return l.FailArg(1, "index out of range")
	}
	return l.ArgCount() - first // the last arguments are the results
}

func unpack(l *interp.Machine) int {
	t := l.CheckTable(1)
	first, last := l.OptInt(2, 1), l.OptInt(3, t.Len())
	if first > last {
		return 0
	}
	if uint(last-first) >= interp.MaxResults {
		return l.Fail("too many results to unpack")
	}
	for i := range last - first + 1 {
		l.Push(t.GetInt(first + i))
	}
	return last - first + 1
}
