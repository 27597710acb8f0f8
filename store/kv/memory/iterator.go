package memory

import (
	"bytes"

	"github.com/RaduBerinde/btreemap"

	"github.com/selvedge-db/selvedge/store/kv"
)

// place says where an iterator stands when it stands on no key.
type place int

const (
	before place = iota // new, or ran off the beginning
	on
	after
)

// iterator reads a few entries ahead in the direction in which it moves, since the tree has no cursors.
type iterator struct {
	db       *DB
	version  *version // nil once closed
	lower    btreemap.LowerBound[entry]
	upper    btreemap.UpperBound[entry]
	least    []byte  // the lower bound
	read     []entry // in the order of reading
	at       int     // in read, while on a key
	backward bool    // the order of reading
	more     bool    // the range may go on after read
	place    place
	fresh    bool // not moved yet: Prev then starts at the end
	err      error
}

// firstRead and mostRead are how many entries are read at once: few at first, as most callers want one.
const firstRead, mostRead = 2, 32

// newIterator is called with the lock of the store held.
func newIterator(db *DB, v *version, lower, upper []byte) *iterator {
	v.readers++
	lower = bytes.Clone(lower)
	return &iterator{db: db, version: v, lower: from(lower), upper: below(bytes.Clone(upper)), least: lower, fresh: true}
}

func (it *iterator) usable() bool {
	if it.version == nil {
		it.err = kv.ErrClosed
	}
	return it.err == nil
}

func (it *iterator) Next() bool {
	switch {
	case !it.usable() || it.place == after:
		return false
	case it.place == before:
		return it.ascend(it.lower, firstRead)
	case !it.backward && (it.at+1 < len(it.read) || !it.more):
		return it.moveTo(it.at+1, after)
	}
	return it.ascend(btreemap.GT(it.read[it.at]), min(4*len(it.read), mostRead))
}

func (it *iterator) Prev() bool {
	switch {
	case !it.usable() || it.place == before && !it.fresh:
		return false
	case it.place != on:
		return it.Last()
	case it.backward && (it.at+1 < len(it.read) || !it.more):
		return it.moveTo(it.at+1, before)
	}
	return it.descend(btreemap.LT(it.read[it.at]), min(4*len(it.read), mostRead))
}

func (it *iterator) SeekGE(key []byte) bool {
	if bytes.Compare(key, it.least) < 0 {
		key = it.least
	}
	return it.usable() && it.ascend(from(key), firstRead)
}

func (it *iterator) Last() bool { return it.usable() && it.descend(it.upper, firstRead) }

// ascend and descend read up to n entries, and go to the first one.
func (it *iterator) ascend(start btreemap.LowerBound[entry], n int) bool {
	it.db.mu.Lock()
	defer it.db.mu.Unlock()
	it.begin(false)
	it.version.entries.AscendFunc(start, it.upper, func(e entry, _ struct{}) bool { return it.take(e, n) })
	return it.moveTo(0, after)
}

func (it *iterator) descend(start btreemap.UpperBound[entry], n int) bool {
	it.db.mu.Lock()
	defer it.db.mu.Unlock()
	it.begin(true)
	it.version.entries.DescendFunc(start, it.lower, func(e entry, _ struct{}) bool { return it.take(e, n) })
	return it.moveTo(0, before)
}

func (it *iterator) begin(backward bool) {
	it.read, it.backward, it.more, it.fresh = it.read[:0], backward, false, false
}

func (it *iterator) take(e entry, n int) bool {
	if len(it.read) == 0 && cap(it.read) < n {
		it.read = make([]entry, 0, n)
	}
	it.read = append(it.read, e)
	it.more = len(it.read) == n
	return !it.more
}

// moveTo goes to an entry that was read; off is where the iterator is without one.
func (it *iterator) moveTo(i int, off place) bool {
	if it.at, it.place = i, on; i >= len(it.read) {
		it.place = off
	}
	return it.place == on
}

func (it *iterator) Key() []byte {
	if it.place != on {
		return nil
	}
	return it.read[it.at].key()
}

func (it *iterator) Value() []byte {
	if it.place != on {
		return nil
	}
	return it.read[it.at].value()
}

func (it *iterator) Err() error { return it.err }

func (it *iterator) Close() error {
	if it.version == nil {
		return nil
	}
	it.db.mu.Lock()
	defer it.db.mu.Unlock()
	it.version.readers--
	it.place, it.version, it.read = after, nil, nil
	return it.err
}
