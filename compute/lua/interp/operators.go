package interp

import (
	"math"
	"strings"
)

// maxMetaChain bounds a chain of __index or __newindex tables.
const maxMetaChain = 100

func (p *parser) unary(operator string, e *expression) *expression {
	eval, at := e.eval, p.site(e)
	switch operator {
	case "not":
		return &expression{eval: func(m *Machine) Value { return !Truthy(eval(m)) }}
	case "#":
		return &expression{eval: func(m *Machine) Value {
			switch v := eval(m).(type) {
			case string:
				return float64(len(v))
			case *Table:
				return float64(v.Len())
			default:
				return m.failType(at, "get length of", v)
			}
		}}
	}
	return &expression{eval: func(m *Machine) Value {
		v := eval(m)
		if n, ok := ToNumber(v); ok {
			return -n
		}
		return m.arithmeticEvent("__unm", v, v, at, at)
	}}
}

func (p *parser) binary(operator string, left, right *expression) *expression {
	switch operator {
	case "and", "or":
		first, second, decisive := left.eval, right.eval, operator == "or"
		if left.literal != nil && Truthy(*left.literal) != decisive {
			return single(right)
		}
		return &expression{eval: func(m *Machine) Value {
			if v := first(m); Truthy(v) == decisive {
				return v
			}
			return second(m)
		}}
	case "..":
		return p.concatenation(left, right)
	case "==", "~=", "<", "<=", ">", ">=":
		return p.comparison(operator, left.operand, right.eval)
	}
	event, apply := arithmetic(operator)
	first, second, leftAt, rightAt := left.operand, right.eval, p.site(left), p.site(right)
	return &expression{eval: func(m *Machine) Value {
		a, b := first.eval(m), second(m)
		a = first.current(m, a)
		if x, ok := ToNumber(a); ok {
			if y, ok := ToNumber(b); ok {
				return apply(x, y)
			}
		}
		return m.arithmeticEvent(event, a, b, leftAt, rightAt)
	}}
}

func arithmetic(operator string) (event string, apply func(a, b float64) float64) {
	switch operator {
	case "+":
		return "__add", func(a, b float64) float64 { return a + b }
	case "-":
		return "__sub", func(a, b float64) float64 { return a - b }
	case "*":
		return "__mul", func(a, b float64) float64 { return a * b }
	case "/":
		return "__div", func(a, b float64) float64 { return a / b }
	case "%": // the conversion prevents a fused operation, which would round differently on some processors
		return "__mod", func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }
	}
	return "__pow", Pow
}

// Metatable returns the metatable of a value, or nil.
func (m *Machine) Metatable(v Value) *Table {
	switch v := v.(type) {
	case *Table:
		return v.Metatable
	case string:
		return m.StringMetatable
	}
	return nil
}

// Metafield returns a field of a value's metatable, or nil.
func (m *Machine) Metafield(v Value, name string) Value {
	if meta := m.Metatable(v); meta != nil {
		return meta.Get(name)
	}
	return nil
}

// eitherMetamethod returns the metamethod of the first operand that has one.
func (m *Machine) eitherMetamethod(event string, a, b Value) Value {
	if method := m.Metafield(a, event); method != nil {
		return method
	}
	return m.Metafield(b, event)
}

// sharedMetamethod returns the metamethod that both operands have, or nil.
func (m *Machine) sharedMetamethod(event string, a, b Value) Value {
	if method := m.Metafield(a, event); method != nil && method == m.Metafield(b, event) {
		return method
	}
	return nil
}

// callMetamethod returns the first result of a metamethod. The name of the operand at the site is not that of the function.
func (m *Machine) callMetamethod(at *site, call ...Value) Value {
	top := len(m.stack)
	if m.Push(call...); at != nil {
		at = &site{chunk: at.chunk, line: at.line}
	}
	m.callNested(top, at)
	return m.popFirst(top)
}

func (m *Machine) arithmeticEvent(event string, a, b Value, leftAt, rightAt *site) Value {
	if method := m.eitherMetamethod(event, a, b); method != nil {
		return m.callMetamethod(leftAt, method, a, b)
	}
	if _, ok := ToNumber(a); ok {
		a, leftAt = b, rightAt
	}
	return m.failType(leftAt, "perform arithmetic on", a)
}

func (p *parser) comparison(operator string, first operand, second evaluator) *expression {
	at := p.site(nil)
	isEquality, negated := operator == "==" || operator == "~=", operator == "~="
	swapped, orEqual := operator[0] == '>', len(operator) == 2
	return &expression{eval: func(m *Machine) Value {
		a, b := first.eval(m), second(m)
		switch a = first.current(m, a); {
		case isEquality:
			return m.equal(a, b, at) != negated
		case swapped:
			return m.less(b, a, orEqual, at)
		}
		return m.less(a, b, orEqual, at)
	}}
}

func (m *Machine) equal(a, b Value, at *site) bool {
	if a == b {
		return true
	}
	method := m.sharedMetamethod("__eq", a, b)
	return method != nil && Truthy(m.callMetamethod(at, method, a, b))
}

// Less is the operator <.
func (m *Machine) Less(a, b Value) bool { return m.less(a, b, false, nil) }

