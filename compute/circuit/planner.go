package circuit

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

const (
	// maxOperators bounds the work of planning, and keeps the prefixes of cells below FreePrefix.
	maxOperators = 64
	// maxRank caps the offset and the count of LIMIT.
	maxRank = 1 << 53
)

// planner cuts the operations of a query into operators and segments, in the order of the text.
type planner struct {
	plan      *Plan
	rest      []ast.Operation // not planned yet
	constants []*ast.Let      // the query begins with these; each segment computes them, so that no cell stores them
	current   *draft
	operators byte
	because   string // the first reason why the query cannot be incremental
}

func (p *planner) refuse(because string) {
	if p.because == "" {
		p.because = because
	}
}

func (p *planner) newPrefix() byte {
	if p.operators++; p.operators > maxOperators {
		p.refuse("it has too many joins, groupings and limits")
	}
	return p.operators
}

func (p *planner) newDraft(inputs ...*ast.Variable) *draft {
	d := &draft{segment: &segment{}, variables: inputs}
	for _, constant := range p.constants {
		d.add(constant)
	}
	return d
}

func (p *planner) compile(d *draft, keys, others []ast.Expr) {
	if err := d.compile(&p.plan.shape, keys, others); err != nil {
		p.refuse("it cannot be taken apart: " + err.Error())
	}
}

// carry compiles d to output keys, followed by the variables that later operations need. It returns those variables.
func (p *planner) carry(d *draft, keys []ast.Expr) (variables []*ast.Variable) {
	var parts []ast.Expr
	for _, v := range d.variables {
		constant := slices.ContainsFunc(p.constants, func(let *ast.Let) bool { return let.Var == v })
		if part := usedPart(v, p.rest); part != nil && !constant {
			variables, parts = append(variables, v), append(parts, part)
		}
	}
	p.compile(d, keys, parts)
	return variables
}

// addStage adds an operator whose rows have the values of these variables.
func (p *planner) addStage(o operator, variables ...*ast.Variable) {
	p.current = p.newDraft(variables...)
	p.plan.stages = append(p.plan.stages, stage{o, p.current.segment})
}

// addSource adds a source, whose segment begins with ops. The last of them is its loop.
func (p *planner) addSource(ops ...ast.Operation) *draft {
	loop := ops[len(ops)-1]
	d, collection := p.newDraft(ast.Declares(loop)...), collectionOf(loop)
	for _, o := range ops {
		d.add(o)
	}
	p.plan.sources = append(p.plan.sources, &source{p.newPrefix(), collection, d.segment})
	if !slices.Contains(p.plan.Collections, collection) {
		p.plan.Collections = append(p.plan.Collections, collection)
	}
	return d
}

// rowWise reports whether an operation treats each row without regard to the others. SORT does, since it only changes the ID.
func rowWise(o ast.Operation) bool {
	switch o.(type) {
	case *ast.For, *ast.Let, *ast.Filter, *ast.Sort:
		return true
	}
	return false
}

// begin plans the operations up to the first loop over a collection.
func (p *planner) begin() {
	for i := 0; i < len(p.rest) && rowWise(p.rest[i]); i++ {
		if let, ok := p.rest[i].(*ast.Let); ok && i == len(p.constants) {
			p.constants = append(p.constants, let)
		}
		if collectionOf(p.rest[i]) != "" {
			p.current = p.addSource(p.rest[len(p.constants) : i+1]...)
			p.rest = p.rest[i+1:]
			return
		}
	}
	p.refuse("it does not begin with a loop over one collection")
}

func (p *planner) next() {
	o := p.rest[0]
	if p.rest = p.rest[1:]; collectionOf(o) != "" {
		p.join(o)
		return
	}
	switch o := o.(type) {
	case *ast.Collect:
		p.collect(o)
	case *ast.Limit:
		offset, variables := p.rank(o.Offset), p.carry(p.current, nil)
		p.addStage(&topK{prefix: p.newPrefix(), offset: offset, end: offset + p.rank(o.Count), width: len(variables)}, variables...)
	case *ast.Window:
		p.refuse("WINDOW computes rows from their neighbours")
	case *ast.Return:
		result := o.Expr
		if o.Distinct {
			p.compile(p.current, []ast.Expr{result}, nil)
			first := &ast.Variable{}
			p.addStage(&topK{prefix: p.newPrefix(), end: 1, width: 1, distinct: true}, first)
			result = ref(first)
		}
		p.compile(p.current, nil, []ast.Expr{result})
	default:
		p.current.add(o)
	}
}

