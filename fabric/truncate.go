package fabric

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/fabric/truncation"
	"github.com/selvedge-db/selvedge/value"
)

// largeCollectionBytes is the size above which a truncation is deferred, however few the records are.
const largeCollectionBytes = 8 << 20

// Truncate empties a collection with one log entry, in the open group. It fails with TooLarge if the documents must be removed in
// transactions instead.
func (c *Core) Truncate(name string, wallMs int64) (clock.Stamp, error) {
	if err := c.usable(); err != nil {
		return clock.Stamp{}, err
	}
	collection, ok := c.schema.Collection(name)
	if !ok || collection.Number < schema.FirstNumber {
		return clock.Stamp{}, failure(CollectionNotFound, "collection %q does not exist", name).in(name, "")
	}
	if collection.Derived {
		return clock.Stamp{}, derivedRows(collection)
	}
	if collection.ReadOnly {
		return clock.Stamp{}, readOnlyError(collection)
	}
	data, err := c.truncations.plan(collection)
	if err != nil {
		return clock.Stamp{}, err
	}
	if err := checkTruncatable(c, collection); err != nil {
		return clock.Stamp{}, err
	}
	return c.truncations.commit(collection, data, wallMs)
}

// commit logs and applies a truncation. data is the result of plan.
func (ts *truncations) commit(collection *schema.Collection, data []byte, wallMs int64) (clock.Stamp, error) {
	c := ts.core
	change := codec.AppendChange(nil, codec.Change{Kind: codec.Truncate, Collection: collection.StoredName(), Generation: collection.Generation, Data: data})
	p := sequencer.Prepared{Snapshot: c.seq.Number(), Body: change}
	if collection.Local {
		p.Body, p.Local = nil, change
	}
	p.BodyHash = codec.BodyHash(p.Body)
	seen := withClosed(c.seq.Vector(), c.members, true).Clone()
	stamp, err := c.seq.Sequence(&p, wallMs)
	if err != nil {
		return clock.Stamp{}, err
	}
	c.openLog = append(c.openLog, openRecord{stamp, p.Body})
	m := merging{core: c, entry: &codec.Entry{Stamp: stamp}, seen: seen, wallMs: wallMs}
	m.out.Quiet, m.out.Snapshot = true, c.seq.Number()
	if err := m.truncate(collection, data); err != nil {
		return clock.Stamp{}, c.breaks(err)
	}
	if err := m.resolveReferences(); err != nil {
		return clock.Stamp{}, c.breaks(err)
	}
	m.clear()
	if _, err := c.seq.Sequence(&m.out, wallMs); err != nil {
		return clock.Stamp{}, c.breaks(err)
	}
	c.overlaid(&m.out)
	c.seq.Amend(m.out.Changes)
	return stamp, nil
}

// plan returns the data of the log entry's change, which is empty for a stream or time series.
func (ts *truncations) plan(coll *schema.Collection) ([]byte, error) {
	if fields, ok := uniqueFields(coll); ok && canMask(coll, fields) {
		if large, err := ts.isLarge(coll); large || err != nil {
			return truncation.EncodeChange(fields), err
		}
	}
	if len(coll.Promises.Unique) > 0 && !coll.DefinitionOnly() {
		return nil, tooLarge(TruncateLimit, "collection %s has unique keys: remove its documents in parts", coll.Name).in(coll.Name, "")
	}
	if len(coll.Crossing) > 0 {
		if large, err := ts.isLarge(coll); err != nil {
			return nil, err
		} else if large {
			return nil, tooLarge(TruncateLimit, "collection %s refers to other shards or regions: remove its documents in parts", coll.Name).in(coll.Name, "")
		}
	}
	limit, measured := ts.core.limits.TruncateBytes, 0
	exceeds, err := ts.exceeds(coll, func(_, size int) bool { measured = size; return size > limit })
	if err == nil && !exceeds && ts.affordable(measured) < measured {
		limit, exceeds = smallRemovalBytes, true
	}
	if err == nil && exceeds {
		err = tooLarge(TruncateLimit, "collection %s holds more than the %d bytes that can be emptied at once: drop it and create it anew, or remove documents in parts", coll.Name, limit).in(coll.Name, "")
	}
	if err != nil || !coll.HoldsDocuments() {
		return nil, err
	}
	return truncation.EncodeChange(nil), nil
}

// uniqueFields lists the fields of a collection's unique keys. ok is false if they cannot be cleared without a look at each document:
// other scopes have reserved the values, or clearing a nested field would create its parent.
func uniqueFields(coll *schema.Collection) (names []string, ok bool) {
	for _, field := range slices.Concat(coll.Promises.Unique...) {
		path, _, err := schema.FieldPath(field)
		if err != nil || len(path) != 1 {
			return nil, false
		}
		names = append(names, path[0])
	}
	slices.Sort(names)
	return slices.Compact(names), len(coll.Spanning) == 0
}

// canMask reports whether a removal that clears the fields depends on nothing but its stamp, and need not be seen for each document.
// References to other scopes are released child by child, and caches follow the system collections key by key.
func canMask(coll *schema.Collection, fields []string) bool {
	return coll.HoldsDocuments() && len(coll.Crossing) == 0 && !strings.HasPrefix(coll.Name, "_") &&
		!slices.ContainsFunc(fields, func(name string) bool { return coll.CRDT.Below(value.Path{name}) })
}

// isLarge reports whether rewriting all records of a collection would hold up other commits, or overrun the disk.
func (ts *truncations) isLarge(coll *schema.Collection) (bool, error) {
	return ts.exceeds(coll, ts.tooManyToRewrite())
}

func (ts *truncations) tooManyToRewrite() func(records, size int) bool {
	limit := ts.affordable(largeCollectionBytes)
	return func(records, size int) bool { return records > ts.core.limits.TruncateDocs || size > limit }
}

// affordable lowers a limit on the bytes that one step rewrites, if the disk has no room for so many.
func (ts *truncations) affordable(bytes int) int {
	if ts.disk.HasRoom(int64(bytes)) {
		return bytes
	}
	return min(bytes, smallRemovalBytes)
}

// exceeds counts the records of a collection, tombstones included, and their bytes until they are too many.
func (ts *truncations) exceeds(coll *schema.Collection, tooMany func(records, size int) bool) (bool, error) {
	if coll.HoldsDocuments() && tooMany(int(ts.core.seq.Count(coll.Number)), 0) {
		return true, nil
	}
	return ts.storeExceeds(coll, tooMany)
}

// storeExceeds is exceeds without the open group, so it needs no lock.
func (ts *truncations) storeExceeds(coll *schema.Collection, tooMany func(records, size int) bool) (bool, error) {
	space := ts.core.keys.DocumentSpace(coll.Number)
	it, err := ts.store.DB.Scan(space, layout.End(space))
	if err != nil {
		return false, err
	}
	records, size := 0, 0
	for !tooMany(records, size) && it.Next() {
		records, size = records+1, size+len(it.Value())
	}
	return tooMany(records, size), it.Close()
}
