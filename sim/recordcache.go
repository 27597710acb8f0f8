package sim

import (
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/store/kv/recordcache"
)

// recordCacheBytes is small, so that the cache also evicts.
const recordCacheBytes = 16 << 10

// newDisk returns the empty store of a simulated location.
func newDisk() *memory.DB {
	return memory.New(memory.Options{Manual: true, Records: recordcache.New(recordCacheBytes, layout.DocumentKeys{})})
}
