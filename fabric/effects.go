package fabric

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// storedLimits bound what is read back: wider than what is accepted, so that a lowered limit never hides data.
var storedLimits = value.Limits{Depth: 1000, Bytes: 64 << 20, Members: 10_000_000}

func corrupt(key []byte, cause error) error {
	return fmt.Errorf("record %x: %w: %w", key, kv.ErrCorrupt, cause)
}

// effects adds to a commit what one document's change does in the store: the record, its indexes, its expiry,
// the count, and a note for folding when the record gains metadata.
func (c *Core) effects(p *sequencer.Prepared, d *writing, stamps []int, wallMs int64) error {
	if rediskey.IsKey(d.key) {
		if err := keyEffects(p, d); err != nil {
			return err
		}
	}
	switch {
	case d.redis.cleared:
	case d.redis.purged:
		p.Deletes = append(p.Deletes, sequencer.Put{Key: d.dkey, Guard: guard(d.dkey)})
	default:
		p.Puts = append(slices.Grow(p.Puts, 1+len(d.collection.Indexes)), sequencer.Put{Key: d.dkey, Value: d.record, Stamps: stamps, Guard: guard(d.dkey)})
	}
	if !d.redis.purged && !codec.RecordQuiet(d.record) && (d.old == nil || codec.RecordSettled(d.old)) {
		p.Puts = append(p.Puts, sequencer.Put{Key: c.keys.Fold(clock.TimeOf(wallMs), d.collection.Number, d.key)})
	}
	if delta := b2i(d.exists) - b2i(d.stored); delta != 0 {
		p.Counts = append(p.Counts, sequencer.Count{Collection: d.collection.Number, Delta: delta})
	}
	if d.collection.Keys.Type == schema.NumberedKeys && d.exists && !d.stored {
		numberEffects(c, p, d)
	}
	for i := range d.collection.Indexes {
		c.indexEffects(p, d, &d.collection.Indexes[i])
	}
	if d.collection.Expiring() {
		c.expiryEffects(p, d)
	}
	if len(d.collection.Crossing) > 0 && d.stored {
		c.promises.watches.note(d)
	}
	if d.collection.Linked() {
		return linkEffects(c, p, d)
	}
	return nil
}

