package check

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// VectorSearch is a loop over a collection whose rows are sorted by APPROX_NEAR. The loop skips documents without a vector.
type VectorSearch struct {
	Loop          *ast.For
	Collection    string
	Sort          *ast.Sort
	Call          *ast.Call
	Field, Vector ast.Expr // the arguments of Call
	Path          value.Path
	Metric        search.Metric
}

// VectorSearches finds the vector searches of one checked block.
func VectorSearches(b *ast.Block) (found []*VectorSearch) {
	start := 0 // of the operations that treat each row by itself
	for i, o := range b.Ops {
		switch o := o.(type) {
		case *ast.For, *ast.Let, *ast.Filter, *ast.Traversal, *ast.PathSearch:
			continue
		case *ast.Sort:
			if s := vectorSearch(b.Ops[start:i], o); s != nil {
				found = append(found, s)
			}
		}
		start = i + 1
	}
	return found
}

// definition follows a variable through LET.
func definition(e ast.Expr, ops []ast.Operation) ast.Expr {
	for _, o := range slices.Backward(ops) {
		r, isRef := e.(*ast.Ref)
		if let, ok := o.(*ast.Let); ok && isRef && let.Var == r.Var {
			e = let.Expr
		}
	}
	return e
}

func vectorSearch(before []ast.Operation, sort *ast.Sort) *VectorSearch {
	if len(sort.Keys) == 0 {
		return nil
	}
	call, ok := definition(sort.Keys[0].Expr, before).(*ast.Call)
	if !ok || fn.MetricOf(call.Name) == 0 {
		return nil
	}
	later := ast.Set{}
	fields := [2]ast.Expr{definition(call.Args[0], before), definition(call.Args[1], before)}
	for _, o := range slices.Backward(before) {
		for _, v := range ast.Declares(o) {
			later.Add(v)
		}
		loop, ok := o.(*ast.For)
		if !ok {
			continue
		}
		in, ok := loop.In.(*ast.CollectionRef)
		for side, field := range fields {
			if doc, path := attributePath(field); ok && doc == loop.Var && len(path) > 0 && !usesAny(call.Args[1-side], later) {
				return &VectorSearch{
					Loop: loop, Collection: in.Collection.Name, Sort: sort, Call: call,
					Field: field, Vector: call.Args[1-side], Path: path, Metric: fn.MetricOf(call.Name),
				}
			}
		}
	}
	return nil
}

func usesAny(e ast.Expr, variables ast.Set) bool {
	for v := range ast.Uses(e) {
		if variables.Has(v) {
			return true
		}
	}
	return false
}

// attributePath reads variable.name.name. The variable is nil for other expressions.
func attributePath(e ast.Expr) (*ast.Variable, value.Path) {
	switch e := e.(type) {
	case *ast.Ref:
		return e.Var, nil
	case *ast.Attribute:
		v, path := attributePath(e.Of)
		return v, append(path, e.Name)
	}
	return nil, nil
}

// Index returns the index for the search, or nil. It is being built only if no other one fits.
func (s *VectorSearch) Index(c *rows.Collection) *rows.Index {
	for _, x := range slices.Concat(c.Indexes, c.Building) {
		if x.Vector != nil && x.Vector.Metric == s.Metric && x.Vector.Path.Equal(s.Path) {
			return x
		}
	}
	return nil
}

// vectorSearches checks those of a block, and accepts the calls of APPROX_NEAR on their documents.
func (c *checker) vectorSearches(b *ast.Block) {
	if len(c.unsorted) == 0 || c.err != nil || c.env.Reader == nil {
		return
	}
	for _, s := range VectorSearches(b) {
		name, pos := s.Call.Name, s.Call.Pos
		collection, _ := c.env.Reader.Collection(s.Collection)
		switch descends := s.Sort.Keys[0].Desc; {
		case s.Index(collection) == nil:
			c.fail(pos, fn.ErrorSearch, "create one first", "%s() needs a vector index on '%s' of '%s' with the metric %s", name, s.Path, s.Collection, s.Metric)
		case descends && s.Metric == search.L2:
			c.fail(pos, fn.ErrorSearch, "sort ASC", "%s() finds the nearest documents, which have the least distance", name)
		case !descends && s.Metric != search.L2:
			c.fail(pos, fn.ErrorSearch, "sort DESC", "%s() finds the nearest documents, which have the greatest similarity", name)
		case !beginsWithLimit(b.Ops[slices.Index(b.Ops, ast.Operation(s.Sort))+1:]):
			c.fail(pos, fn.ErrorSearch, "add a LIMIT after the SORT", "%s() needs a number of documents to find", name)
		}
		if len(s.Call.Args) > 2 {
			c.requireConstant(s.Call.Args[2])
		}
		c.unsorted = slices.DeleteFunc(c.unsorted, func(call *ast.Call) bool { return call == s.Call || ast.CountUses(call, s.Loop.Var) > 0 })
	}
}

