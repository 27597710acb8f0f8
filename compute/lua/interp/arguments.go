package interp

import "fmt"

// The methods of this file serve the running native function. Its arguments count from 1. A check that fails raises an error, and
// returns an empty value that is safe to use.

// ArgCount returns the number of arguments.
func (m *Machine) ArgCount() int { return m.count }

// Arg returns an argument, or nil.
func (m *Machine) Arg(i int) Value {
	if i > m.count {
		return nil
	}
	return m.stack[m.base+i-1]
}

// Args returns the arguments from one on. The caller must not change or keep the slice.
func (m *Machine) Args(from int) []Value {
	return m.stack[m.base+min(from-1, m.count) : m.base+m.count : m.base+m.count]
}

// Fail raises an error with the place of the caller. Its result lets a native function end with a return.
func (m *Machine) Fail(format string, args ...any) int {
	if m.err != nil {
		return 0
	}
	return m.Throw(m.Where(1) + fmt.Sprintf(format, args...))
}

// FailArg raises an error about an argument.
func (m *Machine) FailArg(i int, problem string) int {
	callee := origin{name: "?"}
	if from := m.calls[len(m.calls)-1].from; from != nil && from.name != "" {
		callee = from.origin
	}
	if callee.kind == "method" {
		if i--; i == 0 {
			return m.Fail("calling '%s' on bad self (%s)", callee.name, problem)
		}
	}
	return m.Fail("bad argument #%d to '%s' (%s)", i, callee.name, problem)
}

func (m *Machine) failArgType(i int, want string) {
	got := "no value"
	if i <= m.count {
		got = TypeName(m.Arg(i))
	}
	m.FailArg(i, want+" expected, got "+got)
}

// CheckAny returns an argument that may be nil, but must be there.
func (m *Machine) CheckAny(i int) Value {
	if i > m.count {
		m.FailArg(i, "value expected")
	}
	return m.Arg(i)
}

// CheckString returns an argument that must be a string or a number.
func (m *Machine) CheckString(i int) string {
	text, ok := ToString(m.Arg(i))
	if !ok {
		m.failArgType(i, "string")
	}
	return text
}

// OptString is CheckString for an argument that may be nil.
func (m *Machine) OptString(i int, fallback string) string {
	if m.Arg(i) == nil {
		return fallback
	}
	return m.CheckString(i)
}

// CheckNumber returns an argument that must be a number, or a string that holds one.
func (m *Machine) CheckNumber(i int) float64 {
	n, ok := ToNumber(m.Arg(i))
	if !ok {
		m.failArgType(i, "number")
		return 0
	}
	return n
}

// CheckInt is CheckNumber, truncated.
func (m *Machine) CheckInt(i int) int { return int(ToInteger(m.CheckNumber(i))) }

// OptInt is CheckInt for an argument that may be nil.
func (m *Machine) OptInt(i, fallback int) int {
	if m.Arg(i) == nil {
		return fallback
	}
	return m.CheckInt(i)
}

// CheckTable returns an argument that must be a table.
func (m *Machine) CheckTable(i int) *Table {
	t, ok := m.Arg(i).(*Table)
	if !ok {
		m.failArgType(i, "table")
		return &Table{}
	}
	return t
}

// CheckFunction returns an argument that must be a function.
func (m *Machine) CheckFunction(i int) Value {
	if _, ok := m.Arg(i).(*Function); !ok {
		m.failArgType(i, "function")
	}
	return m.Arg(i)
}
