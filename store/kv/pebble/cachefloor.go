package pebble

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// cacheFloor keeps a quarter of a cache for blocks. Pebble charges memtables to the cache, also flushed ones that an iterator still holds. If they
// took all of it, every lookup would read filters and indexes from disk, and the slow reader would hold them even longer.
//
// So the cache has twice its nominal size. The second half is reserved, and is released by the amount by which memtables exceed
// three quarters of the nominal size.
type cacheFloor struct {
	cache   *pebble.Cache
	nominal int64

	mu        sync.Mutex
	memtables map[*DB]int64 // the bytes of each open store, at its last new memtable
	release   func()        // ends the reservation
}

func newCacheFloor(bytes int64) *cacheFloor {
	cache := pebble.NewCache(2 * bytes)
	return &cacheFloor{cache: cache, nominal: bytes, memtables: map[*DB]int64{}, release: cache.Reserve(int(bytes))}
}

// charge records the size of a store's memtables.
func (f *cacheFloor) charge(d *DB, bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.memtables[d] = bytes; bytes == 0 {
		delete(f.memtables, d)
	}
	excess := -f.nominal / 4 * 3
	for _, size := range f.memtables {
		excess += size
	}
	f.release()
	f.release = f.cache.Reserve(int(f.nominal - min(max(excess, 0), f.nominal)))
}
