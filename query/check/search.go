package check

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// defaultSearchIndex names the inverted index that a search of a collection prefers.
const defaultSearchIndex = "search"

// source reads an expression as the name of a view or collection.
func (c *checker) source(e ast.Expr) (_ ast.Collection, ok bool) {
	switch e := e.(type) {
	case *ast.Ref:
		return ast.Collection{Pos: e.Pos, Name: e.Name}, e.Var == nil && c.find(e.Name) == nil
	case *ast.CollectionRef:
		named := e.Collection
		if named.Param != "" {
			v, _ := c.param(named.Pos, named.Param)
			c.shape(named.Param)
			named.Name = v.Str()
		}
		return named, true
	}
	return ast.Collection{}, false
}

// view returns the view of a name, or nil. A collection hides a view.
func (c *checker) view(name string) *rows.View {
	searcher, ok := c.env.Reader.(rows.Searcher)
	if !ok || name == "" || c.isCollection(name) {
		return nil
	}
	view, ok, err := searcher.View(name)
	if c.broken(err); err != nil || !ok {
		return nil
	}
	c.out.Views = append(c.out.Views, view)
	return view
}

// searchLoop resolves a loop over a view, or one with SEARCH. It returns nil for other loops.
func (c *checker) searchLoop(o *ast.For) *ast.For {
	source, named := c.source(o.In)
	if !named {
		if o.Search != nil {
			c.fail(o.Search.At(), fn.ErrorSearch, "use FILTER on an array", "SEARCH needs a view or a collection")
		}
		return nil
	}
	view := c.view(source.Name)
	if view == nil && o.Search == nil {
		return nil
	}
	s := &ast.Search{Source: source}
	to := &ast.For{Pos: o.Pos, In: s, Options: c.options(o.Options)}
	hint := c.namesOption(to.Options, "indexHint")
	if view == nil {
		s.Links = []ast.Link{{Collection: &ast.CollectionRef{Collection: c.collection(source, false)}}}
		s.Links[0].Index = c.searchIndex(source, hint)
	} else {
		if hint != nil {
			c.fail(o.Pos, fn.ErrorSearch, "leave it out, or search a collection", "indexHint does not apply to the view '%s'", view.Name)
		}
		for _, link := range view.Links {
			s.Links = append(s.Links, ast.Link{Collection: &ast.CollectionRef{Collection: ast.Collection{Pos: source.Pos, Name: link.Collection}}, Index: link.Index})
		}
	}
	c.restrictLinks(s, c.namesOption(to.Options, "collections"))
	if view != nil {
		for _, link := range s.Links {
			c.linkedIndex(source, rows.Link{Collection: link.Collection.Collection.Name, Index: link.Index}, rows.Inverted)
		}
	}
	to.Var = c.declare(o.Pos, o.Var)
	if o.Search != nil {
		conditions := conditionChecker{c, s, to.Var}
		s.Cond = conditions.condition(o.Search)
		conditions.refuseShardedKeys()
	}
	c.addAnalyzerOperands(s)
	if c.searches == nil {
		c.searches = map[*ast.Variable]*ast.Search{}
	}
	c.searches[to.Var], c.out.Searches = s, true
	return to
}

// namesOption reads an option that has a name or an array of names. It returns nil if there is none.
func (c *checker) namesOption(options ast.Options, name string) (names []string) {
	if options == nil || c.env.Reader == nil {
		return nil
	}
	for _, m := range options.Members {
		if m.Computed != nil {
			m.Name = c.boundValue(m.Computed).Str()
		}
		if !strings.EqualFold(m.Name, name) {
			continue
		}
		v := c.boundValue(m.Value)
		if v.IsNull() {
			continue
		}
		if v.Kind() != value.KindArray {
			v = value.Array(v)
		}
		names = []string{}
		for _, item := range v.Items() {
			if item.Kind() != value.KindString {
				c.fail(m.Pos, NotConstant, "give a name, or an array of names", "option %s with %s", name, shown(item))
			}
			names = append(names, item.Str())
		}
	}
	return names
}

// boundValue returns the value of a literal, a parameter, or an array of them.
func (c *checker) boundValue(e ast.Expr) value.Value {
	switch e := e.(type) {
	case *ast.Literal:
		return e.Value
	case *ast.Param:
		v, _ := c.param(e.Pos, e.Name)
		c.shape(e.Name)
		return v
	case *ast.Array:
		items := make([]value.Value, len(e.Items))
		for i, item := range e.Items {
			items[i] = c.boundValue(item)
		}
		return value.OwnItems(items)
	}
	c.fail(e.At(), NotConstant, "write the name, or a parameter", "what a search reads cannot be computed")
	return value.Null()
}

