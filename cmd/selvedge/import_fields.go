package main

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

// fieldNamesTimeout bounds fieldNames, because a read of a linearizable collection may wait for another location, which can be down.
const fieldNamesTimeout = 3 * time.Second

// fieldNames returns the top-level field names in a collection's schema, indexes and first documents. They are used only for
// warnings, so errors such as a missing permission are ignored.
func fieldNames(ctx context.Context, c *client.Client, coll *client.Collection) []string {
	ctx, cancel := context.WithTimeout(ctx, fieldNamesTimeout)
	defer cancel()
	var schema struct {
		Rule struct{ Properties map[string]json.RawMessage }
	}
	_ = json.Unmarshal(coll.Schema, &schema)
	names := slices.Sorted(maps.Keys(schema.Rule.Properties))
	indexes, _ := c.Indexes(ctx, coll.Name)
	for _, index := range indexes {
		for _, path := range index.Fields {
			names = append(names, path[:strings.IndexAny(path+".", ".[")])
		}
	}
	var sampled [][]string
	_ = c.QueryAll(ctx, client.Query{Text: "FOR d IN @@c LIMIT 20 RETURN ATTRIBUTES(d, true)", Bind: map[string]any{"@c": coll.Name}}, &sampled)
	return slices.DeleteFunc(append(names, slices.Concat(sampled...)...), func(name string) bool { return name == "_key" })
}
