package index

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric/schema"
)

// TestCurrent checks which format versions of stored index entries count as up to date. Filling is the version of an index that
// is still being built. All index types shared one version number up to lastSharedVersion. ToSnapshot marks later versions, so
// that an index is rebuilt if an older program has installed the snapshot and kept the mark.
func TestCurrent(t *testing.T) {
	t.Parallel()
	for _, typ := range []string{schema.Persistent, schema.Hash, schema.SkipList, schema.TTL, schema.Edge, schema.Geo, schema.Fulltext} {
		if !Current(typ, Version(typ)) || Current(typ, Filling) || Current(typ, Version(typ)-1) {
			t.Errorf("%s: version %d, current: itself %v, filling %v, the one before %v", typ, Version(typ), Current(typ, Version(typ)), Current(typ, Filling), Current(typ, Version(typ)-1))
		}
		if Current(typ, max(Version(typ), lastSharedVersion)+1) {
			t.Errorf("%s: entries of a newer build count as current", typ)
		}
		if FromSnapshot(ToSnapshot(Version(typ))) != Version(typ) || Version(typ) > lastSharedVersion && (Current(typ, ToSnapshot(Version(typ))) || Convertible(typ, ToSnapshot(Version(typ)))) {
			t.Errorf("%s: version %d is sent as %d", typ, Version(typ), ToSnapshot(Version(typ)))
		}
		if Version(typ) <= lastSharedVersion && !Current(typ, lastSharedVersion) {
			t.Errorf("%s: version %d is what all stores of that time hold", typ, lastSharedVersion)
		}
	}
}

// Release 08d337b9 removes snapshotMark from a version that it installs. It keeps the rest in its store until it has rebuilt the
// index, and may be upgraded or send a snapshot during the build.
func TestIndexThatAnOlderReleaseRebuildsIsNotCurrent(t *testing.T) {
	t.Parallel()
	stored := ToSnapshot(Version(schema.Geo)) &^ snapshotMark
	if stored == Filling || stored == 4 {
		t.Errorf("with version %d the release keeps the entries", stored)
	}
	if Current(schema.Geo, stored) {
		t.Error("the index is current after an upgrade")
	}
	if Current(schema.Geo, FromSnapshot(stored|snapshotMark)) || Current(schema.Geo, FromSnapshot(ToSnapshot(stored))) {
		t.Error("the index is current after another snapshot")
	}
}
