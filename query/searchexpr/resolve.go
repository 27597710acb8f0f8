package searchexpr

import (
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/search"
)

// Resolve applies search.Query.Resolve to the queries of all links together.
func Resolve(queries []*search.Query, statistics search.Statistics) (again bool, err error) {
	all := search.Query{Op: search.Or, Children: queries}
	if again, err = all.Resolve(statistics); err != nil {
		return false, &fn.Error{Number: fn.ErrorSearch, Text: "SEARCH: " + err.Error()}
	}
	return again, nil
}
