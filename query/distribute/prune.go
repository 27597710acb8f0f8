package distribute

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/operator"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// This file does partition pruning. The partitions of a collection are regions, each stored only at certain locations, and a key begins with
// its region. FILTER c._key == "eu:ana" is thus false for every row of the region "us", which need not be asked. A collection's Placement is
// its partitioning rule.

// locator is a field whose value determines the region of its row: _key, _id or the partition key (see placingField).
type locator struct {
	row      *ast.Variable // a loop's row in the same region; nil for a document with a constant key
	field    string
	shards   int  // 0 if the value names the region; otherwise its hash chooses among so many shards
	optional bool // the row comes from DOCUMENT, the query function for a lookup by key, which may find nothing
}

// locatorOf returns the locator that e reads, if it reads one.
func (a *analysis) locatorOf(e ast.Expr) (l locator, ok bool) {
	field, ok := a.resolve(e).(*ast.Attribute)
	if !ok {
		return l, false
	}
	var c *rows.Collection
	of := a.resolve(field.Of)
	if r, ok := of.(*ast.Ref); ok {
		l.row, c = r.Var, a.rowOf[r.Var]
	} else if found := a.lookupOf(of); found != nil { // a call of DOCUMENT
		// The document's region is known if its key is constant, or is itself a locator that names a region.
		if key, ok := a.locatorOf(found.argument); found.complete || ok && key.shards == 0 {
			l.row, l.optional, c = key.row, true, found.collection
		}
	}
	switch l.field = field.Name; {
	case c == nil || l.field == "":
		return l, false
	case c.Series == nil && (l.field == "_key" || l.field == "_id"):
		return l, true
	}
	l.shards = c.Placement.Shards
	// A field that is hidden from the caller reads as null, so it says nothing about the region.
	hides := func(c *rows.Collection) bool { return a.Hides != nil && a.Hides(c.Name, l.field) }
	return l, l.field == placingField(c) && !slices.ContainsFunc(a.membersOf(c), hides)
}

// placingField returns the field that determines the region of every row, or "". If the collection was created concurrently
// with different placements, only keys determine it.
func placingField(c *rows.Collection) string {
	if len(c.Placement.Concurrent) > 0 {
		return ""
	}
	return c.Placement.Field()
}

// regionOf returns the region of the rows in which the field equals v, or "" if no row can have it.
func (l locator) regionOf(v value.Value) string {
	p := region.Placement{By: l.field}
	if l.shards > 0 {
		p = region.Placement{ShardBy: l.field, Shards: l.shards}
	}
	name, _ := p.RegionOfValue(v)
	return name
}

// colocated reports whether a filter ties each row of a loop to the region of an earlier row.
func (a *analysis) colocated(loop *ast.For, following []ast.Operation) bool {
	ties := func(own, other locator) bool {
		return own.row == loop.Var && !own.optional && own.shards == other.shards && a.position[other.row] < a.position[loop.Var]
	}
	for _, o := range rowwisePrefix(following) {
		filter, ok := o.(*ast.Filter)
		if !ok {
			continue
		}
		if equal, ok := filter.Cond.(*ast.Binary); ok && equal.Op == ast.OpEqual {
			l, okL := a.locatorOf(equal.L)
			r, okR := a.locatorOf(equal.R)
			if okL && okR && (ties(l, r) || ties(r, l)) {
				return true
			}
		}
	}
	return false
}

// conditionFolder simplifies conditions under the assumption that rows are in one region. That prunes regions, and also takes the keys and
// values that concern other regions out of the subquery that this region is sent.
type conditionFolder struct {
	*analysis
	region string
	row    *ast.Variable // the assumption holds only for this one; nil for all
}

func boolLiteral(b bool) ast.Expr { return literal(value.Bool(b)) }

func isLiteralWithTruth(e ast.Expr, want bool) bool {
	l, ok := e.(*ast.Literal)
	return ok && operator.ToBool(l.Value) == want
}

// fold returns a condition that is true for the same rows.
func (f conditionFolder) fold(cond ast.Expr) ast.Expr {
	switch x := cond.(type) {
	case *ast.Unary:
		if x.Op == ast.OpNot {
			inner := f.fold(x.X)
			if _, decided := inner.(*ast.Literal); decided {
				return boolLiteral(isLiteralWithTruth(inner, false))
			}
			return &ast.Unary{Op: ast.OpNot, X: inner}
		}
	case *ast.Call:
		if len(x.Args) == 2 && (x.Name == "STARTS_WITH" || x.Name == "LIKE") && f.hasForeignPrefix(x.Args[0], x.Args[1]) {
			return boolLiteral(false)
		}
	case *ast.Binary:
		switch x.Op {
		case ast.OpAnd, ast.OpOr:
			return f.foldLogic(x)
		case ast.OpIn, ast.OpNotIn:
			return f.foldList(x)
		}
		return cmp.Or(f.foldComparison(x.L, x.Op, x.R), f.foldComparison(x.R, x.Op.Turned(), x.L), cond)
	}
	return cond
}