func (m *Machine) less(a, b Value, orEqual bool, at *site) bool {
	switch x := a.(type) {
	case float64:
		if y, ok := b.(float64); ok {
			return x < y || orEqual && x == y
		}
	case string:
		if y, ok := b.(string); ok {
			return x < y || orEqual && x == y
		}
	}
	if method := m.sharedMetamethod("__le", a, b); method != nil && orEqual {
		return Truthy(m.callMetamethod(at, method, a, b))
	}
	switch method := m.sharedMetamethod("__lt", a, b); {
	case method != nil && orEqual:
		return !Truthy(m.callMetamethod(at, method, b, a))
	case method != nil:
		return Truthy(m.callMetamethod(at, method, a, b))
	case TypeName(a) == TypeName(b):
		m.failAt(at, "attempt to compare two %s values", TypeName(a))
	default:
		m.failAt(at, "attempt to compare %s with %s", TypeName(a), TypeName(b))
	}
	return false
}

// part is an operand of "..".
type part struct {
	eval   evaluator
	origin origin
}

// concatenation compiles a chain of ".." as one operation, which copies each part once.
func (p *parser) concatenation(left, right *expression) *expression {
	parts := append([]part{{left.eval, left.origin}}, right.parts...)
	if right.parts == nil {
		parts = append(parts, part{right.eval, right.origin})
	}
	at := p.site(nil)
	return &expression{parts: parts, eval: func(m *Machine) Value {
		top := len(m.stack)
		for _, part := range parts {
			m.Push(part.eval(m))
		}
		for len(m.stack) > top+1 && m.err == nil {
			m.concatLast(top, parts, at)
		}
		return m.popFirst(top)
	}}
}

func isText(v Value) bool {
	switch v.(type) {
	case string, float64:
		return true
	}
	return false
}

// concatLast replaces at least the last two values of the stack by their concatenation. The values of parts start at top.
func (m *Machine) concatLast(top int, parts []part, at *site) {
	first := len(m.stack)
	for first > top && isText(m.stack[first-1]) {
		first--
	}
	if len(m.stack)-first >= 2 {
		texts := make([]string, 0, 8)
		for _, v := range m.stack[first:] {
			text, _ := ToString(v)
			texts = append(texts, text)
		}
		m.stack = append(m.stack[:first], m.Join(texts, ""))
		return
	}
	first = len(m.stack) - 2
	a, b := m.stack[first], m.stack[first+1]
	m.stack = m.stack[:first]
	if method := m.eitherMetamethod("__concat", a, b); method != nil {
		m.Push(m.callMetamethod(at, method, a, b))
		return
	}
	if isText(a) {
		a, first = b, first+1
	}
	m.failType(&site{chunk: at.chunk, line: at.line, origin: parts[first-top].origin}, "concatenate", a)
}

// Join is strings.Join within the limit of memory.
func (m *Machine) Join(parts []string, separator string) string {
	size := 0
	for _, part := range parts {
		size += len(part) + len(separator)
	}
	if !m.Reserve(float64(size)) {
		return ""
	}
	return strings.Join(parts, separator)
}

// Index returns object[key], with metamethods.
func (m *Machine) Index(object, key Value) Value { return m.index(object, key, nil) }

func (m *Machine) index(object, key Value, at *site) Value {
	for hops := range maxMetaChain {
		t, isTable := object.(*Table)
		if isTable {
			if v := t.Get(key); v != nil {
				return v
			}
		}
		switch handler := m.Metafield(object, "__index").(type) {
		case nil:
			if !isTable {
				m.failIndex(at, object, hops)
			}
			return nil
		case *Function:
			return m.callMetamethod(at, handler, object, key)
		default:
			object = handler
		}
	}
	m.failAt(at, "loop in gettable")
	return nil
}

// failIndex raises the error for an object that is no table. After hops through metatables, it is not the operand of the site.
func (m *Machine) failIndex(at *site, object Value, hops int) {
	if hops > 0 && at != nil {
		at = &site{chunk: at.chunk, line: at.line}
	}
	m.failType(at, "index", object)
}

func (m *Machine) setIndex(object, key, v Value, at *site) {
	for hops := range maxMetaChain {
		t, isTable := object.(*Table)
		if !isTable {
			m.failIndex(at, object, hops)
			return
		}
		if !m.canSet(t, key, at) {
			return
		}
		// The key is added even if a metamethod takes the value, which can change the order of the table.
		place, handler := t.place(key), m.Metafield(t, "__newindex")
		if *place != nil || handler == nil {
			*place = v
			return
		}
		if _, isFunction := handler.(*Function); isFunction {
			m.callMetamethod(at, handler, t, key, v)
			return
		}
		object = handler
	}
	m.failAt(at, "loop in settable")
}

// RawSet stores a value without metamethods. It raises an error for a read-only table or an invalid key.
func (m *Machine) RawSet(t *Table, key, v Value) {
	if m.canSet(t, key, nil) {
		t.Set(key, v)
	}
}

// Writable raises an error for a read-only table. It reports whether the caller may go on to change the table.
func (m *Machine) Writable(t *Table) bool { return m.canSet(t, true, nil) }

func (m *Machine) canSet(t *Table, key Value, at *site) bool {
	switch n, _ := key.(float64); {
	case t.ReadOnly:
		m.failAt(at, "Attempt to modify a readonly table")
	case key == nil:
		m.failAt(at, "table index is nil")
	case math.IsNaN(n):
		m.failAt(at, "table index is NaN")
	}
	return m.err == nil
}
