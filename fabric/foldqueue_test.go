package fabric_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// foldScans notes where the last scan of the fold queue began.
type foldScans struct {
	kv.DB
	start *[]byte
}

func (s foldScans) Scan(lower, upper []byte) (kv.Iterator, error) {
	if len(lower) > layout.PrefixLen && lower[layout.PrefixLen] == layout.Folding {
		*s.start = bytes.Clone(lower)
	}
	return s.DB.Scan(lower, upper)
}

func TestFoldPassSkipsDeletedEntries(t *testing.T) {
	t.Parallel()
	for _, busy := range []bool{false, true} {
		all, _ := newUnlinkedShop(t, 8)
		a, keys := all[0], layout.NewKeys(3)
		var start []byte
		a.wrap = func(db kv.DB) kv.DB { return foldScans{db, &start} }
		a.crash()
		for i := 1; i < 8; i++ {
			a.wall += 20_000
			a.must(write(t, fabric.Update, "orders", fmt.Sprint(i), `{"n":1}`))
			if exchange(all); busy { // its last write is never stable
				a.must(write(t, fabric.Update, "orders", "0", fmt.Sprintf(`{"n":%d}`, i)))
			}
			a.learn(all)
			if a.upkeep(); i > 1 && bytes.Compare(start, keys.Fold(clock.TimeOf(a.wall-20_000), 0, "")) < 0 {
				t.Errorf("busy %v: pass %d begins at %x", busy, i, start)
			}
		}
		a.wall = wallBase // this entry sorts before all that the passes have seen
		a.must(write(t, fabric.Update, "orders", "1", `{"n":2}`))
		if replicateAndMaintain(all); a.bytesInSpace(keys.Space(nil, layout.Folding)) > 0 {
			t.Errorf("busy %v: entries are left", busy)
		}
	}
}

// syncedStore waits for each batch, which a replica does not do.
type syncedStore struct{ kv.DB }

func (s syncedStore) Apply(b kv.Batch) (kv.Pending, error) {
	pending, err := s.DB.Apply(b)
	if err == nil {
		err = pending.Wait()
	}
	return pending, err
}

// moveToPebble gives the replica a store whose iterators can serve kv.AscendingReader. It cannot crash afterwards.
func (r *replica) moveToPebble() kv.DB {
	db := openPebble(r.t, "data", pebble.Options{FS: disk.Memory()})
	it, err := r.db.Scan([]byte{0}, []byte{0xff})
	noError(r.t, err)
	batch := db.NewBatch()
	for it.Next() {
		batch.Set(it.Key(), it.Value())
	}
	noError(r.t, it.Close())
	noError(r.t, errorOf(syncedStore{db}.Apply(batch)))
	r.wrap = func(kv.DB) kv.DB { return syncedStore{db} }
	r.open()
	r.renew()
	return db
}

func TestBulkUpdateIsMergedAndFoldedOnPebble(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 100)
	a, b := all[0], all[1]
	a.mustSchema(fabric.CreateIndex("orders", fabric.IndexSpec{Name: "by_n", Type: "persistent", Fields: []string{"n"}}, &fabric.Index{}))
	a.must(remove("orders", "50"))
	replicateAndMaintain(all)
	stores := []kv.DB{a.moveToPebble(), b.moveToPebble()}
	b.must(write(t, fabric.Update, "orders", "30", `{"z":1}`))
	f := openRunning(t, stores[0], configOf(3))
	orders, _ := f.Collection("orders")
	for _, field := range []string{"m", "n"} {
		tx, err := f.Begin(fabric.TxOptions{})
		noError(t, err)
		tx.AsBulk()
		for i := 10; i < 100; i++ {
			noError(t, errorOf(tx.Write(write(t, fabric.UpsertPatch, "orders", fmt.Sprint(i), fmt.Sprintf(`{%q:%d}`, field, i)))))
		}
		noError(t, errorOf(tx.Commit(t.Context(), fabric.TxCommit{})))
	}
	noError(t, f.Close())
	a.open()
	a.renew()
	if replicateAndMaintain(all); a.digest(a.wall).Hash != b.digest(a.wall).Hash {
		t.Error(differences(t, a, b, a.wall))
	}
	for i := 10; i < 100; i++ {
		want, special := map[int]string{30: `{"customer":"30","m":30,"n":30,"z":1}`, 50: `{"m":50,"n":50}`}[i]
		if !special {
			want = fmt.Sprintf(`{"customer":"%d","m":%d,"n":%d}`, i, i, i)
		}
		for n, db := range stores {
			record, _, err := db.Get(layout.NewKeys(3).Document(nil, orders.Number, fmt.Sprint(i)))
			if err != nil || !codec.RecordUniform(record) || string(codec.RecordText(record)) != want {
				t.Fatalf("%s stores %q, %v; want %s at rest", all[n].name, record, err, want)
			}
		}
	}
}
