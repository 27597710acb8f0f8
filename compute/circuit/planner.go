package circuit

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

const (
	// maxOperators bounds the work of planning, and keeps the operators' key prefixes below FreePrefix, where the caller's keys begin.
	maxOperators = 64
	// maxRank caps the offset and the count of LIMIT.
	maxRank = 1 << 53
)

// planner divides the operations of a query, in source order, into stateful operators and the stateless segments between them.
type planner struct {
	plan         *Plan
	rest         []ast.Operation // not planned yet
	constants    []*ast.Let      // the leading LETs of the query; each segment recomputes them, so they are never stored
	current      *segmentBuilder // the segment that receives the next stateless operations
	numOperators byte
	reason       string // the first reason why the query cannot be incremental
}

func (p *planner) refuse(reason string) {
	if p.reason == "" {
		p.reason = reason
	}
}

// newPrefix allocates the first byte of the keys under which an operator stores its state.
func (p *planner) newPrefix() byte {
	if p.numOperators++; p.numOperators > maxOperators {
		p.refuse("it has too many joins, groupings and limits")
	}
	return p.numOperators
}

func (p *planner) newSegmentBuilder(inputs ...*ast.Variable) *segmentBuilder {
	d := &segmentBuilder{segment: &segment{}, variables: inputs}
	for _, constant := range p.constants {
		d.add(constant)
	}
	return d
}

func (p *planner) compile(d *segmentBuilder, keys, others []ast.Expr) {
	if err := d.compile(&p.plan.shape, keys, others); err != nil {
		p.refuse("it cannot be compiled: " + err.Error())
	}
}

// finishSegment compiles d to output keys, followed by the variables that later operations need. It returns those variables.
func (p *planner) finishSegment(d *segmentBuilder, keys []ast.Expr) (variables []*ast.Variable) {
	var parts []ast.Expr
	for _, v := range d.variables {
		constant := slices.ContainsFunc(p.constants, func(let *ast.Let) bool { return let.Var == v })
		if part := projectUsedFields(v, p.rest); part != nil && !constant {
			variables, parts = append(variables, v), append(parts, part)
		}
	}
	p.compile(d, keys, parts)
	return variables
}

// addStage adds an operator whose rows have the values of these variables.
func (p *planner) addStage(o operator, variables ...*ast.Variable) {
	p.current = p.newSegmentBuilder(variables...)
	p.plan.stages = append(p.plan.stages, stage{o, p.current.segment})
}

// addSource adds a source, whose segment begins with ops. The last of them is its loop.
func (p *planner) addSource(ops ...ast.Operation) *segmentBuilder {
	loop := ops[len(ops)-1]
	d, collection := p.newSegmentBuilder(ast.Declares(loop)...), collectionOf(loop)
	for _, o := range ops {
		d.add(o)
	}
	p.plan.sources = append(p.plan.sources, &source{p.newPrefix(), collection, d.segment})
	if !slices.Contains(p.plan.Collections, collection) {
		p.plan.Collections = append(p.plan.Collections, collection)
	}
	return d
}

// isRowWise reports whether an operation treats each row independently of the others. SORT does: rows are ordered by their IDs,
// so it only prepends the sort keys to each row's ID.
func isRowWise(o ast.Operation) bool {
	switch o.(type) {
	case *ast.For, *ast.Let, *ast.Filter, *ast.Sort:
		return true
	}
	return false
}

