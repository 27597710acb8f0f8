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
	keptShardsWarning    = "keys that begin with the shard of another layout keep it, so their bare forms find nothing: edition 2 drops it"
	changedShardsWarning = "documents got other shards than their keys name: give their edges and references the keys without a shard"
)

// dropOldShards lets the documents of an export fit collections with other shards. Edition 1 only warns, because its collections and
// edges may have such keys from earlier imports.
func (r *ImportRequest) dropOldShards(c *Call, documents []value.Value) {
	f := c.Fabric
	if f.Scope.Region != "" { // a shard lacks the collections of other shards
		f = cmp.Or(f.Scope.Parent(), f)
	}
	coll, ok := f.Collection(r.Collection)
	if !ok || !f.Schema().HasPlaced() {
		return
	}
	p, drops := coll.Placement, c.Has(edition.ImportedShards)
	for i, doc := range documents {
		if drops {
			doc = withoutOldShards(f, coll, doc)
		}
		named, _ := doc.Get("_key")
		key, bare := named.Str(), region.BareKey(named.Str())
		switch {
		case !drops && p.IsBare(key) && p.Reshard(key) != key:
			r.warnOnce(keptShardsWarning)
		case drops && !p.IsBare(key) && p.HidesShard(bare) && p.CheckDocument(key, doc) != nil: // an edge cannot tell this from the key
			doc = doc.With("_key", value.String(bare))
			r.warnOnce(changedShardsWarning)
		}
		documents[i] = doc
	}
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
