package pebble

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Sorting pays only for batches with many small operations, and needs a copy of the batch.
const (
	minSortedOperations = 12
	maxSortedBytes      = 4 << 20
	maxSortedOpBytes    = 2 << 10 // on average over the batch
)

type pointOperation struct {
	key, value []byte
	isDelete   bool
}

// sorter holds the buffers for sorting one batch.
type sorter struct {
	operations []pointOperation
	order      []int32
}

// sort orders the operations by key, where that is faster and has the same effect. The memtable inserts a key without a search if it
// directly follows the previous one, as log records and generated keys then do.
func (b *batch) sort() error {
	count := int(b.b.Count())
	if count < minSortedOperations || b.b.Len() > min(maxSortedBytes, count*maxSortedOpBytes) {
		return nil
	}
	s, ok := b.db.sorters.Get().(*sorter)
	if !ok {
		s = new(sorter)
	}
	defer b.db.sorters.Put(s)
	defer s.reset()
	if !s.read(b.b) || slices.IsSortedFunc(s.order, s.compare) {
		return nil
	}
	slices.SortFunc(s.order, s.compare)
	unsorted := b.b
	b.b = b.db.db.NewBatchWithSize(unsorted.Len())
	for _, i := range s.order {
		if err := s.operations[i].addTo(b.b); err != nil {
			return err
		}
	}
	return unsorted.Close()
}

func (o *pointOperation) addTo(b *pebble.Batch) error {
	if o.isDelete {
		return b.Delete(o.key, nil)
	}
	return b.Set(o.key, o.value, nil)
}

// read returns false if the batch does more than set and delete single keys.
func (s *sorter) read(b *pebble.Batch) bool {
	for rest := b.Reader(); ; {
		kind, key, value, ok, err := rest.Next()
		if !ok {
			return err == nil
		}
		if kind != pebble.InternalKeyKindSet && kind != pebble.InternalKeyKindDelete {
			return false
		}
		s.order = append(s.order, int32(len(s.operations)))
		s.operations = append(s.operations, pointOperation{key, value, kind == pebble.InternalKeyKindDelete})
	}
}

// compare keeps the operations on one key in their order.
func (s *sorter) compare(i, j int32) int {
	if order := bytes.Compare(s.operations[i].key, s.operations[j].key); order != 0 {
		return order
	}
	return cmp.Compare(i, j)
}

func (s *sorter) reset() {
	clear(s.operations)
	s.operations, s.order = s.operations[:0], s.order[:0]
}