func (f conditionFolder) foldLogic(x *ast.Binary) ast.Expr {
	l, r, decisive := f.fold(x.L), f.fold(x.R), x.Op == ast.OpOr
	switch {
	case isLiteralWithTruth(l, decisive) || isLiteralWithTruth(r, decisive):
		return boolLiteral(decisive)
	case isLiteralWithTruth(l, !decisive):
		return r
	case isLiteralWithTruth(r, !decisive):
		return l
	}
	return &ast.Binary{Op: x.Op, L: l, R: r}
}

func (f conditionFolder) foldList(x *ast.Binary) ast.Expr {
	l, ok := f.assumedLocator(x.L)
	if !ok {
		return x
	}
	items, ok := f.items(x.R)
	if !ok {
		return x
	}
	if items = slices.DeleteFunc(items, func(item ast.Expr) bool { return f.isForeignValue(l, item) }); len(items) == 0 {
		return boolLiteral(x.Op == ast.OpNotIn)
	}
	return &ast.Binary{Op: x.Op, L: x.L, R: f.narrowList(x.R, items)}
}

// narrowList returns list reduced to items. A list that is computed elsewhere stays whole, because its variables may be out of scope here.
func (f conditionFolder) narrowList(list ast.Expr, items []ast.Expr) ast.Expr {
	values := make([]value.Value, len(items))
	for i, item := range items {
		l, ok := item.(*ast.Literal)
		if ok {
			values[i] = l.Value
			continue
		}
		array := &ast.Array{Items: items}
		if _, inPlace := list.(*ast.Array); inPlace || len(ast.Uses(array)) == 0 && repeatable(returning(array)) {
			return array
		}
		return list
	}
	return literal(value.OwnItems(values))
}

// foldComparison returns the result of a comparison with a value of another region, or nil. Op.Turned mirrors a comparison
// operator, and is 0 for other operators.
func (f conditionFolder) foldComparison(field ast.Expr, op ast.Op, other ast.Expr) ast.Expr {
	l, ok := f.assumedLocator(field)
	switch {
	case !ok:
	case (op == ast.OpEqual || op == ast.OpNotEqual) && f.isForeignValue(l, other):
		return boolLiteral(op == ast.OpNotEqual)
	case (op == ast.OpLike || op == ast.OpNotLike) && f.hasForeignPrefix(field, other):
		return boolLiteral(op == ast.OpNotLike)
	case op.Turned() != 0 && l.field == "_key" && f.hasForeignPrefix(field, other): // the prefixes alone order the keys
		v, _ := f.constant(other)
		return literal(operator.Binary(&fn.Context{}, op, value.String(f.region+":"), v))
	}
	return nil
}

// assumedLocator returns the locator of a row that is assumed to be in the region.
func (f conditionFolder) assumedLocator(e ast.Expr) (locator, bool) {
	l, ok := f.locatorOf(e)
	return l, ok && !l.optional && (f.row == nil || l.row == f.row)
}

// isForeignValue reports whether e is a constant that the field l cannot have in this region.
func (f conditionFolder) isForeignValue(l locator, e ast.Expr) bool {
	v, known := f.constant(e)
	return known && l.regionOf(v) != f.region
}

// hasForeignPrefix reports whether field is a locator, and text begins with the name of another region and a colon.
func (f conditionFolder) hasForeignPrefix(field, text ast.Expr) bool {
	l, ok := f.assumedLocator(field)
	v, _ := f.constant(text)
	name, _, found := strings.Cut(v.Str(), ":")
	return ok && l.shards == 0 && found && name != f.region && region.CheckName(name) == nil
}

// rejectsAllRows reports whether an operation is a filter that no row of the region passes.
func (f conditionFolder) rejectsAllRows(o ast.Operation) bool {
	filter, rejected := o.(*ast.Filter)
	if rejected {
		// If the condition depends on a loop over a known list, it must be false for every item.
		f.eachBinding(filter.Cond, func() { rejected = rejected && isLiteralWithTruth(f.fold(filter.Cond), false) })
	}
	return rejected
}
