package check

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/region"
)

// search makes the equalities of a SEARCH accept both forms of sharded keys. The index has the stored form, so only operands change.
func (a *keyAligner) search(s *ast.Search) ast.Expr {
	if s.Cond == nil || len(s.Links) == 0 {
		return nil
	}
	out := *s
	out.Operands = slices.Clone(s.Operands)
	out.Cond = ast.Rewrite(s.Cond, func(e ast.Expr) ast.Expr {
		q, ok := asEquality(e)
		if !ok || isAligned(s.Operands[q.values.Index]) {
			return e
		}
		list := a.operand(s.Operands[q.values.Index], q.isList)
		if !q.isList {
			list.expr = arrayOf(list.expr)
		}
		forms := a.formsOf(a.searchedField(s, q.field), list)
		if forms == nil {
			return e
		}
		if out.Operands[q.values.Index] = forms; q.negated {
			return binaryOf(q.field, ast.OpNotIn, q.values)
		}
		return binaryOf(q.field, ast.OpIn, q.values)
	})
	return &out
}

func (a *keyAligner) searchedField(s *ast.Search, field ast.Expr) operand {
	for _, link := range s.Links {
		shape, _ := a.documentShape(link.Collection.Collection.Name).Get(topLevelName(field))
		if c, ok := a.catalog.Collection(shape.Str()); ok && HasBareKeys(c) {
			return operand{field, c.Name, c.Placement}
		}
		if shape.Str() == regionalKey || shape.Str() == edgeEnd && a.hasShards() {
			return operand{expr: field, leaf: shape.Str()}
		}
	}
	return operand{expr: field}
}

// topLevelName returns the name in variable.name, and "" for other expressions.
func topLevelName(e ast.Expr) string {
	if v, path := attributePath(e); v != nil && len(path) == 1 {
		return path[0]
	}
	return ""
}

// equality is a condition of SEARCH that a field has a value, or one of a list.
type equality struct {
	field           ast.Expr
	values          *ast.Operand
	isList, negated bool
}

func asEquality(e ast.Expr) (_ equality, ok bool) {
	switch x := e.(type) {
	case *ast.Quantified:
		values, ok := x.L.(*ast.Operand)
		return equality{x.R, values, true, x.Quant == ast.QuantNone},
			ok && (x.Op == ast.OpEqual || x.Op == ast.OpIn) && (x.Quant == ast.QuantAny || x.Quant == ast.QuantNone)
	case *ast.Binary:
		isIn, negated := x.Op == ast.OpIn || x.Op == ast.OpNotIn, x.Op == ast.OpNotEqual || x.Op == ast.OpNotIn
		if !isIn && !negated && x.Op != ast.OpEqual {
			break
		}
		if values, ok := x.L.(*ast.Operand); ok {
			return equality{x.R, values, false, negated}, true
		}
		values, ok := x.R.(*ast.Operand)
		return equality{x.L, values, isIn, negated}, ok
	}
	return equality{}, false
}

// refuseShardedKeys fails for the conditions on a sharded key that keyAligner cannot adapt. They would test its shard too.
func (c conditionChecker) refuseShardedKeys() {
	if c.env.Reader == nil || c.err != nil || !slices.ContainsFunc(c.search.Links, func(link ast.Link) bool {
		found, ok := c.env.Reader.Collection(link.Collection.Collection.Name)
		return ok && HasBareKeys(found)
	}) {
		return
	}
	ast.Walk(c.search.Cond, func(e ast.Expr) bool {
		if index, ok := e.(*ast.Index); ok {
			if _, isTopLevel := index.Of.(*ast.Ref); isTopLevel {
				c.refuse(e, "in a sharded collection, a top-level field is named by a literal or a parameter")
			}
		}
		return true
	})
	ast.Walk(c.search.Cond, func(e ast.Expr) bool {
		if name := topLevelName(e); name == region.KeyField || name == "_id" {
			c.refuse(e, "the "+name+" of a sharded collection takes only ==, != and IN")
		}
		call, isCall := e.(*ast.Call)
		_, isEquality := asEquality(e)
		return !isEquality && !(isCall && call.Name == "EXISTS")
	})
}
