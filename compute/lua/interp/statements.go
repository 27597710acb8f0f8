package interp

import "slices"

// outcome says how a statement has ended.
type outcome int

const (
	proceed   outcome = iota
	leaveLoop         // by break
	jump              // by goto, to Machine.label
	returned          // the results are on the stack from Machine.results on, unless the machine has failed
	tailCall          // a closure and its arguments are on the stack from Machine.results on
)

type statement func(m *Machine) outcome

func (p *parser) atBlockEnd() bool {
	switch p.token.kind {
	case "else", "elseif", "end", "until", endToken:
		return true
	}
	return false
}

// statements parses a block, and leaves its locals in scope.
func (p *parser) statements() statement {
	defer p.leave(p.enter())
	var all []statement
	var labels []label
	firstJump, outerLocals := len(p.jumps), len(p.locals)
	for last := false; !last && !p.atBlockEnd(); p.accept(";") {
		if p.accept("::") {
			labels = p.addLabel(labels, len(all))
		} else if p.token.kind != ";" { // release 0.4.0 allows empty statements
			last = p.token.kind == "return" || p.token.kind == "break"
			all = append(all, p.statement())
		}
	}
	p.resolveJumps(labels, len(all), firstJump, outerLocals)
	p.height++ // a statement lies between the block and its parts
	return func(m *Machine) outcome {
		for next := 0; next < len(all); {
			if !m.Step() {
				return returned
			}
			switch end := all[next](m); {
			case end == proceed:
				next++
			case end == jump && findLabel(labels, m.label) >= 0:
				next = labels[findLabel(labels, m.label)].statement
			default:
				return end
			}
		}
		return proceed
	}
}

func (p *parser) block() statement {
	defer p.dropLocals(len(p.locals))
	return p.statements()
}

func (p *parser) statement() statement {
	switch line := p.line; {
	case p.accept("if"):
		return p.ifStatement(line)
	case p.accept("while"):
		return p.whileStatement(line)
	case p.accept("do"):
		defer p.expectClosing("end", "do", line)
		return p.block()
	case p.accept("for"):
		return p.forStatement(line)
	case p.accept("repeat"):
		return p.repeatStatement(line)
	case p.accept("function"):
		return p.functionStatement(line)
	case p.accept("local"):
		return p.localStatement()
	case p.accept("return"):
		return p.returnStatement()
	case p.atGoto():
		return p.gotoStatement()
	case p.accept("break"):
		if p.loops == 0 {
			p.fail("no loop to break")
		}
		return func(*Machine) outcome { return leaveLoop }
	}
	first := p.suffixed()
	if first.call == nil {
		return p.assignment(first)
	}
	push := first.pushAll
	return func(m *Machine) outcome {
		top := len(m.stack)
		push(m)
		m.stack = m.stack[:top]
		return proceed
	}
}

func (p *parser) ifStatement(line int) statement {
	var conditions []evaluator
	var branches []statement
	for more := true; more; more = p.accept("elseif") {
		conditions = append(conditions, p.expression().eval)
		p.expect("then")
		branches = append(branches, p.block())
	}
	if p.accept("else") {
		conditions, branches = append(conditions, constant(true).eval), append(branches, p.block())
	}
	p.expectClosing("end", "if", line)
	return func(m *Machine) outcome {
		for i, condition := range conditions {
			if Truthy(condition(m)) {
				return branches[i](m)
			}
		}
		return proceed
	}
}

func (p *parser) loopBody() statement {
	p.loops++
	defer func() { p.loops-- }()
	return p.statements()
}

// afterLoop returns the outcome of a loop whose body has ended it.
func afterLoop(end outcome) outcome {
	if end == leaveLoop {
		return proceed
	}
	return end
}

func (p *parser) whileStatement(line int) statement {
	defer p.dropLocals(len(p.locals))
	condition := p.expression().eval
	p.expect("do")
	body := p.loopBody()
	p.expectClosing("end", "while", line)
	return func(m *Machine) outcome {
		for m.Step() && Truthy(condition(m)) {
			if end := body(m); end != proceed {
				return afterLoop(end)
			}
		}
		return proceed
	}
}

