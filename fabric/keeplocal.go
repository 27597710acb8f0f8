package fabric

import (
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

// DestroyReplicated deletes what a fabric holds in a store, except for its local collections and the positions of its readers.
// The fabric then opens empty and waits for a snapshot (a full copy from another location), as it does after an interrupted
// transfer. Installing that snapshot preserves what was kept. The call can be repeated after a crash.
func DestroyReplicated(db kv.DB, number uint32) (kv.Pending, error) {
	keys := layout.NewKeys(number)
	// Run the first steps of installing a snapshot, or resume those of an interrupted installation: record what must be kept,
	// delete everything else, and mark the fabric as awaiting the snapshot's data.
	t, interrupted, err := loadTaking(db, keys)
	if err != nil {
		return nil, err
	}
	if err := t.begin(db, number, 0, interrupted); err != nil {
		return nil, err
	}
	t.mark = SnapshotMark{} // the location joins again as a new member, and needs none of its old log entries
	batch := db.NewBatch()
	t.clear(batch, layout.Prefix(number))
	batch.Set(keys.State(layout.StatePartial), t.append(nil))
	return db.Apply(batch)
}
