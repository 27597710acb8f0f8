package pebble

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
)

func openInMemory(t *testing.T) *DB {
	db, err := Open("store", Options{FS: disk.Memory()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return db
}

func applyBatch(t *testing.T, db *DB, fill func(kv.Batch)) {
	b := db.NewBatch()
	fill(b)
	if err := db.ApplyUnsynced(b); err != nil {
		t.Fatal(err)
	}
}

func wantValue(t *testing.T, r kv.Reader, key []byte, want string) {
	t.Helper()
	if got, found, err := r.Get(key); err != nil || string(got) != want || found != (want != "") {
		t.Fatalf("%q is %q, %v, %v; want %q", key, got, found, err, want)
	}
}

// awaitFilter looks up an absent key until the store has built a key filter for its space (key prefix).
func awaitFilter(t *testing.T, db *DB, absent []byte) {
	for !db.filters.Absent(absent) {
		wantValue(t, db, absent, "")
		runtime.Gosched()
	}
}

func TestSortedBatchesAndFilteredReadsMatchAModel(t *testing.T) {
	t.Parallel()
	db, rng := openInMemory(t), rand.New(rand.NewPCG(1, 2))
	keyOf := func(i byte) []byte { return append([]byte("one space:"), i) }
	awaitFilter(t, db, keyOf(0))
	var want [20]string
	for range 100 {
		applyBatch(t, db, func(b kv.Batch) {
			for i := range 50 {
				switch key, kind := byte(rng.IntN(len(want))), rng.IntN(100); {
				case kind == 0:
					b.DeleteRange(keyOf(0), keyOf(key))
					clear(want[:key])
				case kind < 30:
					b.Delete(keyOf(key))
					want[key] = ""
				default:
					want[key] = fmt.Sprint(i)
					b.Set(keyOf(key), []byte(want[key]))
				}
			}
		})
		for key, value := range want {
			wantValue(t, db, keyOf(byte(key)), value)
		}
	}
}

func TestKeyFilterHasNoFalseNegatives(t *testing.T) {
	t.Parallel()
	db := openInMemory(t)
	old, deleted, later := []byte("one space:old"), []byte("one space:deleted"), []byte("one space:later")
	applyBatch(t, db, func(b kv.Batch) { b.Set(old, []byte("1")); b.Set(deleted, []byte("2")) })
	snapshot := db.Snapshot()
	defer snapshot.Close()
	applyBatch(t, db, func(b kv.Batch) { b.Delete(deleted) })
	awaitFilter(t, db, later)
	applyBatch(t, db, func(b kv.Batch) { b.Set(later, []byte("3")) })
	wantValue(t, db, old, "1")
	wantValue(t, snapshot, deleted, "2")
	wantValue(t, db, later, "3")
}

// Sstables are split at the boundaries of heavily written key prefixes (busy spaces), and of key ranges that have their own encryption key (groups).
func TestTablesEndAtBusySpacesAndGroups(t *testing.T) {
	t.Parallel()
	db := openInMemory(t)
	for i := range minBusyBytes/sampleBytes + 1 {
		applyBatch(t, db, func(b kv.Batch) {
			b.Set(fmt.Append(nil, "busy space", i), make([]byte, sampleBytes))
			b.Set(fmt.Append(nil, "idle space", i), nil)
		})
	}
	if err := db.db.Flush(); err != nil {
		t.Fatal(err)
	}
	if size, err := db.Size([]byte("a"), []byte("z")); err != nil || size > minBusyBytes/4 {
		t.Errorf("the tables are not compressed: %d bytes, %v", size, err)
	}
	grouped := func([]byte) (string, []byte) { return "a", []byte("b") }
	for _, c := range []struct {
		groups     Groups
		start, end string
	}{{nil, "a", "busy space"}, {nil, "busy space", "busy spacf"}, {nil, "busy spacf", ""}, {grouped, "a", "b"}} {
		if _, end, _ := db.spaces.spans(c.groups)([]byte(c.start)); string(end) != c.end {
			t.Errorf("a table from %q ends at %q, want %q", c.start, end, c.end)
		}
	}
}
