package fabric_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// lowDisk is at its reserve, of which work may use a chosen number of bytes.
type lowDisk struct{ room atomic.Int64 }

func (*lowDisk) IsLowOnSpace() bool         { return true }
func (d *lowDisk) HasRoom(bytes int64) bool { return bytes <= d.room.Load() }

const paddedBytes = 64 << 10

func paddedWrites(t testing.TB, n int) []fabric.Write {
	return numberedWrites(t, n, `{"n":%d,"pad":"`+strings.Repeat("x", paddedBytes)+`"}`)
}

func TestTruncationWritesOnlyWhatTheDiskHasRoomFor(t *testing.T) {
	t.Parallel()
	const documents = 40
	for _, needsTombstones := range []bool{false, true} {
		all, _ := newUnlinkedShop(t, 1)
		a, disk := all[0], new(lowDisk)
		a.mustSchema(collectionOf("c"))
		if needsTombstones {
			a.mustSchema(setReferences("item->c"))
		}
		a.must(paddedWrites(t, documents)...)
		healAndActivate(all)
		for _, r := range all {
			r.disk = disk
			r.crash()
		}
		sweep := func(when string, wantLeft int, work func()) {
			t.Helper()
			before := []int64{a.db.Metrics().WrittenBytes, all[1].db.Metrics().WrittenBytes}
			work()
			for i, r := range all {
				for range documents {
					r.upkeep()
				}
				written, left := r.db.Metrics().WrittenBytes-before[i], r.storedRecords("c")
				if left != wantLeft || r.count("c") != 0 || written > paddedBytes && !(needsTombstones && wantLeft == 0) {
					t.Errorf("tombstones %t, %s: %s has written %d bytes, and stores %d records", needsTombstones, when, r.name, written, left)
				}
			}
		}
		disk.room.Store(2 << 20)
		sweep("before the truncation is stable", documents, func() { a.truncateNow("c"); exchange(all) })
		disk.room.Store(0)
		if needsTombstones {
			sweep("without room", documents, func() { healAndActivate(all) })
			disk.room.Store(2 << 20)
		}
		sweep("at last", 0, func() { healAndActivate(all) })
	}
}

func TestSweepOnALowDiskKeepsLaterDocuments(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 1)
	a := all[0]
	a.mustSchema(collectionOf("c"))
	a.must(paddedWrites(t, 70)...)
	a.disk = new(lowDisk)
	a.crash()
	a.truncateNow("c")
	a.must(put(t, "c", "116", `{}`), put(t, "c", "150a", `{}`)) // the first key after a round, and a new one
	for range 3 {
		healAndActivate(all)
	}
	if a.storedRecords("c") != 2 || a.text("c", "116") == "" || a.text("c", "150a") == "" {
		t.Errorf("%d records are left: %s", a.storedRecords("c"), differences(t, a, all[1], a.wall))
	}
}

func TestLargeRemovalsWaitForRoom(t *testing.T) {
	t.Parallel()
	const documents = 10
	synctest.Test(t, func(t *testing.T) {
		cfg, disk := configOf(1), new(lowDisk)
		cfg.Options.Disk = disk
		f := openRunning(t, autoSyncDB{memory.New(memory.Options{})}, cfg)
		writes, removals := paddedWrites(t, documents), []fabric.Write(nil)
		commit(t, f, writes...)
		for i := range writes {
			removals = append(removals, fabric.NewWrite(fabric.Remove, "c", fmt.Sprint(100+i), value.Value{}))
		}
		f.RefuseWrites(fabric.DiskGate, "at the reserve")
		if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: removals}); fabric.CodeOf(err) != fabric.ReadOnly {
			t.Errorf("a large removal: %v", err)
		}
		commit(t, f, removals[0])

		f.AllowWrites(fabric.DiskGate)
		events := true // they rule out a deferred truncation
		noError(t, f.SchemaUpdate(t.Context(), fabric.SetProperties("c", fabric.Properties{Events: &events, WallMs: time.Now().UnixMilli()})))
		if err := f.Truncate(t.Context(), "c"); fabric.CodeOf(err) != fabric.ReadOnly || text(t, f, "c", "101") == "" {
			t.Errorf("a truncation without room: %v", err)
		}
		time.AfterFunc(time.Second, func() { disk.room.Store(1 << 30) })
		if err := f.Truncate(t.Context(), "c"); err != nil || text(t, f, "c", "101") != "" {
			t.Errorf("a truncation while room is freed: %v", err)
		}
	})
}

// Only a truncation in one entry removes the earlier document of another location that has not arrived yet.
func TestTruncationNeedsRoomOnlyForItsCollection(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 1)
	a, b, disk := all[0], all[1], new(lowDisk)
	a.mustSchema(collectionOf("c"))
	a.must(paddedWrites(t, 10)...)
	exchange(all)
	b.must(put(t, "c", "earlier", `{}`))
	disk.room.Store(16 << 20)
	a.disk = disk
	a.crash()
	a.advance(1000)
	a.truncateNow("c")
	if exchange(all); a.count("c")+b.count("c") != 0 {
		t.Errorf("%d and %d documents are left", a.count("c"), b.count("c"))
	}
}

func TestRemovalsOfTheDatabaseNeedNoRoom(t *testing.T) {
	t.Parallel()
	const documents = 20
	synctest.Test(t, func(t *testing.T) {
		cfg := configOf(1)
		cfg.Options.Disk = new(lowDisk)
		f := openRunning(t, autoSyncDB{memory.New(memory.Options{})}, cfg)
		noError(t, f.AppendMember(t.Context(), secondMember)) // its silence keeps expired documents from being purged
		commit(t, f, paddedWrites(t, documents)...)
		_, _, err := f.CreateIndex(t.Context(), "c", fabric.IndexSpec{Name: "t", Type: "ttl", Fields: []string{"n"}})
		noError(t, err)
		f.RefuseWrites(fabric.DiskGate, "at the reserve")

		erasure := fabric.Transaction{IgnoreSubjects: true}
		for i := range documents / 2 {
			erasure.Writes = append(erasure.Writes, fabric.Write{Op: fabric.Expel, Collection: "c", Key: fmt.Sprint(100 + i)})
		}
		if _, err := f.Commit(t.Context(), erasure); err != nil {
			t.Errorf("an erasure: %v", err)
		}
		if _, err := f.DropIndex(t.Context(), "c", "t"); err != nil || text(t, f, "c", "119") != "" {
			t.Errorf("the drop of the ttl index: %v", err)
		}
	})
}
