package recordcache

import (
	"testing"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
)

// An insert (a lookup that finds nothing, followed by a write) caches the new value only if it is small.
func TestOnlySmallInsertedRecordsAreAdded(t *testing.T) {
	t.Parallel()
	for size, cached := range map[int]bool{100: true, maxInsertedBytes: false} {
		s := New(64<<10, kvtest.AllKeys{}).NewStore()
		_, _, _ = s.Get([]byte("key"), s.Version(), func() ([]byte, bool, error) { return nil, false, nil })
		write(s, kv.Operation{Key: []byte("key"), Value: make([]byte, size)})
		if hit := read(s, "key", ""); hit != cached {
			t.Errorf("a value of %d bytes is cached: %v", size, hit)
		}
	}
}
