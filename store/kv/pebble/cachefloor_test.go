package pebble_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Memtables are charged to the block cache. Even when open iterators pin many of them, part of the cache must remain for blocks.
func TestHeldMemtablesLeaveRoomForBlocks(t *testing.T) {
	t.Parallel()
	const cacheBytes, memtableBytes, keys, valueBytes = 4 << 20, 1 << 20, 1400, 4000
	shared := pebble.NewShared(cacheBytes, 64)
	t.Cleanup(shared.Close)
	db := open(t, "store", pebble.Options{FS: disk.Memory(), Shared: shared, MemtableBytes: memtableBytes, Memtables: 2})
	key := func(i int) []byte { return fmt.Appendf(nil, "%05d", i) }
	for i := range keys {
		b := db.NewBatch()
		b.Set(key(i), make([]byte, valueBytes))
		pending, err := db.Apply(b)
		if err == nil {
			err = pending.Wait()
		}
		holder, scanErr := db.Scan(nil, nil)
		if err != nil || scanErr != nil {
			t.Fatal(err, scanErr)
		}
		t.Cleanup(func() { _ = holder.Close() })
	}
	peakCacheBytes := int64(0) // a compaction evicts the blocks of its tables at any time
	for i := range keys {
		if _, found, err := db.Get(key(i)); !found {
			t.Fatal(i, err)
		}
		peakCacheBytes = max(peakCacheBytes, db.Metrics().CacheBytes)
	}
	if peakCacheBytes < cacheBytes/16 || peakCacheBytes > cacheBytes/2 {
		t.Errorf("the cache had at most %d bytes, want about a quarter of %d", peakCacheBytes, cacheBytes)
	}
}
