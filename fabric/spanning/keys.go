package spanning

import "github.com/selvedge-db/selvedge/fabric/schema"

// FindKeys asks some shards about bare keys of a collection, and visits each answer. It reserves nothing.
func FindKeys(collection string, shards, keys []string, visit func(key, shard string, answer *Item)) Step {
	b, k := batch[string]{request: Request{Op: Keys}}, &schema.SpanningKey{Collection: collection}
	for _, shard := range shards {
		for _, key := range keys {
			b.add(k, shard, Item{Key: key}, key)
		}
	}
	return b.send(func(key, shard string, _ *Reply, answer *Item) { visit(key, shard, answer) }, func() Step { return Step{} })
}
