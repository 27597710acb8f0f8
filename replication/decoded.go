package replication

import (
	"sync"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// Decoded holds the dependencies of recent entries for all machines of a process. Each of them receives every entry, and would otherwise decode
// and keep a row for each member. The zero value is ready; safe for concurrent use.
type Decoded struct {
	mu         sync.Mutex
	now, older map[entryID]clock.Vector
}

// entryID tells an entry from those of a fork, too.
type entryID struct {
	fabric string
	stamp  clock.Stamp
	chain  uint32
}

// decodedKept is how many entries are held at least: those of 20 s, at the rate that such a process can take.
const decodedKept = 2048

// decode is codec.Coded.Decode. A nil Decoded holds nothing.
func (d *Decoded) decode(fabric string, coded *codec.Coded, e *codec.Entry, past codec.Past) error {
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
		d.keep(id, e.Deps)
	}
	return err
}

func (d *Decoded) find(id entryID) (deps clock.Vector, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if deps, ok = d.now[id]; !ok {
		deps, ok = d.older[id]
	}
	return deps, ok
}

func (d *Decoded) keep(id entryID, deps clock.Vector) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.now == nil || len(d.now) == decodedKept {
		d.now, d.older = map[entryID]clock.Vector{}, d.now
	}
	d.now[id] = deps
}
