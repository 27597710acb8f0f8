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

// measureTypes counts the methods of each type. Moving a method into a function or a wrapper does not make a type smaller,
// so the count includes the functions that take the type first and the methods of its wrappers.
func measureTypes(p *Package) (out []measure) {
	wrapped := declaredTypes(p)
	methods := map[string]int{}
	eachFunction(p, func(_ *File, d *ast.FuncDecl) {
		name := receiverTypeName(d)
		for range len(wrapped) { // bounded, because two types can wrap each other
			inner := wrapped[name]
			if _, declared := wrapped[inner]; !declared {
				break
			}
			name = inner
		}
		if _, declared := wrapped[name]; declared {
			methods[name]++
		}
	})
	for name, n := range methods {
		out = append(out, measure{"type", p.Path + ":" + name, n, maxMethods, p.Path})
	}
	return out
}

// declaredTypes maps each type of a package to the type that it wraps, or to "". A wrapper is a struct with one field,
// or a type that is defined as another.
func declaredTypes(p *Package) map[string]string {
	wrapped := map[string]string{}
	for _, f := range p.Files {
		for _, d := range f.AST.Decls {
			g, ok := d.(*ast.GenDecl)
			if !ok || f.Test {
				continue
			}
			for _, s := range g.Specs {
				if s, ok := s.(*ast.TypeSpec); ok {
					inner := s.Type
					if fields, ok := inner.(*ast.StructType); ok && fields.Fields.NumFields() == 1 {
						inner = fields.Fields.List[0].Type
					}
					wrapped[s.Name.Name] = typeName(inner)
				}
			}
		}
	}
	return wrapped
}

// receiverTypeName returns the type of the receiver, or of the first parameter that is not a context.
func receiverTypeName(d *ast.FuncDecl) string {
	if d.Recv.NumFields() > 0 {
		return typeName(d.Recv.List[0].Type)
	}
	for _, parameter := range d.Type.Params.List {
		if s, ok := parameter.Type.(*ast.SelectorExpr); !ok || s.Sel.Name != "Context" {
			return typeName(parameter.Type)
		}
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

// maxAPILines limits package api, without its tests. A new feature's operations belong in a package that imports it, like api/functions.
const maxAPILines = 16_000

func measureAPILines(p *Package) measure {
	lines := 0
	for _, f := range p.Files {
		if !f.Test {
			lines += f.Lines
		}
	}
	return measure{"package", p.Path, lines, maxAPILines, p.Path}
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
