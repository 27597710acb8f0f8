package lint

import "go/ast"

// checkRequestPath keeps gateways from calling api.Service.Begin, which authenticates but does not authorise, meter or audit.
func checkRequestPath(t *Tree) (out []Finding) {
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if f.Test || !under(p.Path, "gateway") {
				continue
			}
			ast.Inspect(f.AST, func(n ast.Node) bool {
				call, ok := n.(*ast.CallExpr)
				if !ok {
					return true
				}
				if s, ok := call.Fun.(*ast.SelectorExpr); ok && s.Sel.Name == "Begin" {
					out = append(out, Finding{"calls", t.place(s.Pos()), "Begin skips authorisation and the audit log; use api.Service.Do or Open"})
				}
				return true
			})
		}
	}
	return out
}
