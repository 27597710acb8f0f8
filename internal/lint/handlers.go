package lint

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// checkHandlers keeps the handlers of calls between scopes, machines and locations typed. A handler can be registered only through a
// declaration, so it is enough to refuse declarations whose request is bytes.
func checkHandlers(t *Tree) (out []Finding) {
	relays := []string{ // they pass an envelope on to the code that declares its content
		"mesh/callstream.go", "node/machine/commands.go", "node/setaccounts.go", "node/accounts.go",
	}
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if f.Test || slices.Contains(relays, f.Path) {
				continue
			}
			ast.Inspect(f.AST, func(n ast.Node) bool {
				if e, ok := n.(*ast.IndexListExpr); ok && declaresCall(p, f, e.X) && isBytes(e.Indices[0]) {
					out = append(out, Finding{"handlers", t.place(n.Pos()), "declares a call whose request is raw bytes: give it a type, and keep the bytes as its Codec"})
				}
				return true
			})
		}
	}
	return out
}

// declaresCall leaves call.Call out, which accepts bytes only in a Tunnel.
func declaresCall(p *Package, f *File, e ast.Expr) bool {
	name := Module + "/" + p.Path + "." + types.ExprString(e)
	if s, ok := e.(*ast.SelectorExpr); ok {
		name = f.imports[types.ExprString(s.X)] + "." + s.Sel.Name
	}
	declarations := []string{"rpc.Method", "location/sets.Method", "location/meshcall.Call"}
	return slices.Contains(declarations, strings.TrimPrefix(name, Module+"/internal/"))
}

func isBytes(e ast.Expr) bool {
	return slices.Contains([]string{"[]byte", "[]uint8", "json.RawMessage"}, types.ExprString(e))
}
