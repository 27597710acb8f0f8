package union

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Entries implements rows.Reader.
func (s *Snapshot) Entries(c *rows.Collection, x *rows.Index, b rows.Bounds) (rows.EntryCursor, error) {
	if c.Placement == nil {
		return s.Snapshot.Entries(c, x, b)
	}
	parts, err := s.indexParts(s.table(c), x, b)
	if err != nil {
		return nil, err
	}
	if len(parts) == 1 {
		return parts[0].entries(x, b)
	}
	m := &merge{reverse: b.Reverse, waiting: make([]rows.EntryCursor, 0, len(parts))}
	for _, p := range parts {
		cursor, err := p.entries(x, b)
		if err == nil {
			err = m.advance(cursor)
		}
		if err != nil {
			return nil, cmp.Or(err, m.Close())
		}
	}
	return m, nil
}

// indexParts returns the parts that may have entries within bounds.
func (s *Snapshot) indexParts(t *table, x *rows.Index, b rows.Bounds) ([]*part, error) {
	first := firstValue(x, b.Lower)
	if first == nil || !bytes.HasPrefix(b.Upper, first) { // a range of values
		return s.allParts(t)
	}
	if v, ok := placingValue(t.Collection, x, first); ok {
		return s.partsWithValue(t, v)
	}
	parts, err := s.allParts(t)
	if err != nil {
		return nil, err
	}
	return s.filterOf(t, x).narrow(s, t, x, parts, first)
}

// firstValue returns the beginning of an entry that holds its first field, or the direction and the vertex of an edge. It may return nil.
func firstValue(x *rows.Index, entry []byte) []byte {
	var rest []byte
	var err error
	switch {
	case len(entry) == 0 || x.Type == rows.Geo || x.Type == rows.Fulltext || x.Type == rows.TTL:
		return nil
	case x.Type == rows.EdgeIndex:
		rest, err = value.SkipKeyString(entry[1:])
	default:
		rest, err = value.SkipKey(entry)
	}
	if err != nil {
		return nil
	}
	return entry[:len(entry)-len(rest)]
}

// placingValue decodes the first value of an entry if that is the placing field.
func placingValue(c *rows.Collection, x *rows.Index, first []byte) (value.Value, bool) {
	field := placingField(c)
	if x.Type == rows.EdgeIndex {
		if field != "_from" && first[0] == 'o' || field != "_to" && first[0] == 'i' {
			return value.Null(), false
		}
		vertex, _, err := value.DecodeKeyString(first[1:])
		return value.String(vertex), err == nil
	}
	if field == "" || len(x.Fields) == 0 || x.Fields[0].Expand >= 0 || !x.Fields[0].Path.Equal(value.Path{field}) {
		return value.Null(), false
	}
	v, _, err := value.DecodeKey(first)
	return v, err == nil && (v.Kind() == value.KindString || bytes.Equal(value.AppendKey(nil, v), first))
}

// merge is a k-way merge of the entries of several scopes.
type merge struct {
	rows.EntryCursor                    // the cursor that stands on the current entry
	waiting          []rows.EntryCursor // the others, the next one last
	reverse          bool
	err              error
}

// advance moves a cursor on, and queues or closes it.
func (m *merge) advance(c rows.EntryCursor) error {
	if !c.Next() {
		return cmp.Or(c.Err(), c.Close())
	}
	at, _ := slices.BinarySearchFunc(m.waiting, c, func(a, b rows.EntryCursor) int {
		if !m.reverse {
			a, b = b, a
		}
		if order := bytes.Compare(a.Entry(), b.Entry()); order != 0 {
			return order
		}
		return bytes.Compare(a.Key(), b.Key()) // the entries of a unique index lack the key
	})
	m.waiting = slices.Insert(m.waiting, at, c)
	return nil
}

// Next implements rows.EntryCursor.
func (m *merge) Next() bool {
	if c := m.EntryCursor; c != nil {
		m.EntryCursor, m.err = nil, m.advance(c)
	}
	last := len(m.waiting) - 1
	if m.err != nil || last < 0 {
		return false
	}
	m.EntryCursor, m.waiting = m.waiting[last], m.waiting[:last]
	return true
}

// Err implements rows.EntryCursor.
func (m *merge) Err() error { return m.err }

// Close implements rows.EntryCursor.
func (m *merge) Close() (err error) {
	for _, c := range append(m.waiting, m.EntryCursor) {
		if c != nil {
			err = cmp.Or(err, c.Close())
		}
	}
	m.EntryCursor, m.waiting = nil, nil
	return err
}
