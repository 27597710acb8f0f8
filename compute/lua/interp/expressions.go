package interp

type evaluator func(m *Machine) Value

// operand is what running code keeps of an expression.
type operand struct {
	eval  evaluator // yields exactly one value
	local *variable // set if the expression is just this variable
}

// current returns the value that an operation uses, given the one that eval yielded before the other operands ran. The reference
// implementation reads a local only in the operation, so in a + f() it sees what f has assigned to a.
func (o operand) current(m *Machine, earlier Value) Value {
	if o.local != nil && o.local.captured {
		return *o.local.place(m)
	}
	return earlier
}

// expression is a compiled expression, with what an enclosing construct needs to know about it.
type expression struct {
	operand
	origin  origin
	pushAll func(m *Machine)                    // pushes all values of a call or of "..."
	call    *call                               // set for a call
	store   func(m *Machine, v Value, at *site) // set for a variable
	field   *field                              // set for t[k]
	parts   []part                              // set for a chain of ".."
	literal *Value                              // set for a constant
}

type field struct{ object, key *expression }

type call struct {
	pushOperands func(m *Machine) // pushes the function and its arguments
	at           *site
}

func constant(v Value) *expression {
	return &expression{eval: func(*Machine) Value { return v }, literal: &v}
}

// single returns an expression as parentheses make it: it has one value, and is no target of an assignment.
func single(e *expression) *expression {
	return &expression{operand: e.operand, origin: e.origin, literal: e.literal}
}

// pushList returns code that pushes one value of each expression, and all values of the last.
func pushList(list []*expression) func(*Machine) {
	var pushLast func(*Machine)
	if last := len(list) - 1; last >= 0 && list[last].pushAll != nil {
		list, pushLast = list[:last], list[last].pushAll
	}
	evals := make([]evaluator, len(list))
	for i, e := range list {
		evals[i] = e.eval
	}
	return func(m *Machine) {
		for _, eval := range evals {
			v := eval(m)
			m.stack = append(m.stack, v)
		}
		if pushLast != nil {
			pushLast(m)
		}
	}
}

func (p *parser) expressions() []*expression {
	list := []*expression{p.expression()}
	for p.accept(",") {
		list = append(list, p.expression())
	}
	return list
}

func (p *parser) expression() *expression { return p.subexpression(0) }

const unaryPrecedence = 8

// precedence returns how tightly a binary operator binds to its left and right, and zeros for another token.
func precedence(kind string) (left, right int) {
	switch kind {
	case "or":
		return 1, 1
	case "and":
		return 2, 2
	case "==", "~=", "<", "<=", ">", ">=":
		return 3, 3
	case "..":
		return 5, 4
	case "+", "-":
		return 6, 6
	case "*", "/", "%":
		return 7, 7
	case "^":
		return 10, 9
	}
	return 0, 0
}

// subexpression parses operands and the operators that bind more tightly than limit.
func (p *parser) subexpression(limit int) (e *expression) {
	defer p.leave(p.enter())
	if operator := p.token.kind; operator == "not" || operator == "-" || operator == "#" {
		p.advance()
		e = p.unary(operator, p.subexpression(unaryPrecedence))
	} else {
		e = p.simple()
	}
	for {
		operator := p.token.kind
		left, right := precedence(operator)
		if left <= limit {
			return e
		}
		p.advance()
		e = p.binary(operator, e, p.subexpression(right))
		p.height++
	}
}

func (p *parser) simple() *expression {
	switch t := p.token; {
	case p.accept(numberToken), p.accept(stringToken), p.accept("nil"):
		return constant(t.value)
	case p.accept("true"), p.accept("false"):
		return constant(t.kind == "true")
	case p.accept("function"):
		return p.function(false, p.line)
	case t.kind == "{":
		return p.constructor()
	case t.kind == "...":
		if !p.code.isVararg {
			p.fail("cannot use '...' outside a vararg function")
		}
		p.code.fillsArg = false
		p.advance()
		return &expression{pushAll: func(m *Machine) { m.Push(m.varargs...) }, eval: func(m *Machine) Value {
			if len(m.varargs) == 0 {
				return nil
			}
			return m.varargs[0]
		}}
	}
	return p.suffixed()
}

// suffixed parses a name or an expression in parentheses, and the indexes and calls after it.
func (p *parser) suffixed() *expression {
	defer p.leave(p.enter())
	e := constant(nil)
	switch line := p.line; {
	case p.token.kind == nameToken:
		e = p.variable(p.name())
	case p.accept("("):
		e = single(p.expression())
		p.expectClosing(")", "(", line)
	default:
		p.fail("unexpected symbol")
	}
	for ; ; p.height++ {
		switch kind := p.token.kind; {
		case p.accept("."):
			e = p.index(e, constant(p.name()))
		case p.accept("["):
			key := p.expression()
			p.expect("]")
			e = p.index(e, key)
		case p.accept(":"):
			e = p.methodCall(e, p.name())
		case kind == "(", kind == "{", kind == stringToken:
			at := &site{chunk: p.chunk, line: p.line, origin: e.origin}
			e = p.newCall(pushList(append([]*expression{single(e)}, p.arguments()...)), at)
		default:
			return e
		}
	}
}

