package lint

import (
	"go/ast"
	"path"
	"slices"
	"strings"
)

// maxFabricFunctions limits the exported functions of package fabric that take one of its large types.
const maxFabricFunctions = 10

// eachFunction visits the functions and methods of a package, except those of tests and generated files.
func eachFunction(p *Package, visit func(*File, *ast.FuncDecl)) {
	for _, f := range p.Files {
		if f.Test || ast.IsGenerated(f.AST) {
			continue
		}
		for _, d := range f.AST.Decls {
			if d, ok := d.(*ast.FuncDecl); ok && d.Body != nil {
				visit(f, d)
			}
		}
	}
}

// typeName returns T for the expressions T, *T and T[...], and "" for all others.
func typeName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.StarExpr:
		return typeName(e.X)
	case *ast.IndexExpr:
		return typeName(e.X)
	case *ast.IndexListExpr:
		return typeName(e.X)
	}
	return ""
}

// measureAPIGoroutines counts the goroutines that each file of a package of API operations starts.
// Only bulk requests and transactions may start any: background work belongs in the layers below api, where deterministic simulation
// tests can drive it.
func measureAPIGoroutines(p *Package) (out []measure) {
	started := map[string]int{}
	eachFunction(p, func(f *File, d *ast.FuncDecl) {
		if name := path.Base(f.Path); strings.HasPrefix(name, "bulk") || strings.HasPrefix(name, "transaction") {
			return
		}
		ast.Inspect(d, func(n ast.Node) bool {
			_, statement := n.(*ast.GoStmt)
			if s, ok := n.(*ast.SelectorExpr); statement || ok && s.Sel.Name == "Go" { // as in WaitGroup.Go
				started[f.Path]++
			}
			return true
		})
	})
	for file, n := range started {
		out = append(out, measure{"goroutines", file, n, 0, file})
	}
	return out
}

// measureFabricFunctions counts the exported functions of package fabric that should be methods.
func measureFabricFunctions(p *Package) measure {
	n := 0
	eachFunction(p, func(_ *File, d *ast.FuncDecl) {
		if d.Recv == nil && d.Name.IsExported() && slices.ContainsFunc(d.Type.Params.List, func(parameter *ast.Field) bool {
			return slices.Contains([]string{"Fabric", "Core", "View", "Tx"}, typeName(parameter.Type))
		}) {
			n++
		}
	})
	return measure{"exported-functions", p.Path, n, maxFabricFunctions, p.Path}
}