func b2i(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

func (c *Core) expiryEffects(p *sequencer.Prepared, d *writing) {
	at := index.Never
	if d.exists {
		at = index.ExpiresAt(d.collection, d.value)
	}
	if d.stored && d.oldExpiry == at {
		return // its entry stays where it is: it may have been reported
	}
	if d.stored && d.oldExpiry != index.Never {
		for _, space := range []byte{layout.Expiring, layout.Expired} {
			p.Deletes = append(p.Deletes, sequencer.Put{Key: c.keys.Expiry(space, d.collection.Number, d.oldExpiry, d.key)})
		}
	}
	if at != index.Never {
		p.Puts = append(p.Puts, sequencer.Put{Key: c.keys.Expiry(layout.Expiring, d.collection.Number, at, d.key)})
	}
}

// indexEffects takes away the entries that the document no longer makes and adds those that it makes now.
func (c *Core) indexEffects(p *sequencer.Prepared, d *writing, x *schema.Index) {
	if x.IsSearch() {
		c.search.addEntry(p, d, x)
		return
	}
	if d.stored && d.exists && index.Unchanged(x, d.oldValue, d.value) {
		return
	}
	var was, now [][]byte
	if d.stored {
		was = index.Entries(x, d.oldValue, d.key)
	}
	if d.exists {
		now = index.Entries(x, d.value, d.key)
	}
	var older [][]byte // of unique indexes that are being converted
	if x.Unique && !x.Ready && d.exists {
		older = index.OlderEntries(x, d.value, d.key)
	}
	in, before := noEntry, noEntry
	if len(was) > 0 {
		in, before = entrySet(now), entrySet(was)
	}
	for _, entry := range was {
		if !in(entry) {
			key := append(c.keys.IndexSpace(nil, x.Number), entry...)
			p.Deletes = append(p.Deletes, entryDeletion(x, key, d.key))
		}
	}
	for i, entry := range now {
		if before(entry) {
			continue
		}
		key := append(c.keys.IndexSpace(make([]byte, 0, 12+len(entry)), x.Number), entry...)
		put := sequencer.Put{Key: key, Guard: entryGuard(x, key)}
		if x.Unique {
			r := reservation{index: x, key: key}
			if older != nil && !bytes.Equal(older[i], entry) {
				r.older = append(c.keys.IndexSpace(nil, x.Number), older[i]...)
			}
			d.unique = append(d.unique, r)
			put.Value = []byte(d.key)
		}
		p.Puts = append(p.Puts, put)
	}
}

func noEntry([]byte) bool { return false }

// fewEntries is up to where comparing all is faster than a table.
const fewEntries = 16

// entrySet says what is among some entries.
func entrySet(entries [][]byte) func(entry []byte) bool {
	if len(entries) <= fewEntries {
		return func(entry []byte) bool {
			return slices.ContainsFunc(entries, func(e []byte) bool { return bytes.Equal(e, entry) })
		}
	}
	set := make(map[string]bool, len(entries))
	for _, e := range entries {
		set[string(e)] = true
	}
	return func(entry []byte) bool { return set[string(entry)] }
}

// reservation is an entry of a unique index that a document takes.
type reservation struct {
	index *schema.Index
	key   []byte
	older []byte // the entry as an older version wrote it, where the index may have such ones and it differs
}

// reserve checks that the unique values that the transaction takes are free after it, and adds them to the read set
// so that they stay so. One document may take what another one of the transaction gives up, and what an expired one holds:
// that one is removed with it, or it would take the entry along when it is deleted.
func (c *Core) reserve(p *Prepared) error {
	var taken map[string]string
	var freed map[string]bool
	for _, d := range p.docs {
		for _, r := range d.unique {
			if taken == nil {
				taken, freed = map[string]string{}, map[string]bool{}
				for i := range p.Deletes {
					freed[string(p.Deletes[i].Key)] = true
				}
			}
			if holder, ok := taken[string(r.key)]; ok {
				return d.failed(uniqueViolated(d, r.index.Name, holder))
			}
			taken[string(r.key)] = d.key
			p.Reads = append(p.Reads, guard(r.key))
			if freed[string(r.key)] {
				continue
			}
			holder, err := c.holder(d.collection, r, func(key []byte) ([]byte, error) { return c.get(p, key) })
			if err != nil {
				return err
			}
			if holder == nil || string(holder) == d.key {
				continue
			}
			if gone, err := c.expelHolder(p, d, string(holder)); err != nil {
				return err
			} else if !gone {
				return d.failed(uniqueViolated(d, r.index.Name, string(holder)))
			}
		}
	}
	return nil
}

// expelHolder removes the document that holds an entry of a unique index which another one takes, if it has expired.
func (c *Core) expelHolder(p *Prepared, taker *writing, key string) (gone bool, err error) {
	d, err := c.document(p, taker.collection, key, false)
	if err != nil || d.exists || d.dirty {
		return !d.exists, err
	}
	if err := c.refuseEarlyWrite(p, d, Remove); err != nil {
		return false, err
	}
	d.last, d.existed, d.dirty = taker.last, d.stored, d.stored
	return true, c.finish(p, d)
}

func uniqueViolated(d *writing, name, holder string) error {
	return failure(UniqueViolated, "unique index %s: document %q has the same value", name, holder).in(d.collection.Name, d.key)
}

// indexable refuses a document with too many entries in one index.
func indexable(p *Prepared, d *writing, doc value.Value, size int) error {
	c, key := d.collection, d.key
	for i := range c.Indexes {
		if x := &c.Indexes[i]; x.IsSearch() {
			if err := checkSearchable(x, d.oldValue, doc, size); err != nil && !p.subjects.ignored { // a move copies documents that are older than the index
				return err.in(c.Name, key)
			}
		} else if index.TooMany(x, doc, size) {
			return tooLarge(IndexLimit, "the document has more than %d entries in the index %s: shorten the arrays or the text of %s", index.MostEntries, x.Name,
				strings.Join(x.Fields, ", ")).in(c.Name, key)
		}
	}
	return nil
}
