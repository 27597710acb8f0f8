package check

import (
	"slices"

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

// noteAnalyzer records the analyzer of a call of TOKENS, as "" if its name is no literal.
func (c *checker) noteAnalyzer(call *ast.Call) {
	if call.Name != "TOKENS" || len(call.Args) < 2 {
		return
	}
	name := ""
	if literal, ok := call.Args[1].(*ast.Literal); ok {
		name = literal.Value.Str()
	}
	c.analyzers = append(c.analyzers, name)
}

// addAnalyzerOperands makes a search look up the custom analyzers of its indexes that the query may have given to TOKENS. So the search
// notices one that was dropped or redefined, even if its terms come from another shard or worker.
func (c *checker) addAnalyzerOperands(s *ast.Search) {
	if len(c.analyzers) == 0 {
		return
	}
	for _, x := range c.invertedIndexes(s) {
		for _, a := range x.Inverted.Analyzers() {
			if !a.IsBuiltin() && (slices.Contains(c.analyzers, a.Name) || slices.Contains(c.analyzers, "")) {
				args := []ast.Expr{&ast.Literal{Pos: s.At(), Value: value.String("")}, &ast.Literal{Pos: s.At(), Value: value.String(a.Name)}}
				s.Operands = append(s.Operands, &ast.Call{Pos: s.At(), Name: "TOKENS", Args: args})
			}
		}
	}
}
