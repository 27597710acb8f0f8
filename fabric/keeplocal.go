package fabric

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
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
	s, err := t.begin(db, number, 0, interrupted)
	if err != nil {
		return nil, err
	}
	t.mark = SnapshotMark{} // the location joins again as a new member, and needs none of its old log entries
	derived, err := findDerived(db, keys, s)
	if err != nil {
		return nil, err
	}
	batch := db.NewBatch()
	t.clear(batch, layout.Prefix(number))
	derived.delete(batch, keys)
	batch.Set(keys.State(layout.StatePartial), t.append(nil))
	return db.Apply(batch)
}

// derivedData is the local data that a location computes again when it has rejoined: materialized queries, the state of live queries, and
// the unreplicated state of partitions. It can hold data subjects whose erasure has not waited for the location, and no purge can search it.
type derivedData struct {
	catalog *schema.Collection // has the definitions of local collections
	defined int64              // its number of documents
	views   []*schema.Collection
	tables  []TableID
}

func findDerived(r kv.Reader, keys layout.Keys, s *schema.Schema) (d derivedData, err error) {
	d.catalog, _ = s.Collection(schema.Private)
	if count, found, err := r.Get(keys.Count(d.catalog.Number)); err != nil {
		return d, err
	} else if found {
		d.defined = int64(binary.BigEndian.Uint64(count))
	}
	isView := map[string]bool{}
	for _, coll := range s.All() {
		if coll.Local && coll.Derived {
			d.views, isView[coll.Identity().Text()] = append(d.views, coll), true
		}
	}
	space := keys.Scope(layout.Tables, layout.LocalScope)
	err = eachTable(r, space, layout.End(space), func(id TableID, _ int64) (bool, error) {
		if kind := id.owner.kind; kind == ownedByCore || kind == ownedBySubscription || isView[id.owner.key] {
			d.tables = append(d.tables, id)
		}
		return true, nil
	})
	return d, err
}

func (d derivedData) delete(batch kv.Batch, keys layout.Keys) {
	for _, coll := range d.views {
		batch.Delete(keys.Document(nil, d.catalog.Number, schema.Key(coll.StoredName(), coll.Generation)))
		for _, prefix := range collectionSpaces(keys, coll) {
			batch.DeleteRange(prefix, layout.End(prefix))
		}
	}
	if len(d.views) > 0 && d.defined > 0 {
		batch.Set(keys.Count(d.catalog.Number), layout.Long(nil, uint64(d.defined-int64(len(d.views)))))
	}
	for _, id := range d.tables {
		cells := id.cellSpace(keys)
		batch.Delete(id.recordKey(keys))
		batch.DeleteRange(cells, layout.End(cells))
	}
}
