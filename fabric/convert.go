package fabric

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// This file upgrades secondary indexes that an older release wrote. Their format rounded integers to float64, so 2^53 and 2^53+1
// shared a key. If package index can recognize the outdated entries, a background scan converts them in place instead of rebuilding
// the index: few entries differ, and a unique index stays enforced meanwhile. Concurrent writes use the new format, so a scanned range
// stays converted and an interrupted scan can start again.

const (
	// maxConvertScan is how many entries one call of convertSome examines. It replaces at most upkeepChunk of them.
	maxConvertScan = 32 * upkeepChunk
	// maxSeeksAtOpen limits the seeks in indexes while a fabric opens.
	maxSeeksAtOpen = 10_000
)

// convertible reports whether the entries of an index can be converted in place.
func (c *Core) convertible(coll *schema.Collection, x *schema.Index) bool {
	return index.Convertible(x.Type, c.numbers.indexes[indexID(coll.Identity(), x.Name)].version)
}

// convertSome converts a bounded range of an index.
func (c *Core) convertSome(coll *schema.Collection, x *schema.Index) error {
	indexPrefix := c.keys.IndexSpace(nil, x.Number)
	progress, begun := c.filling[x.Number] // the progress of the index build
	if !begun {
		progress.next = indexPrefix
	}
	it, err := c.db.Scan(progress.next, layout.End(indexPrefix))
	if err != nil {
		return err
	}
	// Each location converts its own indexes, so the commit is Quiet: it stays out of the replication log.
	work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	var last []byte
	more := it.Next()
	scanned := 0
	for ; more && err == nil && scanned < maxConvertScan && len(work.Deletes) < upkeepChunk; scanned++ {
		last = bytes.Clone(it.Key())
		err = c.convertEntry(coll, x, last, it.Value(), &work)
		more = it.Next()
	}
	if closeErr := it.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return err
	}
	if more {
		// The count of documents is an estimate: a document may have several entries.
		c.filling[x.Number] = filling{next: append(last, 0), documents: progress.documents + int64(scanned)}
		return c.quietly(&work)
	}
	return c.filled(coll, x, &work) // commits the last entries and completes the index
}

// convertEntry replaces an outdated entry with the document's current ones: several if integers collided in it, none if the
// document has changed. holder is the entry's value, which in a unique index is the document's key.
func (c *Core) convertEntry(coll *schema.Collection, x *schema.Index, ikey, holder []byte, work *sequencer.Prepared) error {
	entry := ikey[len(c.keys.IndexSpace(nil, x.Number)):]
	rest, outdated, err := index.Outdated(x, entry)
	if err != nil {
		return corrupt(ikey, err)
	}
	if !outdated {
		return nil
	}
	if x.Unique {
		rest = holder
	}
	key := string(rest)
	work.Deletes = append(work.Deletes, sequencer.Put{Key: ikey, Guard: entryGuard(x, ikey)})
	doc, found, err := c.readStored(coll, key, c.current)
	if err != nil || !found {
		return err
	}
	currentEntries := index.Entries(x, doc, key)
	for i, older := range index.OlderEntries(x, doc, key) {
		if !bytes.Equal(older, entry) {
			continue
		}
		put := sequencer.Put{Key: append(c.keys.IndexSpace(nil, x.Number), currentEntries[i]...)}
		if x.Unique {
			put.Value, put.Guard = []byte(key), guard(put.Key) // the guard makes concurrent readers of the key conflict
		}
		work.Puts = append(work.Puts, put)
	}
	return nil
}

// readStored reads the content of a document, expired or not.
func (c *Core) readStored(coll *schema.Collection, key string, get func(key []byte) ([]byte, error)) (doc value.Value, found bool, err error) {
	dkey := c.keys.Document(nil, coll.Number, key)
	record, err := get(dkey)
	if err != nil || record == nil || codec.RecordHidden(record) {
		return doc, false, err
	}
	if doc, err = value.Parse(codec.RecordText(record), storedLimits); err != nil {
		return doc, false, corrupt(dkey, err)
	}
	return doc, true, nil
}

// holder returns the key of the document that holds the unique index entry r.key, or nil. r.older is the same entry in the older
// format, if that differs. Large neighbouring integers collide in the older format, so an entry in that format is checked against
// its document.
func (c *Core) holder(coll *schema.Collection, r reservation, get func(key []byte) ([]byte, error)) ([]byte, error) {
	holder, err := get(r.key)
	if err != nil || holder != nil || r.older == nil {
		return holder, err
	}
	if holder, err = get(r.older); err != nil || holder == nil {
		return nil, err
	}
	doc, found, err := c.readStored(coll, string(holder), get)
	if err != nil || !found {
		return nil, err
	}
	entry := r.key[len(c.keys.IndexSpace(nil, r.index.Number)):]
	if slices.ContainsFunc(index.Entries(r.index, doc, string(holder)), func(e []byte) bool { return bytes.Equal(e, entry) }) {
		return holder, nil
	}
	return nil, nil
}

// skipConversions marks as converted the indexes in which a bounded probe proves that no entry is outdated.
func (c *Core) skipConversions() error {
	probe := indexProbe{seeksLeft: maxSeeksAtOpen}
	skipped := false
	for _, coll := range c.schema.All() {
		for i := range coll.Indexes {
			x := &coll.Indexes[i]
			if x.Ready || !c.convertible(coll, x) {
				continue
			}
			clean, err := probe.isCurrent(c.db, c.keys.IndexSpace(nil, x.Number), len(x.Fields))
			if err != nil {
				return err
			}
			if clean {
				c.numbers.setIndex(indexID(coll.Identity(), x.Name), indexNumber{x.Number, index.Version(x.Type)})
				skipped = true
			}
		}
	}
	if !skipped {
		return nil
	}
	reloaded, err := c.readSchema(c.db)
	c.schema = reloaded
	return err
}

// indexProbe searches indexes for outdated entries with a limited number of seeks.
type indexProbe struct {
	it        kv.Iterator
	seeksLeft int
}

// isCurrent reports whether an index certainly has no outdated entry.
func (p *indexProbe) isCurrent(db kv.Reader, indexPrefix []byte, fields int) (bool, error) {
	it, err := db.Scan(indexPrefix, layout.End(indexPrefix))
	if err != nil {
		return false, err
	}
	p.it = it
	clean := p.isPrefixCurrent(indexPrefix, fields)
	return clean, it.Close()
}

// isPrefixCurrent reports whether the entries under a prefix are all current. It seeks to where outdated values of the next field would be,
// then recurses into each value that is present. It returns false when the seeks run out.
func (p *indexProbe) isPrefixCurrent(prefix []byte, fields int) bool {
	for _, r := range value.OffsetRanges() { // the key ranges of numbers too large for an exact float64
		if p.seeksLeft--; p.seeksLeft < 0 || p.it.SeekGE(slices.Concat(prefix, r.Lower)) && bytes.Compare(p.it.Key(), slices.Concat(prefix, r.Upper)) < 0 {
			return false
		}
	}
	if fields == 1 {
		return true
	}
	for at := prefix; ; {
		if p.seeksLeft--; p.seeksLeft < 0 {
			return false
		}
		if !p.it.SeekGE(at) || !bytes.HasPrefix(p.it.Key(), prefix) {
			return true
		}
		rest, err := value.SkipKey(p.it.Key()[len(prefix):])
		if err != nil {
			return false
		}
		valuePrefix := bytes.Clone(p.it.Key()[:len(p.it.Key())-len(rest)])
		if !p.isPrefixCurrent(valuePrefix, fields-1) {
			return false
		}
		at = layout.End(valuePrefix)
	}
}
