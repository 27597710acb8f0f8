package check

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// operand is one side of a comparison. The rewrites leave a key itself unchanged where they can, so that indexes and pruning apply.
type operand struct {
	expr    ast.Expr
	leaf    string            // of its shape, or of its elements' shape if it is a list
	sharded *region.Placement // set if leaf names a collection
}

func (a *keyAligner) operand(e ast.Expr, isList bool) operand {
	shape := a.shapes.shapeOf(e)
	if members := shape.Members(); isList && len(members) > 0 { // an array of keys and other values
		if shape = members[0].Value; shape.Str() != plainKey && shape.Str() != regionalKey {
			shape = value.String(unknownKey)
		}
	} else if isList {
		shape = elementOf(shape)
	}
	o := operand{expr: e, leaf: shape.Str()}
	if c, ok := a.catalog.Collection(o.leaf); ok && HasBareKeys(c) {
		o.sharded = c.Placement
	} else if (o.leaf == unknownKey || o.leaf == edgeEnd) && !a.hasShards() {
		o.leaf = ""
	}
	return o
}

func (o operand) mayBeWhole() bool { return o.sharded != nil || o.leaf == unknownKey }

func (o operand) isShardedByKey() bool {
	return o.sharded != nil && o.sharded.ShardBy == region.KeyField
}

// isStoredKey reports whether the primary index can serve the operand.
func (o operand) isStoredKey() bool {
	field, ok := o.expr.(*ast.Attribute)
	return ok && o.sharded != nil && field.Name == region.KeyField
}

// haveOneForm reports whether two operands that name the same row are always equal.
func haveOneForm(l, r operand) bool {
	return l.leaf == regionalKey || r.leaf == regionalKey || l.sharded != nil && l.leaf == r.leaf ||
		l.isShardedByKey() && r.isShardedByKey() && l.sharded.Shards == r.sharded.Shards ||
		l.leaf == edgeEnd && r.leaf == plainKey || l.leaf == plainKey && r.leaf == edgeEnd
}

func (a *keyAligner) align(e ast.Expr) ast.Expr {
	var out ast.Expr
	switch x := e.(type) {
	case *ast.Binary:
		out = a.binary(x)
	case *ast.Quantified:
		out = a.quantified(x)
	case *ast.Call:
		out = a.call(x)
	case *ast.Search:
		out = a.search(x)
	}
	if out == nil {
		return e
	}
	return out
}

// binary returns nil for a comparison that needs no change, as do the methods below.
func (a *keyAligner) binary(x *ast.Binary) (out ast.Expr) {
	if isAligned(x.L) || isAligned(x.R) {
		return nil
	}
	switch x.Op {
	case ast.OpEqual, ast.OpNotEqual:
		out = a.equal(a.operand(x.L, false), a.operand(x.R, false))
	case ast.OpIn, ast.OpNotIn:
		out = a.contained(a.operand(x.L, false), a.operand(x.R, true))
	case ast.OpLess, ast.OpLessEqual, ast.OpGreater, ast.OpGreaterEqual:
		return a.ordered(x.L, x.Op, x.R)
	case ast.OpLike, ast.OpNotLike, ast.OpMatch, ast.OpNotMatch:
		return a.matches(x.L, x.R, x.Op == ast.OpLike, func(key, pattern ast.Expr) ast.Expr { return binaryOf(key, x.Op, pattern) })
	}
	if out != nil && (x.Op == ast.OpNotEqual || x.Op == ast.OpNotIn) {
		return &ast.Unary{Pos: x.Pos, Op: ast.OpNot, X: out}
	}
	return out
}

// isAligned recognises a rewritten operand in the part of a query that another location has sent.
func isAligned(e ast.Expr) bool {
	if list, ok := e.(*ast.Array); ok && len(list.Items) == 2 {
		e = list.Items[1]
	}
	call, ok := e.(*ast.Call)
	return ok && fn.ConvertsKeys(call.Name)
}

