package check

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A sharded row has a bare key, home, and a whole one, s2of3:home, and a comparison must accept both. This file infers which expressions
// hold keys, with shapes as in times.go, and keycompare.go rewrites their comparisons.

// The leaves of a shape are the name of a sharded collection, for its _key and _id, or one of these.
const (
	plainKey    = "/plain"    // of a global collection
	regionalKey = "/regional" // it names a region, so it has one form
	unknownKey  = "/unknown"  // of a document that may be sharded
	edgeEnd     = "/end"      // _from or _to, which is stored in the form in which it was written
)

// Catalog is the part of a rows.Reader that knows collections.
type Catalog interface {
	Collection(name string) (*rows.Collection, bool)
	Collections() []*rows.Collection
}

// Listed is a Catalog of some collections.
type Listed []*rows.Collection

// Collection implements Catalog.
func (l Listed) Collection(name string) (*rows.Collection, bool) {
	if i := slices.IndexFunc(l, func(c *rows.Collection) bool { return c.Name == name }); i >= 0 {
		return l[i], true
	}
	return nil, false
}

// Collections implements Catalog.
func (l Listed) Collections() []*rows.Collection { return l }

// HasBareKeys reports whether a collection's keys have two forms.
func HasBareKeys(c *rows.Collection) bool {
	return c.Placement != nil && c.Placement.ShardBy != "" && c.Series == nil && !c.Stream
}

// Shardings returns an object with the fn.Sharding of each collection that has bare keys.
func Shardings(catalog Catalog) value.Value {
	var members []value.Member
	for _, c := range catalog.Collections() {
		if HasBareKeys(c) {
			members = append(members, value.Member{Name: c.Name, Value: fn.Sharding(c.Placement)})
		}
	}
	return value.Object(members...)
}

// AlignKeys makes the comparisons of a query accept both forms of sharded keys. Query does that itself if it has a Reader.
func AlignKeys(q *Checked, collections []*rows.Collection) { alignKeys(q, Listed(collections), false) }

func alignKeys(q *Checked, catalog Catalog, wholeKeyOrder bool) {
	a := newKeyAligner(catalog)
	a.wholeKeyOrder = wholeKeyOrder
	mayReachShards := len(q.Graphs) > 0 || slices.ContainsFunc(q.Collections, func(name string) bool {
		c, ok := catalog.Collection(name)
		return ok && (HasBareKeys(c) || c.Type == rows.Edges)
	})
	if mayReachShards || q.callsReader {
		q.Query = &ast.Query{Text: q.Query.Text, With: q.Query.With, Body: a.block(q.Query.Body)}
		q.Shardings, q.SortsByShard = a.shardings, a.sortsByShard && !a.pagesByWholeKey && !wholeKeyOrder
	}
}

// AlignCondition is AlignKeys for a condition on one document of c. In a row rule, no attribute of the caller selects a whole shard.
func AlignCondition(cond ast.Expr, document *ast.Variable, c *rows.Collection, catalog Catalog, isRule bool) ast.Expr {
	if !HasBareKeys(c) && c.Type != rows.Edges {
		return cond
	}
	a := newKeyAligner(catalog)
	a.isRule, a.wholeKeyOrder = isRule, isRule
	a.shapes.setShape(document, a.documentShape(c.Name))
	return a.expr(cond)
}

type keyAligner struct {
	catalog   Catalog
	shapes    checker     // only for its inference of shapes
	shardings value.Value // null until hasShards needs it
	isRule    bool
	pagedBy   map[int]bool // the variables by whose keys a block sorts before a LIMIT, and whether it descends

	wholeKeyOrder   bool // see Env
	sortsByShard    bool // see Checked
	pagesByWholeKey bool // the query passes returned keys as bounds, for which any order serves
}

func newKeyAligner(catalog Catalog) *keyAligner {
	a := &keyAligner{catalog: catalog, pagedBy: map[int]bool{}}
	a.shapes = checker{series: true, keys: a}
	return a
}

