package fabric

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// olderForm serves a rolling upgrade, in which a location with an older release may ask for a snapshot (a full copy) of a fabric.
// It converts the snapshot's key-value pairs for a receiver whose feature level (cluster version) is below feature.Forms. Numbers
// in index entries become plain float64 keys, without the suffix that keeps large integers exact. Records of write conflicts
// are converted to their format version 1.
type olderForm struct {
	records map[string]bool          // keys of the metadata records of indexes whose entries change
	entries map[string]*schema.Index // those indexes, by the key prefix of their entries
}

// ForLevel sets the feature level of the location that installs the snapshot. Call it before the first Chunk.
func (s *Snapshot) ForLevel(level uint32) error {
	// The key-value state of stream processors (the cells of state tables) cannot be converted.
	if s.cells && level < feature.Cells {
		return failure(UpgradeNeeded, "the location that asks for a snapshot runs a version that cannot read state tables: upgrade it")
	}
	// JoinLevel does not cover this: the member that admitted the receiver may have finished earlier. The receiver asks again.
	if s.unfinished && level < feature.Layouts || s.fillsExpiry && level < feature.Repairs {
		return failure(UpgradeNeeded, "the location that asks for a snapshot runs a version that cannot complete a new reference, a ttl index or a truncation: "+
			"wait until this location has, or upgrade that one")
	}
	if level < feature.Search && s.hasSearchIndex {
		return failure(UpgradeNeeded, "the location that asks for a snapshot runs a version that cannot maintain search indexes: upgrade it")
	}
	if level >= feature.Forms {
		return nil
	}
	s.older = &olderForm{map[string]bool{}, map[string]*schema.Index{}}
	for _, coll := range s.core.state.Load().schema.All() {
		for i := range coll.Indexes {
			x := &coll.Indexes[i]
			if !index.HasValues(x.Type) { // only entries that hold field values change
				continue
			}
			key := append(s.core.keys.State(layout.StateIndex), indexID(coll.Identity(), x.Name)...)
			record, found, err := s.reader.Get(key)
			if err != nil {
				return err
			}
			// The last byte is the format version of the index's entries, or Filling while the index is being built.
			if found && record[len(record)-1] != index.Filling {
				s.older.records[string(key)] = true
				s.older.entries[string(s.core.keys.IndexSpace(nil, x.Number))] = x
			}
		}
	}
	return nil
}

// of returns a key-value pair of the store in the older format.
func (o *olderForm) of(key, data []byte) (olderKey, olderData []byte) {
	const space = layout.PrefixLen + 5 // the length of an index's key prefix
	switch key[layout.PrefixLen] {
	case layout.Conflicts:
		return key, olderConflict(data)
	case layout.State:
		if o.records[string(key)] {
			return key, withVersion(data, index.OlderVersion)
		}
	case layout.Indexes:
		if x := o.entries[string(key[:space])]; x != nil {
			return slices.Concat(key[:space], index.OlderEntry(x, key[space:])), data
		}
	}
	return key, data
}