func (p *parser) repeatStatement(line int) statement {
	defer p.dropLocals(len(p.locals))
	body := p.loopBody()
	p.expectClosing("until", "repeat", line)
	condition := p.expression().eval
	return func(m *Machine) outcome {
		for m.Step() {
			if end := body(m); end != proceed {
				return afterLoop(end)
			}
			if Truthy(condition(m)) {
				break
			}
		}
		return proceed
	}
}

func (p *parser) forStatement(line int) statement {
	defer p.dropLocals(len(p.locals))
	defer p.expectClosing("end", "for", line)
	defer p.resolveJumps(nil, 0, len(p.jumps), len(p.locals)) // those that leave the body also leave the scope of the loop's variables
	names := p.names()
	if len(names) == 1 && p.accept("=") {
		return p.numericFor(names[0])
	}
	if len(names) == 1 && p.token.kind != "in" {
		p.fail("'=' or 'in' expected")
	}
	p.expect("in")
	return p.genericFor(names)
}

func (p *parser) numericFor(name string) statement {
	first := p.expression().eval
	p.expect(",")
	last, increment := p.expression().eval, constant(1.0).eval
	if p.accept(",") {
		increment = p.expression().eval
	}
	p.expect("do")
	at, counter := p.site(nil), p.addLocals(name)[0]
	body := p.loopBody()
	return func(m *Machine) outcome {
		var bounds [3]float64
		for i, v := range [...]Value{first(m), last(m), increment(m)} {
			var ok bool
			if bounds[i], ok = ToNumber(v); !ok {
				m.failAt(at, "'for' %s must be a number", [...]string{"initial value", "limit", "step"}[i])
			}
		}
		// The reference implementation subtracts the step and adds it again, which can round.
		limit, step := bounds[1], bounds[2]
		for n := bounds[0] - step + step; (step > 0 && n <= limit || !(step > 0) && n >= limit) && m.Step(); n += step {
			counter.declare(m, n)
			if end := body(m); end != proceed {
				return afterLoop(end)
			}
		}
		return proceed
	}
}

func (p *parser) genericFor(names []string) statement {
	at := &site{chunk: p.chunk, line: p.line, origin: origin{name: "(for generator)"}}
	pushIterator := pushList(p.expressions())
	p.expect("do")
	variables := p.addLocals(names...)
	body := p.loopBody()
	return func(m *Machine) outcome {
		top := len(m.stack)
		pushIterator(m)
		m.setTop(top + 3)
		next, state, control := m.stack[top], m.stack[top+1], m.stack[top+2]
		for m.stack = m.stack[:top]; m.Step(); {
			m.Push(next, state, control)
			m.callNested(top, at)
			m.setTop(top + len(variables))
			control = m.stack[top]
			if m.declareAll(variables, top); control == nil {
				break
			}
			if end := body(m); end != proceed {
				return afterLoop(end)
			}
		}
		return proceed
	}
}

// declareAll pops the values from top on into new instances of variables.
func (m *Machine) declareAll(variables []*variable, top int) {
	for i, v := range variables {
		v.declare(m, m.stack[top+i])
	}
	m.stack = m.stack[:top]
}

func (p *parser) functionStatement(line int) statement {
	defer p.leave(p.enter())
	target, isMethod := p.variable(p.name()), false
	for !isMethod && (p.token.kind == "." || p.token.kind == ":") {
		isMethod = p.token.kind == ":"
		p.advance()
		target = p.index(target, constant(p.name()))
		p.height++
	}
	return assignOne(target, p.function(isMethod, line).eval, &site{chunk: p.chunk, line: line})
}

