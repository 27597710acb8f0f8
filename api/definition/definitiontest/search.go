package definitiontest

import (
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/value"
)

// RandomSearch returns a definition with search indexes, views and analyzers. Any result can be applied after any other.
func RandomSearch(rng Source) *definition.Definition {
	g := &generator{rng: rng}
	analyzer := pick(g, "text_en", "csv", "tags")
	if analyzer != "text_en" {
		put(&g.d.Analyzers, analyzer, definition.Analyzer{Type: "delimiter", Properties: map[string]value.Value{"delimiter": value.String(",")}})
	}
	fields := g.pickJSON(`["a"]`, `[{"name":"a[*].b","analyzer":"`+analyzer+`"},"c^2"]`)
	aliased := definition.Index{Name: "by_" + analyzer, Type: "inverted", Fields: []string{pick(g, "title", "title^2")}, Analyzer: analyzer}
	put(&g.d.Collections, "books", definition.Collection{Search: g.subset("title^2.5", "author.name", "tags[*]"), Indexes: []definition.Index{aliased,
		{Name: "mixed", Type: "inverted", Fields: []string{}, Options: map[string]value.Value{"fields": fields, "includeAllFields": value.Bool(g.flip())}},
		{Type: "vector", Fields: []string{"e"}, Params: map[string]value.Value{"metric": g.pickJSON(`"l2"`, `"cosine"`), "dimension": value.Int(3)}}}})
	if books := g.d.Collections["books"]; len(books.Search) > 0 && g.flip() {
		books.SearchLanguage, books.SearchSynonyms = pick(g, "en", "de", "none"), pick(g, nil, [][]string{{"novel", "long story"}})
		g.d.Collections["books"] = books
	}
	put(&g.d.Materialized, "titles", definition.Materialized{Query: "FOR b IN books RETURN {title: b.title}", Indexes: pick(g, nil, []definition.Index{aliased})})
	links := func(choices ...string) map[string]value.Value {
		return map[string]value.Value{"books": g.pickJSON(choices...)}
	}
	for _, name := range g.subset("shelf", "catalog", "similar") {
		put(&g.d.Views, name, pick(g,
			definition.View{Type: pick(g, "", "search", "arangosearch"), Links: links(`{"includeAllFields":true}`, `{"fields":{"title":{"analyzers":["`+analyzer+`"]}}}`)},
			definition.View{Options: map[string]value.Value{"commitIntervalMsec": value.Int(5)}},
			definition.View{Type: "search-alias", Indexes: []definition.ViewIndex{{Collection: "books", Index: aliased.Name}}},
			definition.View{Type: "semantic_search", Links: links(`{"field":"e","size":3,"distanceType":"L2"}`)}))
	}
	return &g.d
}
