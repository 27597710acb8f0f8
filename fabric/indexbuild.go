package fabric

import (
	"bytes"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// The limits of one round of an index build, during which commits wait.
const (
	maxBuildRoundDocuments = 1024
	maxBuildRoundEntries   = 4096
	maxBuildRoundBytes     = 1 << 20
)

// indexBuild adds the index entries of existing documents to a commit.
type indexBuild struct {
	core  *Core
	index *schema.Index
	work  *sequencer.Prepared
}

// scan indexes one round of documents, starting at the progress in from, and returns the new progress. The result's next key is
// nil at the end of the collection.
func (b indexBuild) scan(from filling, end []byte) (filling, error) {
	it, err := b.core.db.Scan(from.next, end)
	if err != nil {
		return from, err
	}
	defer func() { _ = it.Close() }()
	// Rounds grow with the documents already indexed: only a long build gains enough to justify delaying commits longer.
	limit := from.documents + min(max(from.documents/16, upkeepChunk), maxBuildRoundDocuments)
	to := filling{documents: from.documents, rebuild: from.rebuild}
	for size := 0; to.next == nil && it.Next(); {
		record, changed := b.core.overlay[string(it.Key())] // the writes of the open group commit
		if !changed {
			record = it.Value()
		}
		if err := b.add(it.Key(), record); err != nil {
			return from, err
		}
		to.documents++
		if size += len(record); to.documents == limit || size >= maxBuildRoundBytes || len(b.work.Puts) >= maxBuildRoundEntries {
			to.next = append(bytes.Clone(it.Key()), 0)
		}
	}
	// The memtable inserts ascending keys faster.
	if !b.index.Unique { // of equal unique entries, the last one must stay the last
		slices.SortFunc(b.work.Puts, func(p, q sequencer.Put) int { return bytes.Compare(p.Key, q.Key) })
	}
	return to, it.Err()
}

// add adds the entries of one document. It keeps neither argument.
func (b indexBuild) add(dkey, record []byte) (err error) {
	if record == nil || codec.RecordHidden(record) {
		return nil
	}
	text := codec.RecordText(record)
	if len(text) == 0 { // a lazy value reports no errors
		return corrupt(dkey, errors.New("no document text"))
	}
	var doc value.Value
	if b.index.Type != schema.Geo {
		doc = value.Lazy(text)
	} else if doc, err = value.Parse(text, storedLimits); err != nil { // a lazy shape would be parsed at each access
		return corrupt(dkey, err)
	}
	const spaceLen = layout.PrefixLen + 5 // plus the byte of the key space and the number of the collection or index
	key := string(dkey[spaceLen:])
	for _, entry := range index.Entries(b.index, doc, key) {
		space := b.core.keys.IndexSpace(make([]byte, 0, spaceLen+len(entry)), b.index.Number)
		put := sequencer.Put{Key: append(space, entry...)}
		if b.index.Unique {
			put.Value, put.Guard = []byte(key), guard(put.Key)
		}
		b.work.Puts = append(b.work.Puts, put)
	}
	return nil
}

// addReferrer is add for the index of a reference, which also lists the orphans, in a key space of their own.
func (b indexBuild) addReferrer(dkey, record []byte) error {
	if !codec.RecordOrphaned(record) {
		return b.add(dkey, record)
	}
	for _, entry := range index.Entries(b.index, value.Lazy(codec.RecordText(record)), string(dkey[documentKeyOffset:])) {
		b.work.Puts = append(b.work.Puts, sequencer.Put{Key: append(b.core.keys.OrphanSpace(b.index.Number), entry...)})
	}
	return nil
}