func (a *keyAligner) equal(l, r operand) ast.Expr {
	// The key goes left. Of two, that is the one of the inner loop, which is looked up.
	switch {
	case haveOneForm(l, r):
		return nil
	case l.leaf == edgeEnd || r.leaf == edgeEnd:
		if rowOf(r.expr) > rowOf(l.expr) {
			l, r = r, l
		}
		return withJoinKey(binaryOf(l.expr, ast.OpIn, a.formsOf(operand{leaf: edgeEnd}, operand{expr: arrayOf(r.expr)})), l, r)
	case r.sharded != nil && (l.sharded == nil || rowOf(r.expr) > rowOf(l.expr)), !l.mayBeWhole():
		l, r = r, l
	}
	var out ast.Expr
	switch {
	case !l.mayBeWhole():
		return nil
	case l.sharded == nil && r.mayBeWhole():
		return binaryOf(callOf(fn.BareKey, l.expr), ast.OpEqual, callOf(fn.BareKey, r.expr))
	case l.sharded == nil:
		return binaryOf(r.expr, ast.OpIn, bothForms(l.expr))
	case l.isShardedByKey() && !r.mayBeWhole():
		out = binaryOf(l.expr, ast.OpEqual, callOf(fn.ShardKey, r.expr, literalAt(l.expr, fn.Sharding(l.sharded))))
	default:
		out = binaryOf(l.expr, ast.OpIn, a.formsOf(l, operand{arrayOf(r.expr), r.leaf, r.sharded}))
	}
	if !r.mayBeWhole() && rowOf(l.expr) >= 0 && rowOf(r.expr) > rowOf(l.expr) { // the same again, for an index of the inner loop
		out = binaryOf(out, ast.OpAnd, binaryOf(r.expr, ast.OpIn, bothForms(l.expr)))
	}
	return out
}

// withJoinKey adds an equality that follows from a condition on two rows, because a hash join needs one.
func withJoinKey(cond ast.Expr, l, r operand) ast.Expr {
	if rowOf(l.expr) < 0 || rowOf(r.expr) < 0 {
		return cond
	}
	return binaryOf(cond, ast.OpAnd, binaryOf(callOf(fn.BareKey, l.expr), ast.OpEqual, callOf(fn.BareKey, r.expr)))
}

// formsOf returns a list that has the value of key exactly if an item of list names the same row. It returns nil if list does that already.
func (a *keyAligner) formsOf(key, list operand) ast.Expr {
	switch {
	case haveOneForm(key, list):
	case key.leaf == edgeEnd || list.leaf == edgeEnd:
		return callOf(fn.VertexIDs, list.expr, literalAt(list.expr, a.shardings))
	case key.sharded != nil:
		if list.sharded != nil || list.mayBeWhole() && key.isShardedByKey() { // the keys have the shards of another collection
			list.expr = callOf(fn.KeyForms, list.expr)
		}
		return callOf(fn.ShardKeys, list.expr, literalAt(list.expr, fn.Sharding(key.sharded)))
	case list.mayBeWhole():
		return callOf(fn.KeyForms, list.expr)
	}
	return nil
}

func (a *keyAligner) contained(key, list operand) ast.Expr {
	if forms := a.formsOf(key, list); forms != nil {
		return binaryOf(key.expr, ast.OpIn, forms)
	}
	if key.leaf != unknownKey || haveOneForm(key, list) {
		return nil
	}
	return &ast.Quantified{Pos: key.expr.At(), Quant: ast.QuantAny, Op: ast.OpIn, L: bothForms(key.expr), R: list.expr}
}

func (a *keyAligner) quantified(x *ast.Quantified) ast.Expr {
	out := *x
	switch x.Op {
	case ast.OpEqual:
		out.Op, out.R = ast.OpIn, arrayOf(x.R)
	case ast.OpNotEqual:
		out.Op, out.R = ast.OpNotIn, arrayOf(x.R)
	case ast.OpIn, ast.OpNotIn:
	default:
		return nil
	}
	if isAligned(x.L) || isAligned(x.R) {
		return nil
	}
	keys, list := a.operand(x.L, true), a.operand(out.R, true)
	if out.R = a.formsOf(keys, list); out.R != nil {
		return &out
	}
	if keys.leaf != unknownKey || haveOneForm(keys, list) {
		return nil
	}
	out.L, out.R = callOf(fn.BareKey, x.L), callOf(fn.BareKey, list.expr)
	return &out
}

// inFormOf returns a key in the form of a bound or pattern. Whole bounds keep the stored order, on which paging relies.
func (a *keyAligner) inFormOf(key operand, bound ast.Expr) ast.Expr {
	known, isLiteral := bound.(*ast.Literal)
	switch {
	case !key.mayBeWhole() && key.leaf != edgeEnd, isLiteral && fn.NamesShard(known.Value), a.operand(bound, false).mayBeWhole():
		return nil
	case isLiteral || !isRepeatable(bound):
		return callOf(fn.BareKey, key.expr)
	}
	return callOf(fn.KeyAs, key.expr, bound, literalAt(bound, value.Bool(a.isRule)))
}

