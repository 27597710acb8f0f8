package kvtest

// AllKeys selects every key for caching in a record cache.
type AllKeys struct{}

// Contains implements recordcache.Keys.
func (AllKeys) Contains([]byte) bool { return true }

// Overlaps implements recordcache.Keys.
func (AllKeys) Overlaps(_, _ []byte) bool { return true }
