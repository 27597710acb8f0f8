package union

import (
	"cmp"
	"hash/fnv"
	"math/bits"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/rows"
)

const (
	minFilterProbes = 64
	entriesPerSeek  = 16      // about how many entries a scan reads in the time of one seek
	maxFilterSlots  = 1 << 21 // 16 MiB
)

// scopeFilter saves a join from searching an index in every scope for each row. It is one Bloom filter per scope over the first
// values of the index, sliced so that a slot has one bit for each scope. It is built once the searches have cost as much as that does.
type scopeFilter struct {
	probes atomic.Int64
	slots  atomic.Pointer[[]uint64]
	claim  atomic.Bool // a goroutine builds it
}

func (s *Snapshot) filterOf(t *table, x *rows.Index) *scopeFilter {
	f, ok := t.filters.Load(x)
	if !ok {
		f, _ = t.filters.LoadOrStore(x, &scopeFilter{})
	}
	return f.(*scopeFilter)
}

// narrow returns the parts that may have entries with a first value.
func (f *scopeFilter) narrow(s *Snapshot, t *table, x *rows.Index, parts []*part, first []byte) ([]*part, error) {
	if slots := f.slots.Load(); slots != nil {
		a, b := slotsOf(*slots, first)
		found := make([]*part, 0, bits.OnesCount64(*a&*b))
		for i, p := range parts {
			if *a&*b&(1<<(i%64)) != 0 {
				found = append(found, p)
			}
		}
		return found, nil
	}
	probes := f.probes.Add(1)
	// A transaction would count the whole index as read, and can add entries.
	if probes < minFilterProbes || probes&(probes-1) != 0 || len(parts) < 2 || s.inTransaction {
		return parts, nil
	}
	count, _ := s.Estimates().Count(t.Collection) // it guesses where it cannot count
	if probes*int64(len(parts))*entriesPerSeek < count || f.claim.Swap(true) {
		return parts, nil
	}
	return parts, f.build(x, parts, min(1<<bits.Len64(uint64(count)), maxFilterSlots))
}

func (f *scopeFilter) build(x *rows.Index, parts []*part, size int) error {
	slots := make([]uint64, size)
	for i, p := range parts {
		c, err := p.entries(x, rows.Bounds{})
		if err != nil {
			return err
		}
		for c.Next() {
			a, b := slotsOf(slots, firstValue(x, c.Entry()))
			*a |= 1 << (i % 64)
			*b |= 1 << (i % 64)
		}
		if err := cmp.Or(c.Err(), c.Close()); err != nil {
			return err
		}
	}
	f.slots.Store(&slots)
	return nil
}

func slotsOf(slots []uint64, first []byte) (a, b *uint64) {
	h := fnv.New64a()
	_, _ = h.Write(first) // it never fails
	sum, mask := h.Sum64()*0x9E3779B97F4A7C15, uint64(len(slots)-1)
	return &slots[sum>>43&mask], &slots[sum>>22&mask]
}
