package fabric

import (
	"maps"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

// minBulkChanges is the size from which a log entry is likely to come from a scan, in the order of its keys.
const minBulkChanges = 16

// current is the stored record of a document, the open group included.
func (c *Core) current(dkey []byte) ([]byte, error) {
	if record, ok := c.overlay[string(dkey)]; ok {
		return record, nil
	}
	var stored kv.Reader = c.db
	if c.lookups != nil {
		stored = c.lookups
	}
	record, _, err := stored.Get(dkey)
	if err != nil {
		return nil, err
	}
	return c.truncations.unfinished.Apply(dkey, record) // the store masks only for sealed groups
}

// largeOverlay is the number of records above which an overlay is made for one group.
const largeOverlay = 8192

// growOverlay makes room for many records at once, which saves hashing each key again and again.
func growOverlay(overlay map[string][]byte, records int) map[string][]byte {
	if records <= max(largeOverlay, len(overlay)) {
		return overlay
	}
	grown := make(map[string][]byte, len(overlay)+records)
	maps.Copy(grown, overlay)
	return grown
}

// emptyOverlay returns the overlay of the next group. A map keeps its size, so clearing a large one would slow every later group.
func emptyOverlay(overlay map[string][]byte) map[string][]byte {
	if len(overlay) > largeOverlay {
		return map[string][]byte{}
	}
	clear(overlay)
	return overlay
}

// readAscending makes Core.current faster for ascending keys. The caller ends it before the open group is sealed.
func readAscending(c *Core) (end func()) {
	lookups := &kv.AscendingReader{Reader: c.db, PrefixBytes: documentKeyOffset}
	c.lookups = lookups
	return func() {
		lookups.Close()
		c.lookups = nil
	}
}

// eachRecord visits the records of a collection, the open group included. The slices may be kept.
func (c *Core) eachRecord(collection uint32, visit func(dkey, record []byte) error) error {
	space := c.keys.DocumentSpace(collection)
	return c.eachRecordFrom(space, c.inOpenGroup(space), visit)
}

// inOpenGroup copies the records with a prefix that the open group has written, since a visit may add to them.
func (c *Core) inOpenGroup(space []byte) map[string][]byte {
	ahead := map[string][]byte{}
	for key, record := range c.overlay {
		if strings.HasPrefix(key, string(space)) {
			ahead[key] = record
		}
	}
	return ahead
}

// eachRecordFrom is eachRecord for the store keys with a prefix, of which ahead has those of the open group.
func (c *Core) eachRecordFrom(space []byte, ahead map[string][]byte, visit func(dkey, record []byte) error) error {
	err := each(c.db, space, layout.End(space), func(key, data []byte) error {
		if _, ok := ahead[string(key)]; ok {
			return nil
		}
		data, err := c.truncations.unfinished.Apply(key, data)
		if err != nil {
			return err
		}
		return visit(append([]byte(nil), key...), append([]byte(nil), data...))
	})
	if err != nil {
		return err
	}
	for _, key := range sortedKeys(ahead) {
		if ahead[key] != nil {
			if err := visit([]byte(key), ahead[key]); err != nil {
				return err
			}
		}
	}
	return nil
}
