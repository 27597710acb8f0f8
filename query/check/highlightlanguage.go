package check

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// addHighlightLanguage gives HIGHLIGHT the language and the synonyms of the index that its text was found in. If the text names
// no hit, as behind a subquery, the latest search with a language stands in.
func (c *checker) addHighlightLanguage(call *ast.Call) {
	if call.Name != "HIGHLIGHT" || len(call.Args) < 2 || len(call.Args) > 4 {
		return
	}
	hits := slices.SortedFunc(maps.Keys(c.searches), func(a, b *ast.Variable) int { return b.ID - a.ID })
	ast.Walk(call.Args[0], func(e ast.Expr) bool {
		if r, ok := e.(*ast.Ref); ok && c.searches[r.Var] != nil {
			hits = []*ast.Variable{r.Var}
		}
		return true
	})
	for _, hit := range hits {
		for _, x := range c.invertedIndexes(c.searches[hit]) {
			if language := x.Inverted.Language(); !language.IsNull() {
				for _, v := range []value.Value{value.Object(), value.Null(), language}[len(call.Args)-2:] {
					call.Args = append(call.Args, &ast.Literal{Pos: call.Pos, Value: v})
				}
				return
			}
		}
	}
}
