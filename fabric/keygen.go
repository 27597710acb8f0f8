package fabric

import (
	"encoding/binary"
	"slices"
	"strconv"
	"sync/atomic"
	"uuid"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// freshKey generates the _key for a document that has none. In a shard of a collection that is sharded by key, it generates keys until
// one hashes to that shard.
func freshKey(c *Core, collection *schema.Collection, wallMs int64) (string, *Error) {
	p := collection.Placement
	if p == nil || p.ShardBy != region.KeyField || !(&region.Placement{ShardBy: p.ShardBy, Shards: p.Shards}).Includes(c.region) {
		return keyOfKind(c, collection, wallMs)
	}
	for {
		key, err := keyOfKind(c, collection, wallMs)
		if shard, _ := p.RegionOfValue(value.String(key)); err != nil || shard == c.region {
			return key, err
		}
	}
}

// keyOfKind generates a key of the kind that the collection declares. NumberedKeys is autoincrement.
func keyOfKind(c *Core, collection *schema.Collection, wallMs int64) (string, *Error) {
	switch collection.Keys.Type {
	case schema.UUIDKeys:
		return randomUUID(c.random), nil
	case schema.NumberedKeys:
		last, err := lastNumber(c, collection.Number)
		if err != nil {
			return "", failure(Failed, "reading the last generated key of %s failed", collection.Name).from(err)
		}
		for {
			previous := last.Load()
			next, ok := collection.Keys.After(previous)
			if !ok {
				return "", failure(BadKey, "the collection has generated its highest number: give documents a _key, or use another collection")
			}
			if last.CompareAndSwap(previous, next) {
				return strconv.FormatUint(next, 10), nil
			}
		}
	}
	return c.generateKey(wallMs), nil
}

// randomUUID makes a random UUID (version 4 of RFC 9562).
func randomUUID(random func() uint64) string {
	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, random()), random())
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return uuid.UUID(b).String()
}

// lastNumber returns the highest number that is a key of the collection or was generated as one. It reads the store once.
func lastNumber(c *Core, collection uint32) (*atomic.Uint64, error) {
	if cached, ok := c.numbered.Load(collection); ok {
		return cached.(*atomic.Uint64), nil
	}
	last := &atomic.Uint64{}
	space := c.keys.LastKeys(collection)
	err := each(c.db, space, layout.End(space), func(key, _ []byte) error {
		last.Store(binary.BigEndian.Uint64(key[len(key)-8:]))
		return nil
	})
	if err != nil {
		return nil, err
	}
	if c.follower != nil {
		return last, nil // not cached: this is a read replica, and the machine that writes the fabric raises the number
	}
	cached, _ := c.numbered.LoadOrStore(collection, last)
	return cached.(*atomic.Uint64), nil
}

// numberEffects makes the autoincrement counter durable. For a write with the numeric key n, generated or given by a client, it adds a marker
// record for n to the commit, and deletes that of the previous number. Few markers remain, and the highest always does, whichever transaction
// commits first. lastNumber reads it back.
func numberEffects(c *Core, p *sequencer.Prepared, d *writing) {
	n, err := strconv.ParseUint(d.key, 10, 64)
	if err != nil || d.key != strconv.FormatUint(n, 10) {
		return
	}
	if last, err := lastNumber(c, d.collection.Number); err == nil { // a store that cannot be read takes no writes either
		for previous := last.Load(); previous < n && !last.CompareAndSwap(previous, n); previous = last.Load() {
		}
	}
	space := c.keys.LastKeys(d.collection.Number)
	p.Puts = append(p.Puts, sequencer.Put{Key: layout.Long(space, n)})
	if step := d.collection.Keys.Increment; n >= step {
		p.Deletes = append(p.Deletes, sequencer.Put{Key: layout.Long(c.keys.LastKeys(d.collection.Number), n-step)})
	}
}

// LastNumber returns the last number that was generated or given as a key, in a collection with numbered keys.
func (f *Fabric) LastNumber(collection *Collection) (uint64, error) {
	last, err := lastNumber(f.Core(), collection.Number)
	if err != nil {
		return 0, f.pipeline.withCode(err)
	}
	return last.Load(), nil
}

// NewKey generates a key for a new document of a collection; it is empty when there is no such collection.
func (f *Fabric) NewKey(collection string) (string, error) {
	c, ok := f.Collection(collection)
	if !ok {
		return "", nil
	}
	key, err := freshKey(f.Core(), c, f.pipeline.wall())
	if err != nil {
		return "", err.in(collection, "")
	}
	return key, nil
}

// generateStrongKeys chooses keys in advance for new documents in strongly consistent collections. There, each key is owned by one location,
// which alone may write it. A commit that lacks ownership acquires it and starts again. If each attempt generated a new key, the location
// would never own the key that it writes.
func (t *Transaction) generateStrongKeys(f *Fabric) {
	cloned := false
	for i := range t.Writes {
		w := &t.Writes[i]
		if w.Key != "" || w.Fresh != "" { // Fresh holds a key that was generated in advance
			continue
		}
		if coll, ok := f.Collection(w.Collection); !ok || !coll.Promises.Strong() {
			continue
		}
		if _, hasKey := w.Document.Get("_key"); hasKey {
			continue
		}
		if !cloned {
			t.Writes, cloned = slices.Clone(t.Writes), true
		}
		t.Writes[i].Fresh, _ = f.NewKey(w.Collection) // without a key, preparing reports the error
	}
}
