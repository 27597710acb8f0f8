package check

import (
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A time series returns its times in one form, ISO text or milliseconds, but accepts many. A query must compare instants, not forms.
// For example, FILTER p.time > "2026-01-01" must work even if p.time is a number. So the checker infers which expressions hold times
// of a series, and converts the other side of each comparison to their form.
//
// The inferred type, a shape, is a JSON value that says where such times are: fn.TimeISO or fn.TimeMs for a time, [shape]
// for an array, {name: shape} for an object, {"0": shape} for a mixed array, and null for
// none.

// maxShapeSize bounds the size of a shape, which could otherwise grow without limit as variables are built from other variables.
const maxShapeSize = 256

// pointShape returns the shape of a point of a time series.
func pointShape(s *rows.Series) value.Value {
	form := fn.TimeMs
	if s.ISO {
		form = fn.TimeISO
	}
	return value.Object(value.Member{Name: s.Time, Value: value.String(form)})
}

func listOf(shape value.Value) value.Value {
	if shape.IsNull() || sizeOf(shape) >= maxShapeSize {
		return value.Null()
	}
	return value.Array(shape)
}

func elementOf(shape value.Value) value.Value {
	if shape.Kind() == value.KindArray {
		return shape.Items()[0]
	}
	return value.Null()
}

func objectOf(members []value.Member) value.Value {
	size := 0
	members = slices.DeleteFunc(members, func(m value.Member) bool { return m.Value.IsNull() })
	for _, m := range members {
		size += 1 + sizeOf(m.Value)
	}
	if size == 0 || size > maxShapeSize {
		return value.Null()
	}
	return value.Object(members...)
}

func sizeOf(shape value.Value) int {
	size := 1
	for _, item := range shape.Items() {
		size += sizeOf(item)
	}
	for _, m := range shape.Members() {
		size += sizeOf(m.Value)
	}
	return size
}

// setShape records the shape of a variable.
func (c *checker) setShape(v *ast.Variable, shape value.Value) {
	if v == nil || shape.IsNull() {
		return
	}
	if c.times == nil {
		c.times = map[*ast.Variable]value.Value{}
	}
	c.times[v] = shape
}

// shapeOf returns the shape of a checked expression.
func (c *checker) shapeOf(e ast.Expr) value.Value {
	if !c.series { // the query has named no time series so far
		return value.Null()
	}
	switch e := e.(type) {
	case *ast.Ref:
		return c.times[e.Var]
	case *ast.Search:
		if len(e.Links) == 1 {
			return c.shapeOf(e.Links[0].Collection)
		}
	case *ast.CollectionRef:
		if c.keys != nil {
			return listOf(c.keys.documentShape(e.Collection.Name))
		}
		if found, ok := c.env.Reader.Collection(e.Collection.Name); ok && found.Series != nil {
			return listOf(pointShape(found.Series))
		}
	case *ast.Attribute:
		shape, known := c.shapeOf(e.Of).Get(e.Name)
		if !known && c.keys != nil {
			return c.keys.attributeShape(e.Name)
		}
		return shape
	case *ast.Index:
		return c.indexShape(e)
	case *ast.Array:
		return c.arrayShape(e)
	case *ast.Object:
		var members []value.Member
		for _, m := range e.Members {
			if m.Computed == nil {
				members = append(members, value.Member{Name: m.Name, Value: c.shapeOf(m.Value)})
			}
		}
		return objectOf(members)
	case *ast.Expansion:
		return c.expansionShape(e)
	case *ast.Subquery:
		if last, ok := e.Body.Ops[len(e.Body.Ops)-1].(*ast.Return); ok {
			return listOf(c.shapeOf(last.Expr))
		}
	case *ast.Ternary:
		if e.Then == nil {
			return c.commonShape(e.Cond, e.Else)
		}
		return c.commonShape(e.Then, e.Else)
	case *ast.Binary:
		if e.Op == ast.OpOr || e.Op == ast.OpAnd {
			return c.commonShape(e.L, e.R)
		}
	case *ast.Call:
		return c.callShape(e)
	}
	return value.Null()
}

func (c *checker) indexShape(e *ast.Index) value.Value {
	base := c.shapeOf(e.Of)
	at, ok := e.Index.(*ast.Literal)
	if base.Kind() != value.KindObject || !ok {
		return elementOf(base)
	}
	shape, _ := base.Get(fn.ToString(at.Value))
	return shape
}

func (c *checker) arrayShape(e *ast.Array) value.Value {
	members, sameShape := make([]value.Member, len(e.Items)), true
	for i, item := range e.Items {
		members[i] = value.Member{Name: strconv.Itoa(i), Value: c.shapeOf(item)}
		sameShape = sameShape && value.Equal(members[i].Value, members[0].Value)
	}
	if sameShape && len(members) > 0 {
		return listOf(members[0].Value)
	}
	return objectOf(members)
}

// expandedShape returns the shape of the elements that an array expansion, base[*], iterates over. levels is the number of
// stars; each one after the first flattens one level of nesting.
func (c *checker) expandedShape(base ast.Expr, levels int) value.Value {
	shape := elementOf(c.shapeOf(base))
	for ; levels > 1 && shape.Kind() == value.KindArray; levels-- {
		shape = elementOf(shape)
	}
	return shape
}

func (c *checker) expansionShape(e *ast.Expansion) value.Value {
	switch {
	case e.Then != nil:
		return listOf(c.shapeOf(e.Then))
	case e.Return != nil:
		return listOf(c.shapeOf(e.Return))
	}
	return listOf(c.expandedShape(e.Of, e.Levels))
}

// commonShape returns the shape of a choice between two expressions. Both must have it, or
// one must be a constant.
func (c *checker) commonShape(a, b ast.Expr) value.Value {
	x, y := c.shapeOf(a), c.shapeOf(b)
	_, fixedA := a.(*ast.Literal)
	_, fixedB := b.(*ast.Literal)
	switch {
	case value.Equal(x, y), fixedB:
		return x
	case fixedA:
		return y
	}
	return value.Null()
}

// callShape returns the shape of a function's result.
func (c *checker) callShape(e *ast.Call) value.Value {
	if len(e.Args) == 0 {
		return value.Null()
	}
	f, ok := fn.Lookup(e.Name)
	if !ok {
		return value.Null()
	}
	switch f.Name {
	case "FIRST", "LAST", "NTH", "MIN", "MAX":
		return elementOf(c.shapeOf(e.Args[0]))
	case "SORTED", "SORTED_UNIQUE", "UNIQUE", "REVERSE", "SLICE", "POP", "SHIFT", "PUSH", "UNSHIFT", "REMOVE_NTH", "GAP_FILL", "UNSET", "KEEP", "TIME_BUCKET":
		return c.shapeOf(e.Args[0])
	case "DATE_TRUNC", "DATE_ROUND", "DATE_ADD", "DATE_SUBTRACT", "DATE_ISO8601":
		if c.shapeOf(e.Args[0]).Kind() == value.KindString {
			return value.String(fn.TimeISO)
		}
	case "DATE_TIMESTAMP":
		if c.shapeOf(e.Args[0]).Kind() == value.KindString {
			return value.String(fn.TimeMs)
		}
	}
	return value.Null()
}

// aggregateShape returns the shape of an aggregate's result.
func (c *checker) aggregateShape(a ast.Aggregate) value.Value {
	if !c.series || a.Arg == nil {
		return value.Null()
	}
	arg := a.Arg
	if list, ok := arg.(*ast.Array); ok && a.Wide { // the aggregate has several arguments, packed into an array
		arg = list.Items[0]
	}
	f, ok := fn.LookupAggregate(a.Func)
	if !ok {
		return value.Null()
	}
	switch f.Name {
	case "MIN", "MAX", "FIRST", "LAST":
		return c.shapeOf(arg)
	case "UNIQUE", "SORTED_UNIQUE", "PUSH":
		return listOf(c.shapeOf(arg))
	}
	return value.Null()
}

// intoShape returns the shape of the variable of COLLECT ... INTO, which lists the rows of each group. COLLECT is like SQL's GROUP BY.
func (c *checker) intoShape(o *ast.Collect) value.Value {
	if !c.series {
		return value.Null()
	}
	if o.IntoExpr != nil {
		return listOf(c.shapeOf(o.IntoExpr))
	}
	var members []value.Member
	for _, v := range o.Visible {
		members = append(members, value.Member{Name: v.Name, Value: c.times[v]})
	}
	for _, k := range o.Keep {
		members = append(members, value.Member{Name: k.Name, Value: c.times[k.Var]})
	}
	return listOf(objectOf(members))
}

// toTimeForm converts an expression to the form of the times that it is compared with. op is the comparison with the time
// on its left; it decides how a fraction of a millisecond is rounded.
func (c *checker) toTimeForm(e ast.Expr, shape value.Value, op ast.Op) ast.Expr {
	if shape.IsNull() || value.Equal(c.shapeOf(e), shape) {
		return e
	}
	if l, ok := e.(*ast.Literal); ok {
		noWarning := true
		f, _ := fn.Lookup(fn.AsTime)
		v := f.Eval(&fn.Context{Warn: func(int, string) { noWarning = false }}, []value.Value{l.Value, shape, value.String(op.String())})
		if noWarning {
			return &ast.Literal{Pos: e.At(), Value: v}
		}
	}
	return asTimeCall(e, shape, op.String())
}

// asTimeCall returns the call that converts an expression when the query runs.
func asTimeCall(e ast.Expr, shape value.Value, comparison string) ast.Expr {
	args := []ast.Expr{e, &ast.Literal{Pos: e.At(), Value: shape}, &ast.Literal{Pos: e.At(), Value: value.String(comparison)}}
	return &ast.Call{Pos: e.At(), Name: fn.AsTime, Args: args}
}

// boundOperator returns the operator that the optional flag args[flagAt] selects for a bound of IN_RANGE. known is false if the
// flag is computed when the query runs.
func boundOperator(args []ast.Expr, flagAt int, exclusive, inclusive ast.Op) (op ast.Op, known bool) {
	if flagAt >= len(args) {
		return exclusive, true
	}
	flag, known := args[flagAt].(*ast.Literal)
	if known && fn.ToBool(flag.Value) {
		return inclusive, true
	}
	return exclusive, known
}

// alignTimes converts one side of a comparison to the time form of the other.
func (c *checker) alignTimes(op ast.Op, l, r ast.Expr) (ast.Expr, ast.Expr) {
	if !c.series {
		return l, r
	}
	switch op {
	case ast.OpEqual, ast.OpNotEqual, ast.OpLess, ast.OpLessEqual, ast.OpGreater, ast.OpGreaterEqual:
		if shape := c.shapeOf(l); !shape.IsNull() {
			return l, c.toTimeForm(r, shape, op)
		}
		return c.toTimeForm(l, c.shapeOf(r), op.Turned()), r // Turned mirrors the operator: < becomes >
	case ast.OpIn, ast.OpNotIn:
		if shape := c.shapeOf(l); !shape.IsNull() {
			return l, c.toTimeForm(r, listOf(shape), ast.OpEqual)
		}
		return c.toTimeForm(l, elementOf(c.shapeOf(r)), ast.OpEqual), r
	}
	return l, r
}

// alignQuantifiedTimes is alignTimes for a comparison of each element of the left side, as in times ANY > t.
func (c *checker) alignQuantifiedTimes(op ast.Op, l, r ast.Expr) (ast.Expr, ast.Expr) {
	if !c.series {
		return l, r
	}
	shape, other := elementOf(c.shapeOf(l)), c.shapeOf(r)
	if op == ast.OpIn || op == ast.OpNotIn {
		if !shape.IsNull() {
			return l, c.toTimeForm(r, listOf(shape), ast.OpEqual)
		}
		return c.toTimeForm(l, other, ast.OpEqual), r
	}
	if !shape.IsNull() {
		return l, c.toTimeForm(r, shape, op)
	}
	return c.toTimeForm(l, listOf(other), op.Turned()), r
}

// alignArgumentTimes is alignTimes for functions that compare their arguments.
func (c *checker) alignArgumentTimes(e *ast.Call) {
	if !c.series {
		return
	}
	switch e.Name {
	case "IN_RANGE":
		shape := c.shapeOf(e.Args[0])
		bound := func(at int, exclusive, inclusive ast.Op) ast.Expr {
			op, known := boundOperator(e.Args, at+2, exclusive, inclusive)
			if known || shape.IsNull() || value.Equal(c.shapeOf(e.Args[at]), shape) {
				return c.toTimeForm(e.Args[at], shape, op)
			}
			return asTimeCall(e.Args[at], shape, fn.AnyComparison)
		}
		e.Args[1], e.Args[2] = bound(1, ast.OpGreater, ast.OpGreaterEqual), bound(2, ast.OpLess, ast.OpLessEqual)
	case "POSITION", "CONTAINS_ARRAY":
		e.Args[1], e.Args[0] = c.alignTimes(ast.OpIn, e.Args[1], e.Args[0])
	case "MATCHES":
		e.Args[1] = c.toTimeForm(e.Args[1], c.shapeOf(e.Args[0]), ast.OpEqual)
	}
}
