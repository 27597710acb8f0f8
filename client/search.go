package client

import (
	"cmp"
	"context"
	"net/http"

	"github.com/selvedge-db/selvedge/internal/searchquery"
)

// SearchOptions narrows and pages a search.
type SearchOptions struct {
	// Limit is the maximum number of documents; zero means 10.
	Limit int
	// Offset skips so many of the best documents.
	Offset int
	// Filter keeps the documents whose fields equal these values, or are arrays that contain them. "a.b" names a field within an object.
	Filter map[string]any
	// BoostBy names a numeric field, such as sales. Each score is multiplied by log10(10 + its value), so all matches are read.
	BoostBy string
}

// Search finds documents by what a person has typed, and decodes them into a slice, best first. The text has no syntax.
// The collection needs an inverted index, such as `search: [name, description]` in selvedge.yaml.
func (c *Client) Search(ctx context.Context, collection, text string, o SearchOptions, slice any) error {
	var q Query
	q.Text, q.Bind = searchquery.Build(collection, text, searchquery.Options{
		Offset: int64(o.Offset), Limit: int64(cmp.Or(o.Limit, searchquery.DefaultLimit)), Filter: o.Filter, BoostBy: o.BoostBy,
	})
	rows, err := c.openRows(ctx, &call{method: http.MethodPost, path: "/cursor", body: q.body(), repeat: repeatRead}, "/cursor/")
	if err != nil {
		return err
	}
	return c.decodeRows(ctx, rows, slice)
}
