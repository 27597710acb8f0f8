package lua

import (
	"sort"
	"strings"

	glua "github.com/yuin/gopher-lua"
)

// openBase adds the global functions that gopher-lua has in another form than Redis.
func (s *state) openBase() {
	s.root.SetFuncs(s.globals, functions{
		concatName: s.concat,
		boundName: func(l *glua.LState) int {
			n, ok := toNumber(l.Get(1))
			if !ok {
				return fail(l, "'for' bounds must be numbers")
			}
			return push(l, glua.LNumber(n))
		},
		"tonumber": luaToNumber,
		"tostring": func(l *glua.LState) int {
			if text, ok := toString(l.CheckAny(1)); ok {
				return push(l, glua.LString(text))
			}
			return push(l, l.ToStringMeta(l.Get(1)))
		},
		"error": func(l *glua.LState) int {
			thrown, level := l.Get(1), optInt(l, 2, 1)
			if text, ok := toString(thrown); ok && level > 0 {
				if place := l.Where(level); place != "" && !strings.HasPrefix(place, "[G]") {
					text = place + " " + text
				}
				thrown = glua.LString(text)
			}
			l.Error(thrown, 0)
			return 0
		},
		"pcall":  s.pcall,
		"xpcall": s.xpcall,
		"loadstring": func(l *glua.LState) int {
			code, err := compile(checkString(l, 1), l.OptString(2, "[string]"))
			if err != nil {
				return push(l, glua.LNil, glua.LString(err.Error()))
			}
			return push(l, s.root.NewFunctionFromProto(code))
		},
	})
	before(s.globals, "assert", func(l *glua.LState) {
		if !l.ToBool(1) {
			fail(l, "%s", l.OptString(2, "assertion failed!"))
		}
	})
	coerce(s.globals, "unpack", "-nn")
	coroutines := s.library("coroutine", nil)
	for _, name := range []string{"create", "wrap"} {
		original := coroutines.RawGetString(name).(*glua.LFunction).GFunction
		s.library("coroutine", functions{name: func(l *glua.LState) int {
			original(l)
			created := l.Get(-1)
			if wrapper, ok := created.(*glua.LFunction); ok {
				created = wrapper.Upvalues[0].Value()
			}
			created.(*glua.LState).SetContext(&s.run) // a derived context would not count instructions
			return 1
		}})
	}
}

// describe returns the text of a thrown value without running code of the script.
func describe(v glua.LValue) string {
	if text, ok := toString(v); ok {
		return text
	}
	if v.Type() == glua.LTNil || v.Type() == glua.LTBool {
		return v.String()
	}
	return "the script threw a " + v.Type().String()
}

func (s *state) pcall(l *glua.LState) int {
	l.CheckAny(1)
	results, thrown := s.protect(nil, arguments(l, 1)...)
	if thrown == nil {
		return push(l, glua.LTrue) + push(l, results...)
	}
	if text, isReply := stringField(thrown, "err"); isReply { // scripts for Redis 6 expect a string
		thrown = glua.LString(text)
	}
	return push(l, glua.LFalse, thrown)
}

func (s *state) xpcall(l *glua.LState) int {
	handler := l.CheckAny(2)
	results, thrown := s.protect(nil, l.Get(1))
	if thrown == nil {
		return push(l, glua.LTrue) + push(l, results...)
	}
	if results, thrown = s.protect(nil, handler, thrown); thrown != nil {
		return push(l, glua.LFalse, glua.LString("error in error handling"))
	}
	return push(l, glua.LFalse, append(results, glua.LNil)[0])
}

// reserve kills a script that is about to allocate more than its limit at once. The check of the heap would come too late.
func (s *state) reserve(l *glua.LState, bytes float64) {
	if bytes > float64(s.run.limits.Memory) {
		s.run.kill("it needed more than %d bytes of memory", s.run.limits.Memory)
		fail(l, "killed")
	}
}

func (s *state) join(l *glua.LState, parts []string, separator string) glua.LString {
	size := 0
	for _, part := range parts {
		size += len(part) + len(separator)
	}
	s.reserve(l, float64(size))
	return glua.LString(strings.Join(parts, separator))
}

// concat is the operator "..", for a chain of operands.
func (s *state) concat(l *glua.LState) int {
	parts := make([]string, 0, 8)
	for i := 1; i <= l.GetTop(); i++ {
		if text, ok := toString(l.Get(i)); ok {
			parts = append(parts, text)
		}
	}
	if len(parts) == l.GetTop() {
		return push(l, s.join(l, parts, ""))
	}
	for l.GetTop() > 1 {
		left, right := l.Get(-2), l.Get(-1)
		l.Pop(2)
		a, leftIsText := toString(left)
		b, rightIsText := toString(right)
		if leftIsText && rightIsText {
			l.Push(s.join(l, []string{a, b}, ""))
			continue
		}
		method := l.GetMetaField(left, "__concat")
		if method == glua.LNil {
			method = l.GetMetaField(right, "__concat")
		}
		if method == glua.LNil {
			if leftIsText {
				left = right
			}
			return fail(l, "attempt to concatenate a %s value", left.Type())
		}
		l.Call(push(l, method, left, right)-1, 1)
	}
	return 1
}

// openTables replaces the functions that miscount a table whose last elements were set to nil, or that use the stack for each element.
func (s *state) openTables() {
	s.library("table", functions{"concat": s.tableConcat, "remove": tableRemove, "sort": tableSort, "insert": tableInsert})
}

func (s *state) tableConcat(l *glua.LState) int {
	t, separator := l.CheckTable(1), ""
	if l.Get(2) != glua.LNil {
		separator = checkString(l, 2)
	}
	var parts []string
	for i, last := optInt(l, 3, 1), optInt(l, 4, t.Len()); i <= last; i++ {
		v := t.RawGet(glua.LNumber(i))
		text, ok := toString(v)
		if !ok {
			return fail(l, "invalid value (%s) at index %d in table for 'concat'", v.Type(), i)
		}
		parts = append(parts, text)
	}
	return push(l, s.join(l, parts, separator))
}

func tableInsert(l *glua.LState) int {
	switch t := l.CheckTable(1); l.GetTop() {
	case 2:
		t.Append(l.Get(2))
	case 3:
		t.Insert(optInt(l, 2, 0), l.Get(3))
	default:
		return fail(l, "wrong number of arguments to 'insert'")
	}
	return 0
}

func tableRemove(l *glua.LState) int {
	t := l.CheckTable(1)
	size := t.Len()
	if position := optInt(l, 2, size); position >= 1 && position <= size {
		return push(l, t.Remove(position))
	}
	return 0
}

func tableSort(l *glua.LState) int {
	t, less := l.CheckTable(1), l.OptFunction(2, nil)
	values := make([]glua.LValue, t.Len())
	for i := range values {
		values[i] = t.RawGetInt(i + 1)
	}
	sort.Slice(values, func(i, j int) bool {
		if less == nil {
			return l.LessThan(values[i], values[j])
		}
		l.Call(push(l, less, values[i], values[j])-1, 1)
		defer l.Pop(1)
		return l.ToBool(-1)
	})
	for i, v := range values {
		t.RawSetInt(i+1, v)
	}
	return 0
}
