package exec

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/value"
)

// maxListBytes is the size from which a sort without a limit encodes its rows. They then take what is counted, and keep no text of
// other rows alive. A smaller sort saves the encoding.
const maxListBytes = 1 << 20

// outgrowsList reports whether the rows must move to a rowSorter before another one is added.
func (s *sorting) outgrowsList(key []byte, row []value.Value) bool {
	more := int64(len(key))
	for _, slot := range s.s.alive {
		more += int64(row[slot].Memory())
	}
	if s.limit > 0 {
		return s.t.mustSpill(s.held, more, lateShares)
	}
	return s.held > maxListBytes || s.t.mustSpill(s.held, more, spillShares)
}

// moveToSorter encodes the rows of the list. next is the row that did not fit.
func (s *sorting) moveToSorter(next []value.Value) error {
	sorter := s.t.newRowSorter(spill.Sort, s.s.alive)
	if s.limit > 0 {
		s.sortList() // the heap has lost the order of equal keys
	} else {
		s.t.shrink(s.held) // the list is small, and counting it twice would fail a query with a low limit
		s.held = 0
	}
	constantBytes := int64(0)
	sorter.constants = make([]value.Value, len(next))
	for _, slot := range s.s.alive {
		if len(s.list) > 0 && sameContainer(next[slot], s.rows.row(0)[slot]) {
			sorter.constants[slot] = next[slot]
			constantBytes += int64(next[slot].Memory())
		}
	}
	for _, one := range s.list {
		if err := sorter.add(one.key, nil, s.rows.row(int(one.row))); err != nil {
			return err
		}
	}
	s.forget()
	s.list, s.sorter, s.held = nil, sorter, constantBytes
	return s.t.grow(constantBytes)
}

func (s *sorting) sortList() {
	slices.SortFunc(s.list, func(a, b sorted) int { return a.compare(&b) })
}

// emitEncoded adds the next row of the sorter to the block, and drops the sorter after the last one that is wanted.
func (s *sorting) emitEncoded() error {
	ok, err := s.sorter.emit(&s.out, s.frame.seed)
	if ok && s.limit > 0 {
		s.limit--
	}
	if !ok || s.limit == 0 {
		s.forget()
	}
	return err
}
