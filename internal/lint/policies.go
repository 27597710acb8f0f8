package lint

import (
	"go/ast"
	"go/token"
	"slices"
)

// checkPolicies leaves it to region.Policy.Releases what may leave a region.
func checkPolicies(t *Tree) (out []Finding) {
	exempt := []string{"region", "api/regional", "api/apply", "dispatch/dispatchtest"} // they define, validate, describe or test the setting
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if f.Test || underAny(p.Path, exempt) {
				continue
			}
			ast.Inspect(f.AST, func(n ast.Node) bool {
				if slices.ContainsFunc(comparedIn(n), func(e ast.Expr) bool { return isPolicy(f, e) }) {
					out = append(out, Finding{"policy", t.place(n.Pos()), "compares a region's policy: declare Shows in the call, or ask Releases"})
				}
				return true
			})
		}
	}
	return out
}

func comparedIn(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		if n.Op == token.EQL || n.Op == token.NEQ {
			return []ast.Expr{n.X, n.Y}
		}
	case *ast.CaseClause:
		return n.List
	}
	return nil
}

func isPolicy(f *File, e ast.Expr) bool {
	s, ok := e.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	id, ok := s.X.(*ast.Ident)
	return ok && f.imports[id.Name] == Module+"/region" && slices.Contains([]string{"Refuse", "Aggregates", "Forward"}, s.Sel.Name)
}
