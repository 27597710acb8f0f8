package lint

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// checkDocs demands exactly one package comment per package.
func checkDocs(t *Tree) (out []Finding) {
	for _, p := range t.Packages {
		var where []string
		for _, f := range p.Files {
			if f.AST.Doc == nil {
				continue
			}
			want := "Package " + p.Name + " "
			if p.Name == "main" {
				want = "Command "
			}
			if strings.HasPrefix(f.AST.Doc.Text(), want) {
				where = append(where, f.Path)
			} else {
				out = append(out, Finding{"docs", f.Path, fmt.Sprintf("the comment above the package clause must begin with %q, or be parted from it by a blank line", want)})
			}
		}
		if len(where) != 1 {
			out = append(out, Finding{"docs", p.Path, fmt.Sprintf("has %d package comments %v, want exactly one: guarantees, non-guarantees, shapes, units, errors", len(where), where)})
		}
	}
	return out
}

// drawers returns the names under which things pile up that belong nowhere.
func drawers() []string {
	return []string{"util", "utils", "common", "helper", "helpers", "types", "misc", "manager"}
}

func checkNames(t *Tree) (out []Finding) {
	const text = "is a drawer; name the thing that is inside"
	for _, p := range t.Packages {
		if slices.Contains(drawers(), p.Name) {
			out = append(out, Finding{"names", p.Path, "package " + p.Name + " " + text})
		}
		for _, f := range p.Files {
			base := strings.TrimSuffix(strings.TrimSuffix(f.Path[strings.LastIndexByte(f.Path, '/')+1:], ".go"), "_test")
			if slices.Contains(drawers(), base) {
				out = append(out, Finding{"names", f.Path, text})
			}
		}
	}
	return out
}

// The limits on size.
const (
	maxFunctionLines = 70
	maxFileLines     = 600
)

// tableMark in a file's comments says that the file is a table of data, which
// may be long.
const tableMark = "Data table:"

// measure is one thing that has a size.
type measure struct {
	kind, place string
	size, limit int
	at          string
}

// checkSizes compares everything that has a limit with it.
func checkSizes(t *Tree) (out []Finding) {
	for _, m := range measures(t) {
		if m.size > m.limit {
			out = append(out, Finding{"size", m.at, fmt.Sprintf("%s %s has %d, the limit is %d", m.kind, m.place, m.size, m.limit)})
		}
	}
	if len(t.Packages) == 0 {
		out = append(out, Finding{"size", ".", "nothing was measured"})
	}
	return out
}

func measures(t *Tree) (out []measure) {
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if ast.IsGenerated(f.AST) {
				continue
			}
			if !isTable(f) {
				out = append(out, measure{"file", f.Path, f.Lines, maxFileLines, f.Path})
			}
			if !f.Test {
				out = append(out, t.functions(f)...)
			}
		}
		switch p.Path {
		case "api", "api/functions", "api/pipelines", "api/roles", "api/rooms", "api/tenants":
			out = append(out, measureAPIGoroutines(p)...)
		case "fabric":
			out = append(out, measureFabricFunctions(p))
		}
	}
	return out
}

func isTable(f *File) bool {
	return slices.ContainsFunc(f.AST.Comments, func(c *ast.CommentGroup) bool {
		return strings.HasPrefix(c.Text(), tableMark)
	})
}

// functions measures the functions of a file.
func (t *Tree) functions(f *File) (out []measure) {
	for _, declaration := range f.AST.Decls {
		d, ok := declaration.(*ast.FuncDecl)
		if !ok || d.Body == nil {
			continue
		}
		lines := t.fset.Position(d.End()).Line - t.fset.Position(d.Pos()).Line + 1
		name := functionName(d)
		out = append(out, measure{"function", f.Path + ":" + name, lines, maxFunctionLines, t.place(d.Pos())})
	}
	return out
}

func functionName(d *ast.FuncDecl) string {
	if d.Recv.NumFields() == 0 {
		return d.Name.Name
	}
	return typeName(d.Recv.List[0].Type) + "." + d.Name.Name
}