func (p *parser) variable(name string) *expression {
	if v := p.local(name); v != nil {
		if v.use == nil {
			v.use = &expression{local: v, origin: origin{"local", name},
				eval:  func(m *Machine) Value { return *v.place(m) },
				store: func(m *Machine, value Value, _ *site) { *v.place(m) = value }}
		}
		return v.use
	}
	for outer := p.parent; outer != nil; outer = outer.parent {
		if v := outer.local(name); v != nil {
			i := p.upvalue(v)
			return &expression{origin: origin{"upvalue", name},
				eval:  func(m *Machine) Value { return m.upvalues[i].value },
				store: func(m *Machine, value Value, _ *site) { m.upvalues[i].value = value }}
		}
	}
	key, at := Value(name), p.site(nil)
	return &expression{origin: origin{"global", name},
		eval:  func(m *Machine) Value { return m.index(m.Globals, key, at) },
		store: func(m *Machine, value Value, at *site) { m.setIndex(m.Globals, key, value, at) }}
}

func (p *parser) index(object, key *expression) *expression {
	e := &expression{field: &field{object, key}, origin: origin{"field", "?"}}
	if key.literal != nil {
		if name, isString := (*key.literal).(string); isString {
			e.origin.name = name
		}
	}
	table, evalKey, at := object.operand, key.eval, p.site(object)
	e.eval = func(m *Machine) Value {
		t, k := table.eval(m), evalKey(m)
		return m.index(table.current(m, t), k, at)
	}
	return e
}

func (p *parser) methodCall(object *expression, name string) *expression {
	eval, key, indexAt := object.eval, Value(name), p.site(object)
	at := &site{chunk: p.chunk, line: p.line, origin: origin{"method", name}}
	pushArguments := pushList(p.arguments())
	return p.newCall(func(m *Machine) {
		self := eval(m)
		m.Push(m.index(self, key, indexAt), self)
		pushArguments(m)
	}, at)
}

func (p *parser) arguments() (list []*expression) {
	switch line := p.line; p.token.kind {
	case "{", stringToken:
		return []*expression{p.simple()}
	case "(":
		if line != p.lastLine && p.lastKind == ")" { // Redis refuses it after any token, but release 0.4.0 does not
			p.fail("ambiguous syntax (function call x new statement)")
		}
		if p.advance(); p.token.kind != ")" {
			list = p.expressions()
		}
		p.expectClosing(")", "(", line)
	default:
		p.fail("function arguments expected")
	}
	return list
}

func (p *parser) newCall(pushOperands func(*Machine), at *site) *expression {
	p.height += 2 // a call nests three closures
	return &expression{
		call: &call{pushOperands, at},
		pushAll: func(m *Machine) {
			top := len(m.stack)
			pushOperands(m)
			m.call(top, at)
		},
		eval: func(m *Machine) Value {
			top := len(m.stack)
			pushOperands(m)
			m.call(top, at)
			return m.popFirst(top)
		},
	}
}

// listBatch is how many list items of a constructor are stored at once. They overwrite the keyed fields that run before that.
const listBatch = 50

// item is a field of a constructor. A list item has no key.
type item struct {
	key   operand
	value evaluator
	at    *site
}

func (p *parser) constructor() *expression {
	var items []item
	var pushLast func(*Machine)
	line, listed := p.line, 0
	p.expect("{")
	for more := true; more && p.token.kind != "}"; more = p.accept(",") || p.accept(";") {
		key := p.itemKey()
		value := p.expression()
		if key.eval == nil {
			items, pushLast, listed = append(items, item{value: value.eval}), value.pushAll, listed+1
		} else {
			items, pushLast = append(items, item{key, value.eval, p.site(nil)}), nil
		}
	}
	p.expectClosing("}", "{", line)
	if pushLast != nil {
		items, listed = items[:len(items)-1], listed-1
	}
	p.height++
	arraySize, entries := sizeHint(listed), sizeHint(len(items)-listed)
	return &expression{eval: func(m *Machine) Value {
		t, top, stored := &Table{}, len(m.stack), 0
		t.resize(arraySize, entries)
		for i := range items {
			if it := &items[i]; it.key.eval != nil {
				k, v := it.key.eval(m), it.value(m)
				m.setIndex(t, it.key.current(m, k), v, it.at)
			} else if m.Push(it.value(m)); len(m.stack)-top == listBatch {
				stored = m.storeList(t, stored, top)
			}
		}
		if pushLast != nil {
			pushLast(m)
		}
		m.storeList(t, stored, top)
		return t
	}}
}

// itemKey parses "name =" or "[key] =" if one follows.
func (p *parser) itemKey() (key operand) {
	switch {
	case p.token.kind == nameToken && p.peek() == "=":
		key = constant(p.name()).operand
	case p.accept("["):
		key = p.expression().operand
		p.expect("]")
	default:
		return key
	}
	p.expect("=")
	return key
}

// sizeHint rounds up to four significant bits, as the instruction that creates a table does in the reference implementation.
func sizeHint(n int) int {
	shift := 0
	for ; n >= 16; shift++ {
		n = (n + 1) / 2
	}
	return n << shift
}

// storeList pops the values from top on into a table that has stored list items, and returns their new number.
func (m *Machine) storeList(t *Table, stored, top int) int {
	total := stored + len(m.stack) - top
	if total > len(t.array) {
		t.resize(total, len(t.nodes))
	}
	copy(t.array[stored:], m.stack[top:])
	m.stack = m.stack[:top]
	return total
}
