package pebble_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/canary"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// purgeFixture tests Purge, which removes all traces of deleted keys from the store's files. fill plants two canaries (strings
// to search the files for) in the last LSM level: the first key of the range b, and its value.
type purgeFixture struct {
	testing.TB
	db *pebble.DB
}

func (s purgeFixture) purge(ctx context.Context) error {
	return pebble.Purge{Store: s.db, Ranges: []pebble.Range{{Lower: []byte("b"), Upper: []byte("c")}}}.Run(ctx)
}

func (s purgeFixture) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s purgeFixture) apply(fill func(kv.Batch)) {
	b := s.db.NewBatch()
	fill(b)
	s.must(s.db.ApplyUnsynced(b))
}

func (s purgeFixture) compact() { s.must(s.db.Compact([]byte("a"), []byte("z"))) }

func (s purgeFixture) fill() {
	for range 3 { // leaves WAL files for recycling, with the canaries far from their start
		s.apply(func(b kv.Batch) {
			for i := range 100 {
				b.Set(fmt.Appendf(nil, "%c%03d", 'b'+i%2, i), []byte(strings.Repeat("kept ", 100)))
			}
			b.Set([]byte("b-key-canary"), []byte(strings.Repeat("value-canary", 20)))
		})
		s.compact()
	}
}

// findCanaries lists the files that contain a canary, each followed by "key" or "val".
func (s purgeFixture) findCanaries() string {
	found, err := canary.SearchIn(s.db.Files(), "store", "key-canary", strings.Repeat("value-canary", 20))
	s.must(err)
	var files []string
	for _, m := range found {
		files = append(files, m.File+" "+m.Canary[:3])
	}
	return strings.Join(files, ", ")
}

func TestPurgeLeavesNothingInAnyFile(t *testing.T) {
	t.Parallel()
	deleteKey := func(b kv.Batch) { b.Delete([]byte("b-key-canary")) }
	removals := map[string]func(purgeFixture){
		"key":   func(s purgeFixture) { s.apply(deleteKey) },
		"range": func(s purgeFixture) { s.apply(func(b kv.Batch) { b.DeleteRange([]byte("b"), []byte("c")) }) },
		"kept in the last level for a snapshot": func(s purgeFixture) {
			snapshot := s.db.Snapshot()
			s.apply(deleteKey)
			s.compact()
			s.must(snapshot.Close())
		},
	}
	for name, remove := range removals {
		for _, o := range []pebble.Options{small(disk.Memory()), locked(disk.Memory())} {
			s := purgeFixture{t, open(t, "store", o)}
			s.fill()
			for _, want := range []string{".sst key", ".sst val", ".log val", "MANIFEST"} {
				if got := s.findCanaries(); !strings.Contains(got, want) {
					t.Errorf("%s: before the purge, the search misses %q: %s", name, want, got)
				}
			}
			remove(s)
			s.must(s.purge(t.Context()))
			if got := s.findCanaries(); got != "" {
				t.Errorf("%s: the purge leaves %s", name, got)
			}
			kvtest.Put(t, s.db, "b-later", "1")
			s.must(errors.Join(s.db.Checkpoint("copy"), s.db.Close()))
			for _, dir := range []string{"store", "copy"} {
				report, err := pebble.Verify(t.Context(), dir, o, nil)
				s.must(errors.Join(err, report.Err()))
				db := open(t, dir, o)
				for key, want := range map[string]bool{"b000": name != "range", "c001": true, "b-later": true} {
					if _, found, err := db.Get([]byte(key)); found != want || err != nil {
						t.Errorf("%s: %s has %s: %v, %v", name, dir, key, found, err)
					}
				}
				s.must(db.Close())
			}
		}
	}
}

func TestPurgeWaitsForReaders(t *testing.T) {
	t.Parallel()
	for _, iterator := range []bool{false, true} {
		s := purgeFixture{t, open(t, "store", small(disk.Memory()))}
		s.fill()
		var reader io.Closer
		if iterator {
			reader, _ = s.db.Scan(nil, nil)
		} else {
			reader = s.db.Snapshot()
		}
		s.apply(func(b kv.Batch) { b.Delete([]byte("b-key-canary")) })
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		if err := s.purge(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a purge while an older reader is open returns %v", err)
		}
		cancel()
		s.must(errors.Join(reader.Close(), s.purge(t.Context())))
		if got := s.findCanaries(); got != "" {
			t.Errorf("the purge leaves %s", got)
		}
		s.must(s.db.Close())
	}
}
