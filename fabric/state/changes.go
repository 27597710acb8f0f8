package state

// A table is an ordered key-value map in which a stream processor keeps its state, such as open windows. Its one writer reads the
// committed contents through a Reader, buffers its writes, and commits them as Changes.

// Reader reads the committed cells (key-value pairs) of one table. A visit function may call the Reader again.
type Reader interface {
	// Get returns a value that is valid until the next call.
	Get(key []byte) (value []byte, found bool, err error)
	// Scan visits the cells in [from, to) until visit returns false. A nil to is no bound. The slices are valid during the visit.
	Scan(from, to []byte, reverse bool, visit func(key, value []byte) bool) error
}

// Changes are the writes of one transaction to a table.
type Changes struct {
	Ranges []Range // deleted before Cells are applied; sorted and disjoint
	Cells  []Cell  // sorted by key
	Bytes  int64   // the size of all keys and values of the table afterwards
}

// Empty reports whether the changes leave the table as it is.
func (c Changes) Empty() bool { return len(c.Ranges) == 0 && len(c.Cells) == 0 }

// Range is the keys in [From, To). A nil To is no bound.
type Range struct{ From, To []byte }

// Cell is a key with its value. A nil Value deletes the cell; an empty one does not.
type Cell struct{ Key, Value []byte }
