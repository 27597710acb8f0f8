package regional

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// The rows of a collection can be partitioned into regions, each stored by its own set of locations. The collection's Placement picks
// a row's region by a field, by where the row is written, or by a hash, in which case the regions are called shards. A stored key begins
// with its region, as in "eu:ana", but a client may insert just "ana". This file adds the prefix.

// StoredKey prefixes a key with its shard if the collection is sharded by _key, and otherwise returns it unchanged. p may be nil.
func StoredKey(p *region.Placement, key string) string {
	if p == nil || p.ShardBy != region.KeyField {
		return key
	}
	return completeKey(p, "", key, value.Null())
}

// FitsAnyShard reports whether a new document has no key, in a collection that is sharded by key. The shard that gets it generates one
// of its own keys. p may be nil.
func FitsAnyShard(p *region.Placement, key string, doc value.Value) bool {
	if p == nil || p.ShardBy != region.KeyField || key != "" {
		return false
	}
	_, hasKey := doc.Get(region.KeyField)
	return !hasKey
}

// ShardOfContent chooses the shard of a document that fits any. A repeated request must reach the shard that knows its idempotency key,
// so the choice is not random.
func ShardOfContent(p *region.Placement, doc value.Value) string {
	shard, _ := p.RegionOfValue(value.String(string(value.AppendKey(nil, doc)))) // every string has a shard
	return shard
}

// completeKey adds the region prefix to a key. If that fails it returns the key unchanged, and the fabric refuses it later.
func completeKey(p *region.Placement, localRegion, key string, doc value.Value) string {
	if key == "" {
		return "" // the fabric generates it, or takes that of the document
	}
	stored, err := p.Key(localRegion, key, doc)
	if _, bad := p.RegionOfKey(stored); err != nil || bad != nil {
		return key
	}
	return stored
}

// Keys converts client keys to stored keys for one collection in one region. The zero value changes no key.
type Keys struct {
	placement *region.Placement
	region    string
}

// KeysOf returns the Keys of a collection. Each region runs as a Fabric of its own; for any other f the result changes no key.
func KeysOf(f *fabric.Fabric, collection string) Keys {
	if f.Scope.Region != "" {
		coll, ok := f.Collection(collection)
		if !ok && f.Scope.Parent != nil { // a read waits for a materialized query that the region has yet to create
			if parent := f.Scope.Parent(); parent != nil {
				coll, ok = parent.Collection(collection)
			}
		}
		if ok && coll.Series == nil && coll.Stream == nil {
			return Keys{coll.Placement, f.Scope.Region}
		}
	}
	return Keys{}
}

// Stored returns the key under which the collection stores a row; see StoredKey. Where a field chooses the shard, a bare key means this one.
func (k Keys) Stored(key string) string {
	if k.placement.IsBare(key) && k.placement.ShardBy != region.KeyField {
		return k.region + ":" + key
	}
	return StoredKey(k.placement, key)
}

// AllStored is Stored for a list, which it does not change.
func (k Keys) AllStored(keys []string) []string {
	if k.placement == nil {
		return keys
	}
	stored := make([]string, len(keys))
	for i, key := range keys {
		stored[i] = k.Stored(key)
	}
	return stored
}

// Written adds the region prefix to the key of a write and to the _key of its document, so that all later steps name the same
// row. Unless the collection is sharded, it does so only if the write can create the row (creates).
func (k Keys) Written(key string, doc value.Value, creates bool) (string, value.Value) {
	if k.placement == nil || !creates && k.placement.ShardBy == "" {
		return key, doc
	}
	if !creates {
		if docKey, _ := doc.Get(region.KeyField); k.placement.IsBare(docKey.Str()) {
			doc = doc.With(region.KeyField, value.String(k.Stored(docKey.Str())))
		} else if k.placement.ShardBy != region.KeyField && key != "" && region.BareKey(docKey.Str()) == region.BareKey(key) {
			doc = doc.With(region.KeyField, value.String(k.Stored(key))) // the request for a missing row reaches any shard
		}
		return k.Stored(key), doc
	}
	if docKey, _ := doc.Get(region.KeyField); docKey.Kind() == value.KindString {
		if stored := completeKey(k.placement, k.region, docKey.Str(), doc); stored != docKey.Str() {
			doc = doc.With(region.KeyField, value.String(stored))
		}
	}
	return completeKey(k.placement, k.region, key, doc), doc
}
