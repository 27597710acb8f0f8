package api

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

const (
	keptShardsWarning      = "keys that begin with the shard of another layout keep it, so their bare forms find nothing: edition 2 drops it"
	missingVerticesWarning = "edges keep the shards of vertices whose collection does not exist: if it gets other shards, import them again"
)

// dropOldShards lets the documents of an export fit collections with other shards. Edition 1 only warns, because its collections and
// edges may have such keys from earlier imports. A shard that only the document's field contradicts stays, so the write is refused: an
// edge could not tell from the key that it has changed.
func (r *ImportRequest) dropOldShards(c *Call, documents []value.Value) {
	f := c.Fabric
	if f.Scope.Region != "" { // a shard lacks the collections of other shards
		f = cmp.Or(f.Scope.Parent(), f)
	}
	coll, ok := f.Collection(r.Collection)
	if !ok {
		return
	}
	p, drops := coll.Placement, c.Has(edition.ImportedShards)
	for i, doc := range documents {
		if drops && coll.Type == fabric.EdgeCollection && hasShardOfMissingVertices(f, doc) {
			r.warnOnce(missingVerticesWarning)
		}
		if !f.Schema().HasPlaced() {
			continue
		}
		if drops {
			documents[i] = withoutOldShards(f, coll, doc)
		} else if key, _ := doc.Get("_key"); p.IsBare(key.Str()) && p.Reshard(key.Str()) != key.Str() {
			r.warnOnce(keptShardsWarning)
		}
	}
}

// hasShardOfMissingVertices reports whether an end of an edge names a shard of a collection that does not exist yet.
func hasShardOfMissingVertices(f *fabric.Fabric, edge value.Value) bool {
	for _, end := range [...]string{"_from", "_to"} {
		id, _ := edge.Get(end)
		if name, key, _ := strings.Cut(id.Str(), "/"); region.BareKey(key) != key {
			if _, exists := f.Collection(name); !exists {
				return true
			}
		}
	}
	return false
}

func (r *ImportRequest) warnOnce(warning string) {
	if !slices.Contains(r.Warnings, warning) {
		r.Warnings = append(r.Warnings, warning)
	}
}

// withoutOldShards changes the key of a document, and the keys by which it refers to others.
func withoutOldShards(f *fabric.Fabric, coll *fabric.Collection, doc value.Value) value.Value {
	reshard := func(field string, of *fabric.Collection) {
		if old, _ := doc.Get(field); of.Placement.Reshard(old.Str()) != old.Str() {
			doc = doc.With(field, value.String(of.Placement.Reshard(old.Str())))
		}
	}
	reshard("_key", coll)
	for _, end := range [...]string{"_from", "_to"} {
		id, _ := doc.Get(end)
		name, _, _ := strings.Cut(id.Str(), "/")
		if vertices, ok := f.Collection(name); ok && coll.Type == fabric.EdgeCollection {
			reshard(end, vertices)
		}
	}
	for _, reference := range coll.References {
		if old := reference.Value(doc).Str(); reference.To.Placement.Reshard(old) != old {
			doc = value.MergePatch(doc, reference.Patch(value.String(reference.To.Placement.Reshard(old))), true, true)
		}
	}
	return doc
}
