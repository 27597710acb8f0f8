package interp

import "slices"

const (
	maxSyntaxLevels = 1000
	maxHeight       = 5000 // of a function's tree of closures; a chain such as a+b+c adds to it without nesting
	maxLabels       = 200  // in one block
	maxLocals       = 200  // in scope at once in one function
)

// prototype is a compiled function. It does not change after compilation.
type prototype struct {
	body       statement
	parameters []*variable
	isVararg   bool
	argTable   *variable // the local "arg" of a function with extra arguments, as in Lua 5.0
	fillsArg   bool      // argTable holds these arguments, because the function does not use "..."
	slots      int       // of the stack, for the locals
	height     int       // bounds the nesting of Go calls in body
}

// variable is a local variable. The parser can learn that it is captured after it has compiled a use, so each use checks that.
type variable struct {
	name     string
	slot     int
	captured bool        // by a closure: the slot then holds a *cell
	use      *expression // shared by all uses in its own function, to save memory
}

// cell holds a captured variable. Each run of its declaration makes a new one, so leaving a scope needs no work.
type cell struct{ value Value }

// declare starts a new instance of the variable.
func (v *variable) declare(m *Machine, value Value) {
	if v.captured {
		value = &cell{value}
	}
	m.stack[m.base+v.slot] = value
}

// place returns where the variable is. The address is valid until the stack grows.
func (v *variable) place(m *Machine) *Value {
	slot := &m.stack[m.base+v.slot]
	if v.captured {
		return &(*slot).(*cell).value
	}
	return slot
}

// scope is the state of the parser for one function.
type scope struct {
	parent   *scope
	code     *prototype
	locals   []*variable // those in scope, by slot
	upvalues []*variable // of enclosing functions
	jumps    []label     // the gotos whose labels are not known yet
	loops    int         // that enclose the current statement
}

// local returns the innermost local of a name in this function, or nil.
func (s *scope) local(name string) *variable {
	for _, v := range slices.Backward(s.locals) {
		if v.name == name {
			return v
		}
	}
	return nil
}

// upvalue returns the index of a variable of an enclosing function, and captures the variable if needed.
func (s *scope) upvalue(v *variable) int {
	if i := slices.Index(s.upvalues, v); i >= 0 {
		return i
	}
	v.captured, s.upvalues = true, append(s.upvalues, v)
	return len(s.upvalues) - 1
}

type parser struct {
	lexer
	*scope
	levels int // of nested blocks and expressions
	height int // of what has been parsed at the current level
}

// Compile returns the function of a chunk. name appears in errors. The function has no state, and can run many times.
func Compile(source, name string) (*Function, error) {
	p := &parser{lexer: lexer{chunk: name, rest: source, line: 1}, scope: &scope{code: &prototype{isVararg: true}}}
	p.advance()
	p.code.body = p.functionBody()
	p.code.height = p.height
	if p.expect(endToken); p.err != nil {
		return nil, p.err
	}
	return &Function{code: p.code}, nil
}

// enter starts a nested block or expression. The caller passes its result to leave.
func (p *parser) enter() (outerHeight int) {
	if p.levels++; p.levels > maxSyntaxLevels {
		p.fail("chunk has too many syntax levels")
	}
	outerHeight, p.height = p.height, 0
	return outerHeight
}

func (p *parser) leave(outerHeight int) {
	p.levels--
	if p.height = max(outerHeight, p.height+1); p.height > maxHeight {
		p.fail("chunk has too many syntax levels")
	}
}

func (p *parser) accept(kind string) bool {
	if p.token.kind != kind {
		return false
	}
	p.advance()
	return true
}

func (p *parser) expect(kind string) {
	if !p.accept(kind) {
		p.fail("'%s' expected", kind)
	}
}

// expectClosing expects the token that closes one on the given line.
func (p *parser) expectClosing(kind, opening string, line int) {
	if p.token.kind != kind && line != p.line {
		p.fail("'%s' expected (to close '%s' at line %d)", kind, opening, line)
	}
	p.expect(kind)
}

func (p *parser) name() string {
	text := p.token.text
	p.expect(nameToken)
	return text
}

func (p *parser) names() []string {
	all := []string{p.name()}
	for p.accept(",") {
		all = append(all, p.name())
	}
	return all
}

// addLocals brings new variables into scope.
func (p *parser) addLocals(names ...string) []*variable {
	added := make([]*variable, len(names))
	for i, name := range names {
		added[i] = &variable{name: name, slot: len(p.locals)}
		p.locals = append(p.locals, added[i])
	}
	if p.code.slots = max(p.code.slots, len(p.locals)); p.code.slots > maxLocals {
		p.fail("function has more than %d local variables", maxLocals)
	}
	return added
}

// dropLocals ends the scope of all but the first count locals.
func (p *parser) dropLocals(count int) { p.locals = p.locals[:count] }

// site returns the place of the last token, for errors about an operand.
func (p *parser) site(operand *expression) *site {
	at := &site{chunk: p.chunk, line: p.lastLine}
	if operand != nil {
		at.origin = operand.origin
	}
	return at
}

// function parses the parameters and the body of a function that starts on the given line.
func (p *parser) function(isMethod bool, line int) *expression {
	code, outerHeight := &prototype{}, p.height
	p.scope, p.height = &scope{parent: p.scope, code: code}, 0
	if isMethod {
		p.addLocals("self")
	}
	p.parameters()
	code.body = p.functionBody()
	p.expectClosing("end", "function", line)
	captured := p.upvalues
	code.height, p.scope, p.height = p.height, p.parent, outerHeight
	sources := make([]func(m *Machine) *cell, len(captured))
	for i, v := range captured {
		if v.slot < len(p.locals) && p.locals[v.slot] == v {
			sources[i] = func(m *Machine) *cell { return m.stack[m.base+v.slot].(*cell) }
		} else {
			index := p.upvalue(v)
			sources[i] = func(m *Machine) *cell { return m.upvalues[index] }
		}
	}
	return &expression{eval: func(m *Machine) Value {
		f := &Function{code: code, upvalues: make([]*cell, len(sources))}
		for i, source := range sources {
			f.upvalues[i] = source(m)
		}
		return f
	}}
}

func (p *parser) parameters() {
	p.expect("(")
	for more := p.token.kind != ")"; more; more = !p.code.isVararg && p.accept(",") {
		if p.token.kind == nameToken {
			p.addLocals(p.name())
		} else if p.code.isVararg = p.accept("..."); !p.code.isVararg {
			p.fail("<name> or '...' expected")
		}
	}
	if p.code.parameters = slices.Clone(p.locals); p.code.isVararg {
		p.code.argTable = p.addLocals("arg")[0]
		p.code.fillsArg = true
	}
	p.expect(")")
}