func (a *keyAligner) hasShards() bool {
	if a.shardings.IsNull() {
		a.shardings = Shardings(a.catalog)
	}
	return a.shardings.Len() > 0
}

func (a *keyAligner) documentShape(name string) value.Value {
	c, ok := a.catalog.Collection(name)
	key, end := plainKey, plainKey
	switch {
	case !ok:
	case HasBareKeys(c):
		key = name
	case c.Placement != nil:
		key = regionalKey
	}
	if ok && c.Type == rows.Edges {
		end = edgeEnd
	}
	shape := value.Object(value.Member{Name: "_from", Value: value.String(end)}, value.Member{Name: "_id", Value: value.String(key)},
		value.Member{Name: "_key", Value: value.String(key)}, value.Member{Name: "_to", Value: value.String(end)})
	if key == regionalKey && c.Placement.By != "" {
		return shape.With(c.Placement.By, value.String(regionalKey))
	}
	return shape
}

// attributeShape returns the shape of an attribute about which the shape of its object says nothing.
func (a *keyAligner) attributeShape(name string) value.Value {
	switch {
	case a.isRule: // the object is a part of the document, or an attribute of the caller
	case name == "_key", name == "_id":
		return value.String(unknownKey)
	case name == "_from", name == "_to":
		return value.String(edgeEnd)
	}
	return value.Null()
}

func (a *keyAligner) block(b *ast.Block) *ast.Block {
	out := &ast.Block{Pos: b.Pos, Ops: make([]ast.Operation, len(b.Ops))}
	a.notePaging(b)
	for i, o := range b.Ops {
		out.Ops[i] = ast.MapExpressions(o, a.expr)
		if sort, ok := out.Ops[i].(*ast.Sort); ok {
			out.Ops[i] = a.sort(sort)
		}
		a.declare(out.Ops[i])
	}
	return out
}

func (a *keyAligner) notePaging(b *ast.Block) {
	var sort *ast.Sort
	for _, o := range b.Ops {
		switch o := o.(type) {
		case *ast.Sort:
			sort = o
		case *ast.Limit:
			if sort == nil {
				continue
			}
			if field, ok := sort.Keys[0].Expr.(*ast.Attribute); ok && field.Name == "_key" {
				a.pagedBy[rowOf(field)] = sort.Keys[0].Desc
			}
		}
	}
}

func (a *keyAligner) declare(o ast.Operation) {
	s := &a.shapes
	switch o := o.(type) {
	case *ast.For:
		s.setShape(o.Var, elementOf(s.shapeOf(o.In)))
	case *ast.Let:
		s.setShape(o.Var, s.shapeOf(o.Expr))
	case *ast.Collect:
		for _, g := range o.Groups {
			s.setShape(g.Var, s.shapeOf(g.Expr))
		}
		for _, aggregate := range o.Aggregates {
			s.setShape(aggregate.Var, s.aggregateShape(aggregate))
		}
		s.setShape(o.Into, s.intoShape(o))
	case *ast.Upsert:
		if c, ok := a.catalog.Collection(o.Into.Name); ok && c.Type == rows.Edges {
			a.hasShards() // the planner aligns the search, so the plan depends on them
		}
	}
}

// expr first handles subqueries and expansions from the top, because their comparisons need the shapes of their variables.
func (a *keyAligner) expr(e ast.Expr) ast.Expr {
	if s, ok := e.(*ast.Subquery); ok {
		return &ast.Subquery{Pos: s.Pos, Body: a.block(s.Body)}
	}
	expansion, _ := e.(*ast.Expansion)
	return a.align(ast.Transform(e, func(child ast.Expr) ast.Expr {
		if child == e {
			return nil
		}
		aligned := a.expr(child)
		if expansion != nil && child == expansion.Of {
			element := a.shapes.expandedShape(aligned, expansion.Levels)
			if a.shapes.setShape(expansion.Current, element); expansion.Return == nil {
				a.shapes.setShape(expansion.Element, element)
			}
		}
		return aligned
	}))
}
