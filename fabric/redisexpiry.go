package fabric

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Readers hide an expired key at once. One location removes its documents with an ordinary commit: the anchor, or the home of a strong
// key. It waits for the watermark, so that it has every write that might have extended the expiry.

const (
	// maxExaminedExpiries bounds a round in a strong collection, which passes over the keys of other homes.
	maxExaminedExpiries = 16 * expiryBatch
	// unwritableRetryMs is the pause after which a collection is examined again that takes no writes of keys.
	unwritableRetryMs = 60_000
)

// keyExpiry knows where the next expiries are, so that upkeep reads only the collections that have some.
type keyExpiry struct {
	loaded bool
	next   map[uint32]int64 // by collection: no expiry in its index is earlier
	paused map[uint32]int64 // by collection: it is not examined before
	dueMs  atomic.Int64     // when a collection must be examined next; 0 for never
}

func (e *keyExpiry) note(collection uint32, atMs int64) {
	if next, known := e.next[collection]; atMs == 0 || known && next <= atMs {
		return
	}
	if e.next == nil {
		e.next, e.paused = map[uint32]int64{}, map[uint32]int64{}
	}
	e.next[collection] = atMs
	if due := e.dueMs.Load(); due == 0 || atMs < due {
		e.dueMs.Store(atMs)
	}
}

// load makes every collection that has keys due, once after the fabric was opened.
func (e *keyExpiry) load(c *Core) error {
	if e.loaded {
		return nil
	}
	collections, err := keyindex.Collections(c.db, c.keys)
	for _, number := range collections {
		e.note(number, 1)
	}
	e.loaded = err == nil
	return err
}

// isNear reports whether an idle wait could last beyond the next expiry, whose removal needs the watermark to move.
func (e *keyExpiry) isNear(wallMs int64) bool {
	due := e.dueMs.Load()
	return due != 0 && due <= wallMs+2*idleInterval.Milliseconds()
}

// ExpiredKeys is a batch of expired Redis keys.
type ExpiredKeys struct {
	Collection string
	digests    []rediskey.Digest
	beforeMs   int64
	removed    []ExpiredKey // by the last run of Remove
}

// ExpiredKeys returns the next keys that this location must remove, or nil. It runs between groups.
func (c *Core) ExpiredKeys(wallMs int64) (*ExpiredKeys, error) {
	e := &c.redis.expiry
	if c.usable() != nil || c.pub.self == 0 {
		return nil, nil
	}
	c.redis.forgetStable(c.pub.stable)
	if err := e.load(c); err != nil {
		return nil, err
	}
	due := int64(0)
	for _, number := range slices.Sorted(maps.Keys(e.next)) {
		if max(e.next[number], e.paused[number]) <= wallMs {
			if batch, err := e.examine(c, number, wallMs); batch != nil || err != nil {
				return batch, err
			}
		}
		if next, known := e.next[number]; known && (due == 0 || max(next, e.paused[number]) < due) {
			due = max(next, e.paused[number])
		}
	}
	e.dueMs.Store(due)
	return nil, nil
}

// examine moves the collection's next expiry to the first one that is left, and gathers the keys to remove.
func (e *keyExpiry) examine(c *Core, number uint32, wallMs int64) (*ExpiredKeys, error) {
	from := e.next[number]
	delete(e.next, number)
	delete(e.paused, number)
	coll, ok := c.pub.schema.Numbered(number)
	if !ok {
		return nil, nil
	}
	if named, refusal := writableKeyCollection(c.pub.schema, coll.Name); refusal != nil || named != coll {
		e.next[number], e.paused[number] = from, wallMs+unwritableRetryMs
		return nil, nil
	}
	upToMs := c.deletionTime(wallMs, unknownLifetime)
	if !coll.Local {
		upToMs = min(upToMs, c.watermark.Millis())
	}
	batch := ExpiredKeys{Collection: coll.Name, beforeMs: upToMs - keyExpiryGraceMs}
	var failed error
	index, examined := keyindex.Index{Reader: c.db, Keys: c.keys, Collection: number}, 0
	err := index.EachExpiry(from, func(atMs int64, digest rediskey.Digest) bool {
		if examined++; examined == 1 {
			e.next[number] = atMs
		}
		if atMs >= batch.beforeMs {
			return false
		}
		var removes bool
		if removes, failed = removesExpiredKey(c, coll, digest); removes {
			batch.digests = append(batch.digests, digest)
		}
		return failed == nil && (removes || coll.Promises.Strong()) && len(batch.digests) < expiryBatch && examined < maxExaminedExpiries
	})
	if err != nil {
		e.next[number], failed = from, err
	}
	if failed != nil || len(batch.digests) == 0 {
		return nil, failed
	}
	return &batch, nil
}

