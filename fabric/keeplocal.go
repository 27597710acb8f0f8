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
	t, interrupted, err := loadTaking(db, keys) // the progress of a snapshot that was being installed
	if err != nil {
		return nil, err
	}
	if err := t.begin(db, number, 0, interrupted); err != nil { // records what must be kept
		return nil, err
	}
	t.mark = SnapshotMark{} // the location joins again as a new member, and needs none of its old log entries
	batch := db.NewBatch()
	t.clear(batch, layout.Prefix(number))                     // deletes everything that a snapshot replaces
	batch.Set(keys.State(layout.StatePartial), t.append(nil)) // marks the fabric as awaiting a snapshot
	return db.Apply(batch)
}
