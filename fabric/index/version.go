package index

import (
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Filling is the version of an index that is still being built. Any other version identifies the format of the index's entries.
const Filling = 0

// lastSharedVersion is the last version that all types of index shared. Stores hold it for every index that was filled at
// that time.
const lastSharedVersion = 3

// Version is the version of the entries that Entries makes for a type of index. The package comment says how to raise it.
func Version(typ string) byte {
	switch typ {
	case schema.Fulltext:
		return 4 // version 4 normalizes words, and indexes fragments of texts without spaces
	case schema.Geo:
		return 5 // version 3 adds entries for documents without a position, 4 for polygons around the globe, and 5 corrects those with a large hole
	}
	if HasValues(typ) {
		return exactIntegersVersion
	}
	return 1
}

// HasValues reports whether the entries of a type of index are the values of its fields.
func HasValues(typ string) bool {
	return typ == schema.Persistent || typ == schema.Hash || typ == schema.SkipList || typ == schema.TTL
}

const (
	// ttlEntriesVersion is the first version in which ttl indexes have entries.
	ttlEntriesVersion = 2
	// exactIntegersVersion is the first version whose entries distinguish all 64-bit integers. Older entries differ only
	// for numbers that a float64 may round, which lack their offset: the difference to the nearest float64 (see package value).
	exactIntegersVersion = 4
)

// snapshotMark makes an old release that receives an index in a snapshot (another location's copy of the fabric) rebuild that
// index after its upgrade.
//
// The sender sets this bit in the index's version, and a current receiver clears it. A release that knows no version above
// lastSharedVersion stores the version with the bit, and then adds entries in its old format. After the upgrade, the bit makes
// the version unknown, so the index with its mixed entries is rebuilt.
const snapshotMark = 0x80

// newerMark replaces snapshotMark for versions above exactIntegersVersion. Release 08d337b9 would clear snapshotMark from those
// too, and keep the version in its store while it rebuilds the index, so a partly built index could look current after an
// upgrade. That release does not clear newerMark. If it sends such an index on in a snapshot, the version has both flags.
const newerMark = 0x40

// ToSnapshot encodes a version for a snapshot.
func ToSnapshot(version byte) byte {
	switch {
	case version <= lastSharedVersion:
		return version
	case version > exactIntegersVersion && version < newerMark:
		return version | newerMark
	}
	return version | snapshotMark
}

// FromSnapshot is the inverse of ToSnapshot.
func FromSnapshot(version byte) byte {
	if version&snapshotMark != 0 {
		return version &^ snapshotMark
	}
	return version &^ newerMark
}

// Convertible reports whether an index written in an older version is complete, and can be upgraded by replacing only
// its Outdated entries.
func Convertible(typ string, writtenVersion byte) bool {
	switch typ {
	case schema.Persistent, schema.Hash, schema.SkipList:
		return writtenVersion != Filling && writtenVersion < exactIntegersVersion
	case schema.TTL:
		return writtenVersion >= ttlEntriesVersion && writtenVersion < exactIntegersVersion
	}
	return false
}

// Outdated reports whether an entry of a Convertible index is of the older form. rest is what follows its values: the key of
// the document, unless the index is unique.
func Outdated(x *schema.Index, entry []byte) (rest []byte, outdated bool, err error) {
	for range x.Fields {
		var lacksOffset bool
		if entry, lacksOffset, err = value.SkipAnyKey(entry); err != nil {
			return nil, false, err
		}
		outdated = outdated || lacksOffset
	}
	return entry, outdated, nil
}

// OlderEntries lists the entries that the older version made for a document in a Convertible index.
func OlderEntries(x *schema.Index, doc value.Value, key string) [][]byte {
	return valuesOf(x, doc, key, value.AppendDoubleKey)
}

// Current reports whether an index written in a version is complete and matches the output of Entries. An index of a newer
// build is not current.
func Current(typ string, writtenVersion byte) bool {
	version := Version(typ)
	return writtenVersion != Filling && writtenVersion >= version && writtenVersion <= max(version, lastSharedVersion)
}
