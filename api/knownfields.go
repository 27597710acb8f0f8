package api

import (
	"maps"
	"slices"
	"strings"
)

// KnownFields samples the first documents of a collection, up to these bounds.
const (
	maxSampledDocuments = 20
	maxSampledBytes     = 1 << 20
)

// KnownFields gives the top-level names in the collection's schema, its indexes and its first documents, so that the import can point out
// likely typos. It waits for nothing, and returns nil to a caller who may not know all of them.
func (r *ImportRequest) KnownFields(c *Call) []string {
	collection := r.Collection
	if c.open(collection) != nil || !c.seesFieldNames(collection) { // checks the caller's access
		return nil
	}
	v, rights, err := openView(c.Fabric, c.Rights)
	if err != nil {
		return nil
	}
	defer shut(v)
	coll, ok := v.Collection(collection)
	if !ok || coll.Stream != nil {
		return nil
	}
	names, info := map[string]bool{}, c.describeCollection(coll)
	rule, _ := info.Schema.Get("rule")
	properties, _ := rule.Get("properties")
	for _, m := range properties.Members() {
		names[m.Name] = true
	}
	for _, index := range info.Indexes {
		for _, path := range index.Fields {
			names[path[:strings.IndexAny(path+".", ".[")]] = true
		}
	}
	documents, bytes := 0, 0
	_ = v.Each(collection, "", false, func(d Document) bool { // the names are only for advice
		if filterDocument(rights, &d) {
			content, _ := d.Value()
			for _, m := range content.Members() {
				names[m.Name] = true
			}
		}
		documents, bytes = documents+1, bytes+len(d.Text)
		return documents < maxSampledDocuments && bytes < maxSampledBytes
	})
	if strings.EqualFold(r.PrimaryKey, "key") { // it becomes the _key, so it is not a typo
		names[r.PrimaryKey] = true
	}
	delete(names, "_key") // added above by the primary index
	return slices.Sorted(maps.Keys(names))
}