func beginsWithLimit(ops []ast.Operation) bool {
	for _, o := range ops {
		switch o.(type) {
		case *ast.Limit:
			return true
		case *ast.Let, *ast.Filter:
		default:
			return false
		}
	}
	return false
}

// refuseUnsorted fails for a call of APPROX_NEAR that belongs to no vector search.
func (c *checker) refuseUnsorted() {
	if len(c.unsorted) > 0 && c.env.Reader != nil {
		call := c.unsorted[0]
		c.fail(call.Pos, fn.ErrorSearch, "write FOR d IN collection SORT "+call.Name+"(d.field, vector) ... LIMIT n, with a vector that is known before the loop",
			"%s() must be the first key of a SORT over a collection", call.Name)
	}
}

const defaultSimilarLimit = 100

// similar turns SIMILAR(view, vector, limit) into the subquery that it stands for.
func (c *checker) similar(e *ast.Call) ast.Expr {
	pos := e.Pos
	source, named := c.source(e.Args[0])
	if !named {
		source = ast.Collection{Pos: pos, Name: c.boundValue(e.Args[0]).Str()}
	}
	collection, x := c.similarIndex(source)
	if c.err != nil {
		return e
	}
	vector := &ast.Let{Pos: pos, Expr: c.expr(e.Args[1]), Var: c.newVariable("similarTo")}
	limit := &ast.Limit{Pos: pos, Count: literalAt(e, value.Int(defaultSimilarLimit))}
	if len(e.Args) > 2 {
		limit.Count = c.limit(e.Args[2])
	}
	doc := &ast.Ref{Pos: pos, Name: "similar", Var: c.newVariable("similar")}
	var field ast.Expr = doc
	for _, name := range x.Vector.Path {
		field = &ast.Attribute{Pos: pos, Of: field, Name: name}
	}
	nearness := callOf(fn.NearnessName(x.Vector.Metric), field, &ast.Ref{Pos: pos, Name: vector.Var.Name, Var: vector.Var})
	return &ast.Subquery{Pos: pos, Body: &ast.Block{Pos: pos, Ops: []ast.Operation{
		vector,
		&ast.For{Pos: pos, Var: doc.Var, In: &ast.CollectionRef{Collection: ast.Collection{Pos: pos, Name: collection}}},
		&ast.Sort{Pos: pos, Keys: []ast.SortKey{{Expr: nearness, Desc: x.Vector.Metric != search.L2}}},
		limit,
		&ast.Return{Pos: pos, Expr: doc},
	}}}
}

func (c *checker) similarIndex(source ast.Collection) (collection string, _ *rows.Index) {
	if view := c.view(source.Name); view != nil {
		if len(view.Links) == 1 {
			return view.Links[0].Collection, c.linkedIndex(source, view.Links[0], rows.Vector)
		}
		c.fail(source.Pos, fn.ErrorSearch, "use a semantic_search view with one link", "SIMILAR() cannot search the view '%s', which has %d links", view.Name, len(view.Links))
	}
	if c.collection(source, false); c.err != nil {
		return "", nil
	}
	indexes := c.ownIndexes(source.Name, rows.Vector)
	if len(indexes) != 1 {
		c.fail(source.Pos, fn.ErrorSearch, "create one, or choose the field with APPROX_NEAR_COSINE() or its relatives",
			"SIMILAR() needs one vector index, and '%s' has %d", source.Name, len(indexes))
		return "", nil
	}
	return source.Name, indexes[0]
}
