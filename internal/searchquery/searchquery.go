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

// Build returns a query and its parameters. The keys of filter are paths with dots. No argument becomes part of the query's text.
func Build(collection, text string, filter map[string]any, offset, limit int64) (query string, bind map[string]any) {
	bind = map[string]any{"@collection": collection, "text": text, "offset": offset, "limit": limit}
	var filters strings.Builder
	for i, field := range slices.Sorted(maps.Keys(filter)) { // sorted, so that equal searches share a cached plan
		fmt.Fprintf(&filters, " FILTER d.@field%d == @value%d", i, i)
		bind[fmt.Sprint("field", i)], bind[fmt.Sprint("value", i)] = strings.Split(field, "."), filter[field]
	}
	return "FOR d IN @@collection SEARCH MATCHES_TEXT(d, @text)" + filters.String() + " SORT BM25(d) DESC LIMIT @offset, @limit RETURN d", bind
}