func (p *parser) localStatement() statement {
	if p.accept("function") {
		v := p.addLocals(p.name())[0]
		closure := p.function(false, p.line).eval
		return func(m *Machine) outcome {
			v.declare(m, nil) // the closure can capture it
			*v.place(m) = closure(m)
			return proceed
		}
	}
	names := p.names()
	var values []*expression
	if p.accept("=") {
		values = p.expressions()
	}
	variables := p.addLocals(names...)
	if len(variables) == 1 && len(values) == 1 {
		v, eval := variables[0], values[0].eval
		return func(m *Machine) outcome {
			v.declare(m, eval(m))
			return proceed
		}
	}
	push := pushList(values)
	return func(m *Machine) outcome {
		top := len(m.stack)
		push(m)
		m.setTop(top + len(variables))
		m.declareAll(variables, top)
		return proceed
	}
}

func (p *parser) returnStatement() statement {
	var values []*expression
	if !p.atBlockEnd() && p.token.kind != ";" {
		values = p.expressions()
	}
	if len(values) == 1 && values[0].call != nil {
		c := values[0].call
		return func(m *Machine) outcome {
			top, end := len(m.stack), tailCall
			c.pushOperands(m)
			// A native function runs above its caller, whose line its errors give.
			if f := m.callee(top, c.at); f == nil || f.native != nil {
				m.call(top, c.at)
				end = returned
			}
			m.results = top
			return end
		}
	}
	push := pushList(values)
	return func(m *Machine) outcome {
		top := len(m.stack)
		push(m)
		m.results = top
		return returned
	}
}

func (p *parser) assignment(first *expression) statement {
	targets := []*expression{first}
	for {
		if last := targets[len(targets)-1]; last.store == nil && last.field == nil || len(targets) > maxLocals {
			p.fail("syntax error")
		}
		if !p.accept(",") {
			break
		}
		targets = append(targets, p.suffixed())
	}
	p.expect("=")
	values := p.expressions()
	if len(targets) == 1 && len(values) == 1 {
		return assignOne(first, values[0].eval, p.site(nil))
	}
	return assignMany(targets, pushList(values), p.site(nil))
}

func assignOne(target *expression, eval evaluator, at *site) statement {
	if f := target.field; f != nil {
		object, key := f.object.operand, f.key.operand
		at.origin = f.object.origin
		return func(m *Machine) outcome {
			t, k, v := object.eval(m), key.eval(m), eval(m)
			m.setIndex(object.current(m, t), key.current(m, k), v, at)
			return proceed
		}
	}
	store := target.store
	return func(m *Machine) outcome {
		if v := eval(m); m.err == nil {
			store(m, v, at)
		}
		return proceed
	}
}

// assignMany evaluates the tables and keys of the targets, then the values, and assigns from right to left.
func assignMany(targets []*expression, pushValues func(*Machine), at *site) statement {
	var operands []operand
	stores := make([]func(m *Machine, top int, v Value), len(targets))
	for i, target := range targets {
		if target.field == nil {
			stores[i] = func(m *Machine, _ int, v Value) { target.store(m, v, at) }
			continue
		}
		object, key, first := target.field.object.operand, target.field.key.operand, len(operands)
		for _, o := range []*operand{&object, &key} {
			if slices.ContainsFunc(targets[i+1:], func(later *expression) bool { return later.local == o.local }) {
				o.local = nil // as in t[i], i = 1, 2: the old value counts
			}
		}
		operands = append(operands, object, key)
		fieldAt := &site{chunk: at.chunk, line: at.line, origin: target.field.object.origin}
		stores[i] = func(m *Machine, top int, v Value) {
			m.setIndex(object.current(m, m.stack[top+first]), key.current(m, m.stack[top+first+1]), v, fieldAt)
		}
	}
	return func(m *Machine) outcome {
		top := len(m.stack)
		for _, o := range operands {
			m.Push(o.eval(m))
		}
		pushValues(m)
		m.setTop(top + len(operands) + len(stores))
		for i := len(stores) - 1; i >= 0 && m.err == nil; i-- {
			stores[i](m, top, m.stack[top+len(operands)+i])
		}
		m.stack = m.stack[:top]
		return proceed
	}
}