// rank returns an operand of LIMIT.
func (p *planner) rank(e ast.Expr) int64 {
	if e == nil {
		return 0
	}
	literal, ok := e.(*ast.Literal)
	if !ok || literal.Value.Kind() != value.KindNumber || literal.Value.Float64() < 0 {
		p.refuse("LIMIT has an operand that is not a plain number or parameter")
		return 0
	}
	return int64(min(literal.Value.Float64(), maxRank))
}

// join plans a further loop over a collection. Of the operations after it, equalities between the sides become the join keys, and
// those that need one side alone move there.
func (p *planner) join(loop ast.Operation) {
	sides := &joinSides{drafts: [2]*draft{p.current, p.addSource(loop)}}
	var kept []ast.Operation
	for ; len(p.rest) > 0 && rowWise(p.rest[0]); p.rest = p.rest[1:] {
		if !sides.take(p.rest[0]) {
			kept = append(kept, p.rest[0])
		}
	}
	if p.rest = append(kept, p.rest...); len(sides.keys[left]) == 0 {
		p.refuse("it joins " + collectionOf(loop) + " without an equality to the loops before it")
	}
	ofLeft, ofRight := p.carry(sides.drafts[left], sides.keys[left]), p.carry(sides.drafts[right], sides.keys[right])
	j := &join{prefix: p.newPrefix(), source: len(p.plan.sources) - 1, keys: len(sides.keys[left]), widths: [2]int{len(ofLeft), len(ofRight)}}
	p.addStage(j, append(ofLeft, ofRight...)...)
}

// joinSides is a join that is being planned.
type joinSides struct {
	drafts [2]*draft
	keys   [2][]ast.Expr
}

// take moves an operation into the join or before it, if that is possible.
func (s *joinSides) take(o ast.Operation) bool {
	switch o := o.(type) {
	case *ast.Let:
		return s.pushDown(o, o.Expr)
	case *ast.Filter:
		if s.pushDown(o, o.Cond) {
			return true
		}
		equality, ok := o.Cond.(*ast.Binary)
		return ok && equality.Op == ast.OpEqual && (s.addKey(equality.L, equality.R) || s.addKey(equality.R, equality.L))
	}
	return false
}

func (s *joinSides) pushDown(o ast.Operation, e ast.Expr) bool {
	for _, side := range s.drafts {
		if side.binds(e) {
			side.add(o)
			return true
		}
	}
	return false
}

func (s *joinSides) addKey(ofLeft, ofRight ast.Expr) bool {
	if !s.drafts[left].binds(ofLeft) || !s.drafts[right].binds(ofRight) {
		return false
	}
	s.keys[left], s.keys[right] = append(s.keys[left], ofLeft), append(s.keys[right], ofRight)
	return true
}

func (p *planner) collect(o *ast.Collect) {
	if o.Into != nil {
		p.refuse("INTO gathers whole rows")
	}
	g := &grouping{prefix: p.newPrefix(), keys: len(o.Groups)}
	var inputs []ast.Expr
	var results, counts []*ast.Variable
	for _, by := range o.Groups {
		inputs, results = append(inputs, by.Expr), append(results, by.Var)
	}
	for _, a := range o.Aggregates {
		f, _ := fn.LookupAggregate(a.Func)
		switch kind, ok := retractable[f.Name]; {
		case ok:
			inputs, results, g.functions = append(inputs, a.Arg), append(results, a.Var), append(g.functions, kind)
		case f.Name == "LENGTH":
			counts = append(counts, a.Var)
		case f.Ordered:
			p.refuse(a.Func + "() depends on the order of the rows")
		default:
			p.refuse(a.Func + "() needs all rows of a group whenever one changes")
		}
	}
	rows := o.CountInto
	if rows == nil {
		rows = &ast.Variable{}
	}
	p.compile(p.current, inputs, nil)
	p.addStage(g, append(results, rows)...)
	for _, count := range counts {
		p.current.add(&ast.Let{Var: count, Expr: ref(rows)})
	}
}
