package scatter

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/query/distribute"
	"github.com/selvedge-db/selvedge/value"
)

// mergeBatchRows is how many rows a merge hands on at a time.
const mergeBatchRows = 256

// merge interleaves the streams of a part by their sort keys. Streams with equal keys take turns, so that no cursor waits for long.
type merge struct {
	*distribute.Part
	ready   []*stream // the streams with buffered rows, sorted by their first row
	drained []*stream // the streams that need a refill before their next row is known
}

// next returns no rows at the end. It calls refill only before its first row, so a LIMIT that is satisfied costs no round trip.
func (m *merge) next(refill func(*stream) error) (out []value.Value, err error) {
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
		if m.ready = slices.Delete(m.ready, 0, 1); len(m.Descending) == 0 {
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

func (m *merge) insert(s *stream) {
	s.keys = s.items[0].Items()
	at, _ := slices.BinarySearchFunc(m.ready, s, func(a, b *stream) int { return cmp.Or(m.compare(a.keys, b.keys), -1) })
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
