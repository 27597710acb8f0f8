package exec

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/value"
)

// listTable finds the elements of an array by key, for a join. The first search of an array is a scan, and a second consecutive
// search of the same array builds a hash table. The table survives resets, so that a subquery that runs for each outer row
// hashes once.
type listTable struct {
	t          *task
	key, probe closure.Eval  // compute the join key of an element and of an outer row
	row        []value.Value // the scratch row on which key is evaluated
	slot       int           // of the element in row

	array   value.Value      // the array of the last call of find
	items   []value.Value    // its elements, kept because an array of a document is parsed at each call of Items
	first   map[string]int32 // by key, the position of its first element, counted from 1
	next    []int32          // by element, the position of the next one with its key, or 0
	matches []value.Value
	encoded []byte
	held    int64 // bytes of the hash table that are charged to the query
}

// find returns the elements whose key equals the probe of a row, in their order. They are valid until the next call.
func (h *listTable) find(array value.Value, row []value.Value) []value.Value {
	changed := !value.Identical(array, h.array)
	h.array = array // so that the next value.Identical only has to compare pointers
	if changed {
		h.t.shrink(h.held) // releases the memory charged for the old table
		h.items, h.first, h.next, h.held = array.Items(), nil, nil, 0
	}
	items := h.items
	if len(items) == 0 || h.t.step() != nil { // step counts work, and fails once the query must stop
		return nil
	}
	h.matches = h.matches[:0]
	probe := h.eval(h.probe, row)
	if changed {
		for i := 0; i < len(items) && h.t.step() == nil; i++ {
			if value.Equal(h.keyOf(items[i]), probe) {
				h.matches = append(h.matches, items[i])
			}
		}
		return h.matches
	}
	if h.first == nil {
		h.build()
	}
	h.encoded = value.AppendKey(h.encoded[:0], probe)
	for at := h.first[string(h.encoded)]; at > 0; at = h.next[at-1] {
		h.matches = append(h.matches, items[at-1])
	}
	return h.matches
}

// build hashes the array, and charges the table to the query's memory limit. If the limit or a cancellation stops the work, the
// task records the error.
func (h *listTable) build() {
	h.first, h.next = map[string]int32{}, make([]int32, len(h.items))
	for i, item := range slices.Backward(h.items) {
		h.encoded = value.AppendKey(h.encoded[:0], h.keyOf(item))
		bytes := int64(4)
		if h.next[i] = h.first[string(h.encoded)]; h.next[i] == 0 {
			bytes += int64(len(h.encoded) + seenBytes) // seenBytes is the overhead of a map entry
		}
		h.first[string(h.encoded)] = int32(i + 1)
		h.held += bytes
		if h.t.grow(bytes) != nil || h.t.step() != nil {
			return
		}
	}
}

func (h *listTable) keyOf(item value.Value) value.Value {
	h.row[h.slot] = item
	return h.eval(h.key, h.row)
}

// eval computes a value that is not kept, and so releases at once the memory that the evaluation charged to the query.
func (h *listTable) eval(eval closure.Eval, row []value.Value) value.Value {
	before := h.t.grown
	v := eval(&h.t.env, row)
	h.t.shrink(h.t.grown - before)
	h.t.grown = before
	return v
}
