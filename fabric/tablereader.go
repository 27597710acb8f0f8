package fabric

import (
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/store/kv"
)

// tableReader reads a state table: an ordered key-value map in which, for example, a stream processor keeps its open windows. The entries,
// called cells, share a key prefix in the store, and are read through a View, a snapshot of the fabric.
//
// The reader keeps its iterators until the view closes: opening one costs more than a short scan, and reads in key order continue in the
// blocks that an iterator has loaded.
type tableReader struct {
	store        kv.Reader
	space        []byte       // the key prefix of the table
	err          error        // fails every read
	lookups      kv.Iterator  // for Get; nil before the first
	idle         []kv.Seeker  // for Scan, which needs one for each level of nesting
	lower, upper []byte       // buffers for keys
	next         *tableReader // links the readers of one view
}

// Reader returns a reader of a table for one goroutine. It is valid until the view is closed. What it reads is not part of a transaction's read set.
func (ts *Tables) Reader(v *View, id TableID) state.Reader {
	r := &tableReader{store: v.own, space: id.cellSpace(ts.core.keys)} // the view's own store snapshot
	if v.common != nil {
		r.store = v.common.Snapshot // or the one that it shares with other views
	}
	// A temporary table (ownedByCore) is gone once the fabric is reopened or replaced by another location's copy. Both change coreID.
	if id.owner.kind == ownedByCore && id.owner.key != v.core.tables.coreID() {
		r.err = id.owner.goneError()
	}
	r.next = v.tableReaders.Swap(r)
	return r
}

// Get implements state.Reader.
func (r *tableReader) Get(key []byte) ([]byte, bool, error) {
	if r.err == nil && r.lookups == nil {
		r.lookups, r.err = r.store.Scan(r.space, layout.End(r.space))
	}
	if r.err != nil {
		return nil, false, r.err
	}
	r.lower = append(append(r.lower[:0], r.space...), key...)
	it, ok := r.lookups.(kv.Seeker)
	if !ok {
		return r.store.Get(r.lower)
	}
	found := it.Find(r.lower)
	return it.Value(), found, it.Err()
}

// Scan implements state.Reader.
func (r *tableReader) Scan(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	it, err := r.iterator(from, to)
	if err != nil {
		return err
	}
	defer r.release(it)
	step := it.Next
	if reverse {
		step = it.Prev
	}
	for more := true; more && step(); {
		more = visit(it.Key()[len(r.space):], it.Value())
	}
	return it.Err()
}

func (r *tableReader) iterator(from, to []byte) (kv.Iterator, error) {
	if r.err != nil {
		return nil, r.err
	}
	last := len(r.idle) - 1
	if last < 0 {
		return r.store.Scan(cellBounds(nil, nil, r.space, from, to))
	}
	it := r.idle[last]
	r.idle = r.idle[:last]
	r.lower, r.upper = cellBounds(r.lower[:0], r.upper[:0], r.space, from, to)
	it.SetBounds(r.lower, r.upper)
	return it, nil
}

func (r *tableReader) release(it kv.Iterator) {
	if seeker, ok := it.(kv.Seeker); ok && it.Err() == nil && r.err == nil {
		r.idle = append(r.idle, seeker)
	} else {
		_ = it.Close() // Scan has returned its error
	}
}

// closeAll closes a reader and those that follow it. Reads have already returned the errors of their iterators.
func (r *tableReader) closeAll() {
	for ; r != nil; r = r.next {
		for _, it := range r.idle {
			_ = it.Close()
		}
		if r.lookups != nil {
			_ = r.lookups.Close()
		}
		r.idle, r.lookups, r.err = nil, nil, kv.ErrClosed
	}
}

// cellBounds appends the store's bounds for the cells in [from, to) to two buffers. A nil to is the end of the table.
func cellBounds(lower, upper, space, from, to []byte) ([]byte, []byte) {
	lower = append(append(lower, space...), from...)
	if to == nil {
		return lower, layout.End(space)
	}
	return lower, append(append(upper, space...), to...)
}