func removesExpiredKey(c *Core, coll *schema.Collection, digest rediskey.Digest) (bool, error) {
	if !coll.Promises.Strong() {
		return coll.Local || c.pub.members.Anchor() == c.pub.self, nil
	}
	home, err := c.promises.Home(coll.Name, keyHome(digest))
	return home == c.pub.self, err
}

// Remove removes the keys that have not been written again. It stops when the commit is large.
func (x *ExpiredKeys) Remove(t *KeyTx) error {
	removed := int64(0)
	x.removed = x.removed[:0]
	for _, digest := range x.digests {
		stored := t.storedKey(digest)
		if !stored.own.now.Exists() {
			continue
		}
		k := t.key(stored.name)
		if at := k.own.now.ExpiresMs; at != 0 && at < x.beforeMs {
			removed += t.size(k, t.typeOf(k))
			if t.typeOf(k) != rediskey.None { // a merge can leave an expiry without members
				x.removed = append(x.removed, ExpiredKey{k.name, at})
			}
			t.remove(k)
		}
		if removed > maxListedRemovals {
			break
		}
	}
	return nil
}

// keyExpiryRound commits one batch of removals of expired keys. A later round retries a failure.
func keyExpiryRound(ctx context.Context, f *Fabric, failures *upkeepFailures) (more bool) {
	if f.Failure() != nil || !hasRedisKeys(f.Schema()) {
		return false
	}
	var batch *ExpiredKeys
	var err error
	f.pipeline.betweenGroups(func(core *Core) { batch, err = core.ExpiredKeys(f.pipeline.wall()) })
	var receipt Receipt
	if batch != nil {
		receipt, err = f.keys.removeExpired(ctx, batch)
	}
	failures.report(ctx, "removing expired Redis keys", err)
	return f.pipeline.latch(err) == nil && !receipt.Stamp.IsZero()
}

// RedisKeyExpired reports whether a document belongs to a Redis key that has expired. Such documents stay until the watermark passes
// the expiry, which does not happen during a partition.
func (v *View) RedisKeyExpired(collection uint32, documentKey string) (bool, error) {
	atMs, err := keyExpiryOf(v.reader, v.core.keys, collection, documentKey)
	if atMs != 0 && v.tx != nil {
		v.tx.judged(atMs)
	}
	return atMs != 0 && atMs <= v.wallMs, err
}

// keyExpiryOf returns the expiry of the Redis key that a document belongs to, or 0.
func keyExpiryOf(r kv.Reader, keys layout.Keys, collection uint32, documentKey string) (atMs int64, _ error) {
	own, ok := keyPrefix(documentKey)
	if !ok {
		return 0, nil
	}
	record, _, err := r.Get(keys.Document(nil, collection, own))
	return expiryInKeyRecord(record), err
}

// expiryInKeyRecord returns the expiry in the record of a key's own document, or 0.
func expiryInKeyRecord(record []byte) (atMs int64) {
	if !codec.RecordOfKey(record) || codec.RecordHidden(record) {
		return 0
	}
	return rediskey.ParseExpiry(codec.RecordText(record))
}

// eachUnexpired visits the documents of a collection, without those of expired Redis keys.
func (v *View) eachUnexpired(coll *Collection, after string, reverse bool, visit func(Document) bool) error {
	var failed error
	lastKey, expired := "", false // the documents of a key are adjacent
	err := kindOf(coll).each(v, coll, after, reverse, func(d Document) bool {
		if own, _ := keyPrefix(d.Key); own != lastKey {
			lastKey = own
			expired, failed = v.RedisKeyExpired(coll.Number, own)
		}
		return failed == nil && (expired || visit(d))
	})
	return cmp.Or(failed, err)
}

// countExpiredKeyDocuments counts the documents of a collection for which RedisKeyExpired is true.
func (v *View) countExpiredKeyDocuments(collection uint32) (n int64, err error) {
	if !hasRedisKeys(v.state.schema) {
		return 0, nil
	}
	index := keyindex.Index{Reader: v.Ground().Unnoted, Keys: v.core.keys, Collection: collection}
	scanErr := index.EachExpiry(0, func(atMs int64, digest rediskey.Digest) bool {
		if v.tx != nil {
			v.tx.judged(atMs)
		}
		if atMs > v.wallMs {
			return false
		}
		var head keyindex.Head
		head, err = index.Head(digest)
		n++ // the key's own document, which also holds a string
		for _, members := range head.Sizes[rediskey.Hash:] {
			n += members
		}
		return err == nil
	})
	return n, errors.Join(err, scanErr)
}
