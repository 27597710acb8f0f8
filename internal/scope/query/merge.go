package query

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/query/distribute"
	"github.com/selvedge-db/selvedge/value"
)

// mergeBatchRows is how many rows a merge hands on at a time.
const mergeBatchRows = 256

// merge is the gather side of a scatter-gather query. Each region (a geo-partition of the data) runs a subquery, the Part, on its own
// rows and streams the result. merge combines these streams in a k-way merge by sort key. Streams with equal keys alternate, so that no
// remote cursor stays idle for long.
type merge struct {
	*distribute.Part
	ready   []*regionStream // the streams with buffered rows, sorted by their first row
	drained []*regionStream // the streams that need a refill before their next row is known
}

// next returns no rows at the end. It calls refill only before its first row, so a LIMIT that is satisfied costs no round trip.
func (m *merge) next(refill func(*regionStream) error) (out []value.Value, err error) {
	for ; len(m.drained) > 0; m.drained = m.drained[1:] {
		s := m.drained[0]
		if err := refill(s); err != nil {
			return nil, err
		}
		if len(s.items) > 0 {
			m.insert(s)
		}
	}
	for len(m.ready) > 0 && len(m.drained) == 0 && len(out) < mergeBatchRows {
		s, n := m.ready[0], 1
		if m.ready = slices.Delete(m.ready, 0, 1); len(m.Descending) == 0 && !m.Serial { // any order will do
			n = len(s.items)
		}
		if out, s.items = append(out, s.items[:n]...), s.items[n:]; len(s.items) > 0 {
			m.insert(s)
		} else {
			m.drained = append(m.drained, s)
		}
	}
	return out, nil
}

func (m *merge) insert(s *regionStream) {
	s.keys = s.items[0].Items() // a row is an array that begins with its sort keys
	at, _ := slices.BinarySearchFunc(m.ready, s, func(a, b *regionStream) int { return cmp.Or(m.compare(a.keys, b.keys), -1) })
	m.ready = slices.Insert(m.ready, at, s)
}

func (m *merge) compare(a, b []value.Value) int {
	for i, descending := range m.Descending {
		if order := value.Compare(a[i], b[i]); order != 0 && descending {
			return -order
		} else if order != 0 {
			return order
		}
	}
	return 0
}
