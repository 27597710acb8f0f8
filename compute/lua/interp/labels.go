package interp

import "slices"

// Lua 5.1 has no goto, but scripts that were written for release 0.4.0 may use it. It follows the rules of Lua 5.2.

// label is a place in a block, or a goto that has not found its place yet.
type label struct {
	name      string
	statement int // the index of the next one in the block
	locals    int // how many are in scope there
}

func findLabel(labels []label, name string) int {
	return slices.IndexFunc(labels, func(l label) bool { return l.name == name })
}

// atGoto leaves goto usable as a name, because no other statement begins with two names.
func (p *parser) atGoto() bool {
	return p.token.kind == nameToken && p.token.text == "goto" && p.peek() == nameToken
}

func (p *parser) gotoStatement() statement {
	p.advance()
	name := p.name()
	p.jumps = append(p.jumps, label{name: name, locals: len(p.locals)})
	return func(m *Machine) outcome {
		m.label = name
		return jump
	}
}

// addLabel parses what follows the first "::".
func (p *parser) addLabel(labels []label, statement int) []label {
	name := p.name()
	if findLabel(labels, name) >= 0 {
		p.fail("label '%s' already defined", name)
	}
	p.expect("::")
	if len(labels) == maxLabels {
		p.fail("block has more than %d labels", maxLabels)
	}
	return append(labels, label{name, statement, len(p.locals)})
}

// resolveJumps ends a block with a number of statements, and keeps those of its jumps (from first on) that leave it. outerLocals were
// in scope at its start.
func (p *parser) resolveJumps(labels []label, statements, first, outerLocals int) {
	open := p.jumps[:first]
	for _, j := range p.jumps[first:] {
		i := findLabel(labels, j.name)
		if i < 0 {
			open = append(open, label{name: j.name, locals: outerLocals})
			continue
		}
		// Nothing reads a local after the end of its block, except the condition of repeat.
		if atEnd := labels[i].statement == statements && p.token.kind != "until"; labels[i].locals > j.locals && !atEnd {
			p.fail("<goto %s> jumps into the scope of local '%s'", j.name, p.locals[j.locals].name)
		}
	}
	p.jumps = open
}

// functionBody parses the block of a function, which no goto may leave.
func (p *parser) functionBody() statement {
	body := p.statements()
	if len(p.jumps) > 0 {
		p.fail("no visible label '%s' for goto", p.jumps[0].name)
	}
	return body
}
