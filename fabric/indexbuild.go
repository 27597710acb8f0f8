package fabric

import (
	"bytes"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// The limits of one round of an index build, during which commits wait.
const (
	maxBuildRoundEntries = 4096
	maxBuildRoundBytes   = 1 << 20
)

// indexBuild adds the index entries of existing documents to a commit.
type indexBuild struct {
	core         *Core
	collection   *schema.Collection
	index        *schema.Index // nil to add only expiry entries
	work         *sequencer.Prepared
	encoder      *index.Encoder
	space        []byte // the prefix of the index's store keys
	listsOrphans bool
}

func newIndexBuild(c *Core, coll *schema.Collection, x *schema.Index, work *sequencer.Prepared) indexBuild {
	return indexBuild{core: c, collection: coll, index: x, work: work, encoder: index.NewEncoder(x), space: c.keys.IndexSpace(nil, x.Number),
		listsOrphans: servesReference(coll, x)}
}

// scan indexes one round of documents, starting at the progress in from, and returns the new progress. The result's next key is
// nil at the end of the collection.
func (b indexBuild) scan(from filling, end []byte) (filling, error) {
	it, err := b.core.db.Scan(from.next, end)
	if err != nil {
		return from, err
	}
	defer func() { _ = it.Close() }()
	limit := from.documents + int64(b.core.buildRound)
	to := filling{documents: from.documents, rebuild: from.rebuild}
	for size := 0; to.next == nil && it.Next(); {
		record, changed := b.core.overlay[string(it.Key())] // the writes of the open group commit
		if !changed {
			if record, err = b.core.truncations.unfinished.Apply(it.Key(), it.Value()); err != nil { // the store masks only for sealed groups
				return from, err
			}
		}
		if err := b.add(it.Key(), record); err != nil {
			return from, err
		}
		to.documents++
		if size += len(record); to.documents == limit || size >= maxBuildRoundBytes || len(b.work.Puts) >= maxBuildRoundEntries {
			to.next = append(bytes.Clone(it.Key()), 0)
		}
	}
	return to, it.Err()
}

// add adds the entries of one document. It keeps neither argument.
func (b indexBuild) add(dkey, record []byte) error {
	if b.index == nil {
		return b.addExpiry(dkey, record)
	}
	space, entries, err := b.entries(dkey, record)
	for _, entry := range entries {
		put := sequencer.Put{Key: slices.Concat(space, entry)}
		if b.index.Unique {
			put.Value, put.Guard = bytes.Clone(dkey[documentKeyOffset:]), guard(put.Key)
		}
		b.work.Puts = append(b.work.Puts, put)
	}
	if err == nil && b.index.Type == schema.TTL {
		return b.addExpiry(dkey, record)
	}
	return err
}

// entries returns the entries of one document, which are valid until the next call, and the prefix of their store keys. The index of a
// reference also lists the orphans, in a key space of their own.
func (b indexBuild) entries(dkey, record []byte) (space []byte, entries [][]byte, err error) {
	if space = b.space; b.listsOrphans && codec.RecordOrphaned(record) {
		space = b.core.keys.OrphanSpace(b.index.Number)
	} else if record == nil || codec.RecordHidden(record) {
		return nil, nil, nil
	}
	text := codec.RecordText(record)
	if len(text) == 0 { // a lazy value reports no errors
		return nil, nil, corrupt(dkey, errors.New("no document text"))
	}
	if b.index.Type != schema.Geo {
		return space, b.encoder.EntriesOfText(text, dkey[documentKeyOffset:]), nil
	}
	doc, err := value.Parse(text, storedLimits) // a lazy shape would be parsed at each access
	if err != nil {
		return nil, nil, corrupt(dkey, err)
	}
	return space, b.encoder.Entries(doc, dkey[documentKeyOffset:]), nil
}

// servesReference reports whether x is the index of a reference whose parents this scope stores.
func servesReference(coll *schema.Collection, x *schema.Index) bool {
	return slices.ContainsFunc(coll.References, func(fk *schema.ForeignKey) bool { return fk.Index.Number == x.Number })
}
