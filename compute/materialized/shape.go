package materialized

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
)

// A materialized query stores its result as rows, each of which needs a primary key (_key). This file derives it from the form of the
// query. The rows of FOR o IN orders RETURN {total: o.total} get the keys of their orders. With COLLECT city = o.city, the query
// language's GROUP BY, they are keyed by city.

// keySource says where the rows of a query get their keys. Applications read rows by key, so it must never change for a query.
type keySource int

const (
	fromResult             keySource = iota // the row's own _key, or a hash of its content; see ResultKeys
	fromDocument                            // the key of the source document
	fromDocumentAndOrdinal                  // that key and the row's number within the document; see NumberedKey
	fromGroup                               // the values by which the query groups; see GroupKey
)

// simpleQuery holds the parts of a query over a single collection that groups at most once.
type simpleQuery struct {
	ops      []ast.Operation // without SORT and RETURN
	document *ast.Variable
	unnests  bool // it also loops over an array
	collect  *ast.Collect
	returnOp *ast.Return
}

// withKeys rewrites a simple query to return pairs: the values from which the key is derived, and the row. It returns other queries as they are.
func withKeys(body *ast.Block) (*ast.Block, keySource) {
	s, simple := asSimpleQuery(body)
	if !simple {
		return body, fromResult
	}
	explicitKey := keyMember(s.returnOp.Expr)
	switch {
	case s.collect != nil:
		groups := s.collect.Groups
		if s.returnOp.Distinct || explicitKey != nil && (len(groups) != 1 || !ast.Same(explicitKey, ref(groups[0].Var))) {
			return body, fromResult
		}
		values := &ast.Array{}
		for _, g := range groups {
			values.Items = append(values.Items, ref(g.Var))
		}
		return s.withReturn(values, s.returnOp.Expr), fromGroup
	case s.returnOp.Distinct:
		row := &ast.Variable{}
		s.ops = append(s.ops, &ast.Collect{Groups: []ast.Group{{Var: row, Expr: s.returnOp.Expr}}})
		return s.withReturn(&ast.Array{Items: []ast.Expr{ref(row)}}, ref(row)), fromGroup
	}
	key := &ast.Attribute{Of: ref(s.document), Name: "_key"}
	switch {
	case explicitKey != nil && (s.unnests || !ast.Same(explicitKey, key)):
		return body, fromResult
	case s.unnests:
		return s.withReturn(key, s.returnOp.Expr), fromDocumentAndOrdinal
	}
	return s.withReturn(key, s.returnOp.Expr), fromDocument
}

func asSimpleQuery(body *ast.Block) (s simpleQuery, simple bool) {
	for _, o := range body.Ops {
		switch o := o.(type) {
		case *ast.For:
			switch _, source := o.In.(*ast.CollectionRef); {
			case s.collect != nil || source && s.document != nil:
				return s, false
			case source:
				s.document = o.Var
			default:
				s.unnests = true
			}
		case *ast.Collect:
			if s.collect != nil || slices.ContainsFunc(o.Aggregates, func(a ast.Aggregate) bool { return !isSimpleAggregate(a) }) {
				return s, false
			}
			s.collect = o
		case *ast.Let, *ast.Filter:
		case *ast.Sort: // the rows are found by key, and have no other order
			continue
		case *ast.Return:
			s.returnOp = o
			return s, s.document != nil
		default:
			return s, false
		}
		s.ops = append(s.ops, o)
	}
	return s, false
}

func isSimpleAggregate(a ast.Aggregate) bool {
	f, _ := fn.LookupAggregate(a.Func)
	return slices.Contains([]string{"LENGTH", "SUM", "AVERAGE", "MIN", "MAX"}, f.Name)
}

func (s *simpleQuery) withReturn(key, row ast.Expr) *ast.Block {
	return &ast.Block{Ops: append(s.ops, &ast.Return{Expr: &ast.Array{Items: []ast.Expr{key, row}}})}
}

func ref(v *ast.Variable) ast.Expr { return &ast.Ref{Name: v.Name, Var: v} }

// keyMember returns the _key member of an object literal, or nil.
func keyMember(e ast.Expr) ast.Expr {
	if o, ok := e.(*ast.Object); ok {
		for _, m := range o.Members {
			if m.Computed == nil && m.Name == "_key" {
				return m.Value
			}
		}
	}
	return nil
}
