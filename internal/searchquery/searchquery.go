// Package searchquery builds the query behind Client.Search and db.search. The JavaScript client builds the same one in collection.ts.
package searchquery

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// DefaultLimit is the number of results of a search that names no limit.
const DefaultLimit = 10

// Options are those of client.SearchOptions. Fields are named by paths with dots.
type Options struct {
	Offset, Limit int64
	Filter        map[string]any
	BoostBy       string
}

// Build returns a query and its parameters. No argument becomes part of the query's text.
func Build(collection, text string, o Options) (query string, bind map[string]any) {
	bind = map[string]any{"@collection": collection, "text": text, "offset": o.Offset, "limit": o.Limit}
	var b strings.Builder
	b.WriteString("FOR d IN @@collection SEARCH MATCHES_TEXT(d, @text)")
	for i, field := range slices.Sorted(maps.Keys(o.Filter)) { // sorted, so that equal searches share a cached plan
		fmt.Fprintf(&b, " FILTER d.@field%d == @value%[1]d OR @value%[1]d IN d.@field%[1]d", i)
		bind[fmt.Sprint("field", i)], bind[fmt.Sprint("value", i)] = strings.Split(field, "."), o.Filter[field]
	}
	order := "BM25(d) DESC"
	if o.BoostBy != "" {
		order = "BM25(d) * LOG10(10 + MAX([0, TO_NUMBER(d.@boostBy)])) DESC, d._key"
		bind["boostBy"] = strings.Split(o.BoostBy, ".")
	}
	return b.String() + " SORT " + order + " LIMIT @offset, @limit RETURN d", bind
}
