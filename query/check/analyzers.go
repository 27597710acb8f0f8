package check

import (
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// CustomAnalyzer returns a constant name of an analyzer that an expression uses and that is not built in, or "".
func CustomAnalyzer(e ast.Expr) (name string) {
	var note func(ast.Expr)
	note = func(argument ast.Expr) {
		switch x := argument.(type) {
		case *ast.Literal:
			v := x.Value
			if v.Kind() == value.KindObject {
				v, _ = v.Get("analyzer")
			}
			if _, builtIn := text.Builtin(v.Str()); !builtIn && name == "" {
				name = v.Str()
			}
		case *ast.Object:
			for _, m := range x.Members {
				if m.Name == "analyzer" {
					note(m.Value)
				}
			}
		case *ast.Ternary:
			note(x.Then)
			note(x.Else)
		}
	}
	ast.Walk(e, func(x ast.Expr) bool {
		if c, ok := x.(*ast.Call); ok && c.Name == "TOKENS" && len(c.Args) == 2 {
			note(c.Args[1])
		} else if ok && c.Name == "HIGHLIGHT" && len(c.Args) > 2 {
			note(c.Args[2])
		}
		return name == ""
	})
	return name
}