// planFirstSource plans the operations up to the first loop over a collection.
func (p *planner) planFirstSource() {
	for i := 0; i < len(p.rest) && isRowWise(p.rest[i]); i++ {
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

func (p *planner) planNext() {
	o := p.rest[0]
	if p.rest = p.rest[1:]; collectionOf(o) != "" {
		p.planJoin(o)
		return
	}
	switch o := o.(type) {
	case *ast.Collect:
		p.planCollect(o)
	case *ast.Limit:
		offset, variables := p.limitOperand(o.Offset), p.finishSegment(p.current, nil)
		p.addStage(&topK{prefix: p.newPrefix(), offset: offset, end: offset + p.limitOperand(o.Count), width: len(variables)}, variables...)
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

// limitOperand returns the offset or count of a LIMIT, which must be a literal. A missing one is 0.
func (p *planner) limitOperand(e ast.Expr) int64 {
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

// planJoin plans a further loop over a collection. Among the operations that follow it, equalities between the two sides become
// the join keys, and operations that use only one side are pushed down to that side.
func (p *planner) planJoin(loop ast.Operation) {
	sides := &joinSides{builders: [2]*segmentBuilder{p.current, p.addSource(loop)}}
	var kept []ast.Operation
	for ; len(p.rest) > 0 && isRowWise(p.rest[0]); p.rest = p.rest[1:] {
		if !sides.absorb(p.rest[0]) {
			kept = append(kept, p.rest[0])
		}
	}
	if p.rest = append(kept, p.rest...); len(sides.keys[left]) == 0 {
		p.refuse("it joins " + collectionOf(loop) + " without an equality to the loops before it")
	}
	leftVars, rightVars := p.finishSegment(sides.builders[left], sides.keys[left]), p.finishSegment(sides.builders[right], sides.keys[right])
	j := &join{prefix: p.newPrefix(), source: len(p.plan.sources) - 1, numKeys: len(sides.keys[left]), widths: [2]int{len(leftVars), len(rightVars)}}
	p.addStage(j, append(leftVars, rightVars...)...)
}

// joinSides is a join that is being planned.
type joinSides struct {
	builders [2]*segmentBuilder
	keys     [2][]ast.Expr
}

// absorb turns an operation into a join key or pushes it down to one side, and reports whether that was possible.
func (s *joinSides) absorb(o ast.Operation) bool {
	switch o := o.(type) {
	case *ast.Let:
		return s.pushDown(o, o.Expr)
	case *ast.Filter:
		if s.pushDown(o, o.Cond) {
			return true
		}
		equality, ok := o.Cond.(*ast.Binary)
		if ok && equality.Op == ast.OpIn {
			s.addBareKeys(equality.L, equality.R)
		}
		return ok && equality.Op == ast.OpEqual && (s.addKey(equality.L, equality.R) || s.addKey(equality.R, equality.L))
	}
	return false
}

// addBareKeys handles the equality of two keys that check.AlignKeys has turned into a test for one of several forms. Their bare forms
// are then equal, which gives a join key. The test itself must still run.
func (s *joinSides) addBareKeys(key, forms ast.Expr) {
	bare := func(e ast.Expr) ast.Expr { return &ast.Call{Name: fn.BareKey, Args: []ast.Expr{e}} }
	converted := false
	for call, ok := forms.(*ast.Call); ok && (call.Name == fn.ShardKeys || call.Name == fn.KeyForms); call, ok = forms.(*ast.Call) {
		forms, converted = call.Args[0], true
	}
	list, ok := forms.(*ast.Array)
	if ok && (converted && len(list.Items) == 1 || len(list.Items) == 2 && ast.Same(list.Items[1], bare(list.Items[0]))) {
		if a, b := bare(key), bare(list.Items[0]); !s.addKey(a, b) {
			s.addKey(b, a)
		}
	}
}

func (s *joinSides) pushDown(o ast.Operation, e ast.Expr) bool {
	for _, side := range s.builders {
		if side.bindsAll(e) {
			side.add(o)
			return true
		}
	}
	return false
}

func (s *joinSides) addKey(leftKey, rightKey ast.Expr) bool {
	if !s.builders[left].bindsAll(leftKey) || !s.builders[right].bindsAll(rightKey) {
		return false
	}
	s.keys[left], s.keys[right] = append(s.keys[left], leftKey), append(s.keys[right], rightKey)
	return true
}

func (p *planner) planCollect(o *ast.Collect) {
	if o.Into != nil {
		p.refuse("INTO gathers whole rows")
	}
	g := &grouping{prefix: p.newPrefix(), numKeys: len(o.Groups)}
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
