package fabric

import "github.com/selvedge-db/selvedge/store/kv"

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

// readAscending makes Core.current faster for ascending keys. The caller ends it before the open group is sealed.
func readAscending(c *Core) (end func()) {
	lookups := &kv.AscendingReader{Reader: c.db, PrefixBytes: documentKeyOffset}
	c.lookups = lookups
	return func() {
		lookups.Close()
		c.lookups = nil
	}
}