func (a *keyAligner) ordered(l ast.Expr, op ast.Op, bound ast.Expr) ast.Expr {
	key := a.operand(l, false)
	if !key.mayBeWhole() {
		key, op, bound = a.operand(bound, false), op.Turned(), l
	}
	if a.hasBareOrder(key) {
		return binaryOf(callOf(fn.BareKey, key.expr), op, callOf(fn.BareKey, bound))
	}
	converted := a.inFormOf(key, bound)
	if converted == nil || !key.mayBeWhole() {
		return nil
	}
	if descending, sorted := a.pagedBy[rowOf(key.expr)]; sorted && key.isStoredKey() && isParameter(bound) &&
		(op == ast.OpGreater && !descending || op == ast.OpLess && descending) {
		converted, a.pagesByWholeKey = callOf(fn.KeyInPage, key.expr, bound, literalAt(bound, value.Bool(descending))), true
	}
	out := binaryOf(converted, op, bound)
	if !key.isStoredKey() || a.isRule || !isRepeatable(bound) {
		return out
	}
	unbounded := ""
	if op == ast.OpLess || op == ast.OpLessEqual {
		unbounded = "t" // whole keys begin with s
	}
	return binaryOf(binaryOf(key.expr, op, callOf(fn.KeyBound, bound, literalAt(bound, value.String(unbounded)))), ast.OpAnd, out)
}

// matches aligns the test of a key with a pattern. A literal prefix is tested for each shard, which the primary index can serve.
func (a *keyAligner) matches(text, pattern ast.Expr, isPrefix bool, test func(key, pattern ast.Expr) ast.Expr) (out ast.Expr) {
	key := a.operand(text, false)
	converted := a.inFormOf(key, pattern)
	if converted == nil {
		return nil
	}
	known, isLiteral := pattern.(*ast.Literal)
	if !isPrefix || !isLiteral || known.Value.Kind() != value.KindString || !key.isStoredKey() || rowOf(text) < 0 {
		return test(converted, pattern)
	}
	for i := range key.sharded.Shards {
		inShard := test(text, literalAt(text, value.String(region.ShardName(i+1, key.sharded.Shards)+":"+known.Value.Str())))
		if out != nil {
			inShard = binaryOf(out, ast.OpOr, inShard)
		}
		out = inShard
	}
	return out
}

func (a *keyAligner) call(x *ast.Call) ast.Expr {
	with := func(first, second ast.Expr) ast.Expr {
		return callOf(x.Name, slices.Concat([]ast.Expr{first, second}, x.Args[2:])...)
	}
	switch x.Name {
	case "STARTS_WITH", "LIKE":
		return a.matches(x.Args[0], x.Args[1], len(x.Args) == 2, with)
	case "REGEX_TEST", "IN_RANGE":
		return a.matches(x.Args[0], x.Args[1], false, with)
	case "POSITION", "CONTAINS_ARRAY":
		aligned := a.contained(a.operand(x.Args[1], false), a.operand(x.Args[0], true))
		if aligned != nil && len(x.Args) > 2 { // the index must stay
			return with(callOf(fn.BareKey, x.Args[0]), callOf(fn.BareKey, x.Args[1]))
		}
		return aligned
	}
	return nil
}

// rowOf returns the ID of the variable of a path such as o.customer, which grows with the nesting of loops, or -1.
func rowOf(e ast.Expr) int {
	switch x := e.(type) {
	case *ast.Attribute:
		return rowOf(x.Of)
	case *ast.Ref:
		return x.Var.ID
	}
	return -1
}

// isRepeatable reports whether an expression may stand in a query twice. Nested repeats would grow exponentially.
func isRepeatable(e ast.Expr) bool {
	ok := true
	ast.Walk(e, func(x ast.Expr) bool {
		switch x := x.(type) {
		case *ast.Subquery, *ast.Expansion:
			ok = false
		case *ast.Call:
			f, known := fn.Lookup(x.Name)
			ok = ok && known && (f.Deterministic || f.Stable || x.Name == "DOCUMENT") && !fn.ConvertsKeys(x.Name)
		}
		return ok
	})
	return ok
}

func isParameter(e ast.Expr) bool {
	_, ok := e.(*ast.Param)
	return ok
}

func bothForms(key ast.Expr) ast.Expr {
	if rowOf(key) < 0 {
		return callOf(fn.KeyForms, arrayOf(key))
	}
	return arrayOf(key, callOf(fn.BareKey, key)) // the planner can count these
}

func binaryOf(l ast.Expr, op ast.Op, r ast.Expr) ast.Expr {
	return &ast.Binary{Pos: l.At(), Op: op, L: l, R: r}
}

func callOf(name string, args ...ast.Expr) ast.Expr {
	return &ast.Call{Pos: args[0].At(), Name: name, Args: args}
}

func arrayOf(items ...ast.Expr) ast.Expr { return &ast.Array{Pos: items[0].At(), Items: items} }

func literalAt(e ast.Expr, v value.Value) ast.Expr { return &ast.Literal{Pos: e.At(), Value: v} }