// restrictLinks applies the option collections.
func (c *checker) restrictLinks(s *ast.Search, names []string) {
	if names == nil {
		return
	}
	for _, name := range names {
		if !slices.ContainsFunc(s.Links, func(l ast.Link) bool { return l.Collection.Collection.Name == name }) {
			c.fail(s.At(), fn.ErrorSearch, "remove it from the option collections", "'%s' does not link the collection '%s'", s.Source.Name, name)
		}
	}
	s.Links = slices.DeleteFunc(s.Links, func(l ast.Link) bool { return !slices.Contains(names, l.Collection.Collection.Name) })
}

// IndexNamed finds an index, which may be one that is being built. It returns nil if there is none.
func IndexNamed(c *rows.Collection, name string) *rows.Index {
	for _, x := range slices.Concat(c.Indexes, c.Building) {
		if x.Name == name {
			return x
		}
	}
	return nil
}

const lostIndexText = "' has lost its index of '"

// ViewWithoutIndex returns the name of the view if a message says that one lacks a hidden index.
func ViewWithoutIndex(message string) (view string, ok bool) {
	start, _, lost := strings.Cut(message, lostIndexText)
	view, named := strings.CutPrefix(start, "the view '")
	return view, lost && named
}

// linkedIndex notes that the query reads a link of a view. It returns nil after a failure.
func (c *checker) linkedIndex(view ast.Collection, link rows.Link, kind string) *rows.Index {
	if c.noteCollection(ast.Collection{Pos: view.Pos, Name: link.Collection}, false); c.err != nil {
		return nil
	}
	collection, _ := c.env.Reader.Collection(link.Collection)
	switch x := IndexNamed(collection, link.Index); {
	case x == nil && !strings.HasPrefix(link.Index, rows.LinkPrefix):
		c.fail(view.Pos, fn.ErrorSearch, "create that index again, or set the properties of the view again without it",
			"the view '%s' names an index of '%s' that was dropped", view.Name, link.Collection)
	case x == nil:
		c.fail(view.Pos, fn.ErrorSearch, "set the properties of the view again", "the view '%s"+lostIndexText+"%s'", view.Name, link.Collection)
	case x.Type != kind:
		c.fail(view.Pos, fn.ErrorSearch, "read a semantic_search view with SIMILAR() and other views with FOR, or set the properties of the view again",
			"the view '%s' has no %s index of '%s'", view.Name, kind, link.Collection)
	default:
		return x
	}
	return nil
}

// ownIndexes lists the indexes of a type, without those of views.
func (c *checker) ownIndexes(collection, kind string) []*rows.Index {
	found, _ := c.env.Reader.Collection(collection)
	return slices.DeleteFunc(slices.Concat(found.Indexes, found.Building), func(x *rows.Index) bool {
		return x.Type != kind || strings.HasPrefix(x.Name, rows.LinkPrefix)
	})
}

// searchIndex chooses the inverted index for a search of a collection.
func (c *checker) searchIndex(in ast.Collection, hint []string) string {
	if c.env.Reader == nil || c.err != nil {
		return ""
	}
	indexes, wanted := c.ownIndexes(in.Name, rows.Inverted), hint
	if len(hint) == 0 {
		wanted = []string{defaultSearchIndex}
	}
	for _, name := range wanted {
		if i := slices.IndexFunc(indexes, func(x *rows.Index) bool { return x.Name == name || x.ID == name }); i >= 0 {
			return indexes[i].Name
		}
	}
	switch {
	case len(hint) > 0:
		c.fail(in.Pos, fn.ErrorSearch, "correct or remove indexHint", "collection '%s' has no inverted index called %s", in.Name, strings.Join(hint, " or "))
	case len(indexes) == 0:
		c.fail(in.Pos, fn.ErrorNoFulltextIndex, "add `search: [name, description]` to the collection in selvedge.yaml, or create an inverted index",
			"collection '%s' has no inverted index to search", in.Name)
	case len(indexes) > 1:
		c.fail(in.Pos, fn.ErrorSearch, "choose one with OPTIONS {indexHint: NAME}", "collection '%s' has several inverted indexes", in.Name)
	default:
		return indexes[0].Name
	}
	return ""
}

// searchCall refuses a function of a search that is out of place.
func (c *checker) searchCall(role fn.SearchRole, call *ast.Call) {
	switch role {
	case fn.Condition:
		c.fail(call.Pos, fn.ErrorSearch, "write FOR d IN view SEARCH "+call.Name+"(...)", "%s() can only be a condition of SEARCH", call.Name)
	case fn.Nearness:
		c.unsorted, c.out.Searches = append(c.unsorted, call), true
	case fn.Scorer:
		doc, ok := call.Args[0].(*ast.Ref)
		if !ok || c.env.Reader != nil && c.searches[doc.Var] == nil { // without a reader, any name may be a view
			c.fail(call.Pos, fn.ErrorSearch, "write FOR d IN view SEARCH ... SORT "+call.Name+"(d) DESC", "%s() needs the variable of a search", call.Name)
		} else if !constant(&ast.Array{Items: call.Args[1:]}) {
			c.fail(call.Pos, fn.ErrorSearch, "write constants or parameters", "the parameters of %s() are not constant", call.Name)
		}
	}
}
