package kvtest

// AllKeys makes a record cache take every key.
type AllKeys struct{}

// Contains implements recordcache.Keys.
func (AllKeys) Contains([]byte) bool { return true }

// Overlaps implements recordcache.Keys.
func (AllKeys) Overlaps(_, _ []byte) bool { return true }
