package guard

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// candidateRange is a range of index entries, or of documents if index is nil.
type candidateRange struct {
	index  *rows.Index
	bounds rows.Bounds
}

// candidateRanges returns ranges that hold every document which passes the filters of row rules. It uses indexes if each rule
// requires an indexed field to have one of some values, and otherwise returns the whole collection.
func candidateRanges(c *rows.Collection, filters [][]predicate.Part, parameters value.Value) (all []candidateRange) {
	whole := []candidateRange{{}}
	if filters == nil {
		return whole
	}
	for _, conjuncts := range filters {
		var best []candidateRange
		indexed := false
		for _, part := range conjuncts {
			// A condition on the caller's attributes is likely to select fewer rows than one on constants.
			if ranges, ok := (rangeFinder{c, part.Document, parameters}).find(part.Expr); ok && (!indexed || hasParameter(part.Expr)) {
				best, indexed = ranges, true
			}
		}
		if !indexed {
			return whole
		}
		all = append(all, best...)
	}
	return all
}

func hasParameter(e ast.Expr) (found bool) {
	ast.Walk(e, func(x ast.Expr) bool {
		_, is := x.(*ast.Param)
		found = found || is
		return !found
	})
	return found
}

// rangeFinder turns a condition into ranges. Its methods report false if no index serves the condition.
type rangeFinder struct {
	collection *rows.Collection
	document   *ast.Variable
	parameters value.Value
}

func (f rangeFinder) find(cond ast.Expr) ([]candidateRange, bool) {
	if q, ok := cond.(*ast.Quantified); ok && q.Quant == ast.QuantAny {
		return f.lookup(q.L, true, q.Op, q.R)
	}
	x, ok := cond.(*ast.Binary)
	if !ok {
		return nil, false
	}
	switch x.Op {
	case ast.OpOr:
		l, okL := f.find(x.L)
		r, okR := f.find(x.R)
		return append(l, r...), okL && okR
	case ast.OpAnd:
		if ranges, ok := f.find(x.L); ok {
			return ranges, true
		}
		return f.find(x.R)
	case ast.OpEqual, ast.OpIn:
		if ranges, ok := f.lookup(x.L, false, x.Op, x.R); ok {
			return ranges, true
		}
		return f.lookup(x.R, x.Op == ast.OpIn, ast.OpEqual, x.L)
	}
	return nil, false
}

// lookup serves "field op operand", or with elements the same for any element of the field.
func (f rangeFinder) lookup(field ast.Expr, elements bool, op ast.Op, operand ast.Expr) (ranges []candidateRange, ok bool) {
	path, isField := f.path(field)
	v, known := f.constant(operand)
	if !isField || !known || op != ast.OpEqual && op != ast.OpIn {
		return nil, false
	}
	values := []value.Value{v}
	if op == ast.OpIn {
		values = v.Items()
	}
	x := f.index(path, elements)
	for _, v := range values {
		switch {
		case !elements && path.Equal(value.Path{"_key"}):
			ranges = append(ranges, candidateRange{nil, rows.Bounds{Lower: []byte(v.Str()), Upper: []byte(v.Str() + "\x00")}})
		case x == nil || v.Kind() != value.KindString && v.Kind() != value.KindNumber && v.Kind() != value.KindBool:
			return nil, false
		default:
			lower := slices.Clip(value.AppendKey(nil, v))
			ranges = append(ranges, candidateRange{x, rows.Bounds{Lower: lower, Upper: append(lower, 0xFF)}})
		}
	}
	return ranges, true
}

// index returns an index that begins with a field, and lacks no document because of its other fields. It may return nil.
func (f rangeFinder) index(path value.Path, elements bool) *rows.Index {
	expand := -1
	if elements {
		expand = len(path)
	}
	for _, x := range f.collection.Indexes {
		if isPersistent(x) && x.Fields[0].Expand == expand && x.Fields[0].Path.Equal(path) &&
			!slices.ContainsFunc(x.Fields[1:], func(other rows.Field) bool { return x.Sparse || other.Expand >= 0 }) {
			return x
		}
	}
	return nil
}

func isPersistent(x *rows.Index) bool {
	return x.Type == rows.Persistent || x.Type == rows.Hash || x.Type == rows.SkipList
}

func (f rangeFinder) path(e ast.Expr) (value.Path, bool) {
	switch x := e.(type) {
	case *ast.Ref:
		return nil, x.Var == f.document
	case *ast.Attribute:
		of, ok := f.path(x.Of)
		return of.With(x.Name), ok
	}
	return nil, false
}

func (f rangeFinder) constant(e ast.Expr) (v value.Value, known bool) {
	switch x := e.(type) {
	case *ast.Literal:
		return x.Value, true
	case *ast.Param:
		return f.parameters.Get(x.Name)
	case *ast.Array:
		items := make([]value.Value, len(x.Items))
		for i, item := range x.Items {
			if items[i], known = f.constant(item); !known {
				return v, false
			}
		}
		return value.OwnItems(items), true
	}
	return v, false
}
