package check

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// addHighlightDocument tells HIGHLIGHT whether the hit that its text comes from can have matched by a typo.
func (c *checker) addHighlightDocument(call *ast.Call) {
	if call.Name != "HIGHLIGHT" || len(call.Args) > 3 {
		return
	}
	if from := c.originOf(call.Args[0]); from.kind != unrelated {
		if len(call.Args) == 2 {
			call.Args = append(call.Args, &ast.Literal{Pos: call.Pos, Value: value.Object()})
		}
		call.Args = append(call.Args, c.searchedFields(call.Pos, from))
	}
}

// searchedFields returns the attributes of a hit that MATCHES_TEXT has searched: a word that they lack has matched by a typo. If the hit
// is out of reach or need not match MATCHES_TEXT, nothing shows that, and the result is false.
func (c *checker) searchedFields(pos ast.Pos, from origin) ast.Expr {
	s := from.search
	if !c.inScope(from.hit) || !requiresText(s.Cond) {
		return &ast.Literal{Pos: pos, Value: value.Bool(false)}
	}
	var names []string
	for _, x := range c.invertedIndexes(s) {
		for _, name := range x.Inverted.TypedAttributes() {
			// Fields lacks those that the caller may not see, which a plan must not name.
			if slices.ContainsFunc(x.Fields, func(f rows.Field) bool { return f.Path[0] == name }) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	fields := &ast.Array{Pos: pos}
	for _, name := range slices.Compact(names) {
		fields.Items = append(fields.Items, &ast.Attribute{Pos: pos, Of: &ast.Ref{Pos: pos, Name: from.hit.Name, Var: from.hit}, Name: name})
	}
	return fields
}

// requiresText reports whether every hit of a condition matches a MATCHES_TEXT. A constant branch is taken to be for an empty input.
func requiresText(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Binary:
		return e.Op == ast.OpAnd && (requiresText(e.L) || requiresText(e.R)) || e.Op == ast.OpOr && requiresText(e.L) && requiresText(e.R)
	case *ast.Ternary:
		_, constantThen := e.Then.(*ast.Operand)
		_, constantElse := e.Else.(*ast.Operand)
		return requiresText(e.Then) && (constantElse || requiresText(e.Else)) || constantThen && requiresText(e.Else)
	case *ast.Call:
		return e.Name == "MATCHES_TEXT" || (e.Name == "BOOST" || e.Name == "ANALYZER") && requiresText(e.Args[0])
	}
	return false
}

// invertedIndexes returns the indexes of a search. Without a reader there are none.
func (c *checker) invertedIndexes(s *ast.Search) (found []*rows.Index) {
	if c.env.Reader == nil || c.err != nil {
		return nil
	}
	for _, link := range s.Links {
		if collection, ok := c.env.Reader.Collection(link.Collection.Collection.Name); ok {
			if x := IndexNamed(collection, link.Index); x != nil && x.Inverted != nil {
				found = append(found, x)
			}
		}
	}
	return found
}
