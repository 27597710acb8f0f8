package pebble_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

func (s purgeFixture) tableBytes() (sum int64) {
	names, err := s.db.Files().List("store")
	s.must(err)
	for _, name := range names {
		if info, err := s.db.Files().Stat("store/" + name); err == nil && strings.HasSuffix(name, ".sst") {
			sum += info.Size()
		}
	}
	return sum
}

func TestIdleStoreFreesSpareLogs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() // only a real disk preallocates
	synctest.Test(t, func(t *testing.T) {
		o := pebble.Options{MemtableBytes: 1 << 20}
		s := purgeFixture{t, open(t, dir, o)}
		for range 50 {
			s.apply(func(b kv.Batch) { b.Set([]byte("b"), make([]byte, 100<<10)) })
		}
		s.apply(func(b kv.Batch) { b.Delete([]byte("b")); b.Set([]byte("kept"), nil) })
		s.compact()
		before := s.db.Metrics().DiskBytes
		time.Sleep(3 * time.Minute)
		if after := s.db.Metrics().DiskBytes; after > o.MemtableBytes*3/2 {
			t.Errorf("%d of %d bytes are left", after, before)
		}
		s.must(s.db.Close())
		s.db = open(t, dir, o)
		if _, found, err := s.db.Get([]byte("kept")); !found {
			t.Errorf("a key is lost: %v", err)
		}
		s.must(s.db.Close())
	})
}

func TestIdleStoreFreesDeletedData(t *testing.T) {
	t.Parallel()
	const records = 1200
	key := func(i int) []byte { return fmt.Appendf(nil, "b%04d", i) }
	deleteRange := func(b kv.Batch) { b.DeleteRange([]byte("b"), []byte("c")) }
	deleteKeys := func(b kv.Batch) {
		for i := range records {
			b.Delete(key(i))
		}
	}
	for name, remove := range map[string]func(kv.Batch){"range": deleteRange, "keys": deleteKeys} {
		for _, readFor := range []time.Duration{0, 3 * time.Minute} {
			synctest.Test(t, func(t *testing.T) {
				s := purgeFixture{t, open(t, "store", pebble.Options{FS: disk.Memory(), MemtableBytes: 2 << 20})}
				defer func() { s.must(s.db.Close()) }()
				random, data := rand.NewChaCha8([32]byte{}), make([]byte, 500)
				s.apply(func(b kv.Batch) {
					for i := range records {
						_, _ = random.Read(data)
						b.Set(key(i), data)
					}
					b.Set([]byte("a"), nil)
					b.Set([]byte("c"), nil)
				})
				s.compact()
				time.Sleep(3 * time.Minute)
				full, reader := s.tableBytes(), s.db.Snapshot()
				s.apply(remove)
				time.Sleep(readFor)
				s.must(reader.Close())
				time.Sleep(3 * time.Minute)
				if left := s.tableBytes(); left > full/10 {
					t.Errorf("%s, read for %v: %d of %d bytes are left", name, readFor, left, full)
				}
				before := s.db.Metrics()
				s.apply(deleteRange)
				time.Sleep(3 * time.Minute)
				if after := s.db.Metrics(); after.Flushes != before.Flushes || after.Compactions != before.Compactions {
					t.Errorf("%s: a deletion that frees nothing causes work: %+v, then %+v", name, before, after)
				}
			})
		}
	}
}
