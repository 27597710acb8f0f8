package replication

import (
	"sync"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// DecodeCache caches the causal dependencies (a version vector) of recent log entries for all locations that share a process.
// Every location receives every entry, and would otherwise decode and keep its own copy of the vector. The zero value is ready,
// and safe for concurrent use.
type DecodeCache struct {
	mu             sync.Mutex
	current, older map[entryID]clock.Vector
}

// entryID includes the chain hash, so that entries of a forked log differ.
type entryID struct {
	fabric string
	stamp  clock.Stamp
	chain  uint32
}

// minCachedEntries is the minimum number of cached entries: 20 s at the rate that such a process sustains.
const minCachedEntries = 2048

// decode is codec.Coded.Decode with a cache. It bypasses the cache if d is nil, or if the dependencies are unchanged from the
// previous entry or are in compact form (generators.go).
func (d *DecodeCache) decode(fabric string, coded *codec.Coded, e *codec.Entry, past codec.Past) error {
	if d == nil || !coded.Moved() || coded.Generators() {
		return coded.Decode(e, past)
	}
	id := entryID{fabric, e.Stamp, e.Chain}
	if deps, ok := d.find(id); ok {
		coded.Assume(e, past, deps)
		return nil
	}
	err := coded.Decode(e, past)
	if err == nil {
		d.add(id, e.Deps)
	}
	return err
}

func (d *DecodeCache) find(id entryID) (deps clock.Vector, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if deps, ok = d.current[id]; !ok {
		deps, ok = d.older[id]
	}
	return deps, ok
}

func (d *DecodeCache) add(id entryID, deps clock.Vector) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == nil || len(d.current) == minCachedEntries {
		d.current, d.older = map[entryID]clock.Vector{}, d.current
	}
	d.current[id] = deps
}
