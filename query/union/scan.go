package union

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

type cursor interface {
	Next() bool
	Err() error
	Close() error
}

// chain reads parts one after another.
type chain[C cursor] struct {
	parts   []*part
	open    func(*part) (C, error)
	current C
	isOpen  bool
	err     error
}

// Next implements rows.Cursor.
func (c *chain[C]) Next() bool {
	for c.err == nil {
		switch {
		case c.isOpen && c.current.Next():
			return true
		case c.isOpen:
			c.err = cmp.Or(c.current.Err(), c.Close())
		case len(c.parts) == 0:
			return false
		default:
			c.current, c.err = c.open(c.parts[0])
			c.parts, c.isOpen = c.parts[1:], c.err == nil
		}
	}
	return false
}

// Err implements rows.Cursor.
func (c *chain[C]) Err() error { return c.err }

// Close implements rows.Cursor.
func (c *chain[C]) Close() error {
	if !c.isOpen {
		return nil
	}
	c.isOpen = false
	return c.current.Close()
}

type documents struct{ chain[rows.Cursor] }

// Row implements rows.Cursor.
func (d *documents) Row() *rows.Row { return d.current.Row() }

// Documents implements rows.Reader. Keys begin with their scope, so the scopes follow each other.
func (s *Snapshot) Documents(c *rows.Collection, b rows.Bounds) (rows.Cursor, error) {
	if c.Placement == nil {
		return s.Snapshot.Documents(c, b)
	}
	parts, err := s.rangeParts(s.table(c), b)
	if err != nil {
		return nil, err
	}
	return documentsOf(parts, b), nil
}

// rangeParts opens only one scope for a range that lies within it.
func (s *Snapshot) rangeParts(t *table, b rows.Bounds) ([]*part, error) {
	if colon := bytes.IndexByte(b.Lower, ':'); colon > 0 && bytes.HasPrefix(b.Upper, b.Lower[:colon+1]) {
		return s.partsIn(t, string(b.Lower[:colon]))
	}
	return s.allParts(t)
}

// DocumentsIn is Documents for one scope of a placed collection. It opens no other.
func (s *Snapshot) DocumentsIn(scope string, c *rows.Collection, b rows.Bounds) (rows.Cursor, error) {
	parts, err := s.open(s.table(c), []string{scope})
	if err != nil {
		return nil, err
	}
	return documentsOf(parts, b), nil
}

func documentsOf(parts []*part, b rows.Bounds) rows.Cursor {
	parts = slices.DeleteFunc(slices.Clone(parts), func(p *part) bool {
		return string(b.Lower) > p.prefix && p.ownBound(b.Lower) == nil || b.Upper != nil && string(b.Upper) <= p.prefix
	})
	if b.Reverse {
		slices.Reverse(parts)
	}
	return &documents{chain[rows.Cursor]{parts: parts, open: func(p *part) (rows.Cursor, error) {
		return p.Documents(p.collection, rows.Bounds{Lower: p.ownBound(b.Lower), Upper: p.ownBound(b.Upper), Reverse: b.Reverse})
	}}}
}

// ownBound returns nil for a key of another scope, which this one must not learn.
func (p *part) ownBound(key []byte) []byte {
	if len(key) > len(p.prefix) && bytes.HasPrefix(key, []byte(p.prefix)) {
		return key
	}
	return nil
}

type points struct{ chain[rows.PointCursor] }

// Keys implements rows.PointCursor.
func (p *points) Keys() []value.Value { return p.current.Keys() }

// Times implements rows.PointCursor.
func (p *points) Times() []int64 { return p.current.Times() }

// Values implements rows.PointCursor.
func (p *points) Values() [][]float64 { return p.current.Values() }

// Series implements rows.Points.
func (s *Snapshot) Series(c *rows.Collection, q rows.SeriesQuery) (rows.PointCursor, error) {
	if c.Placement == nil || c.Series == nil {
		return s.Snapshot.Series(c, q)
	}
	parts, err := s.seriesParts(c, q)
	if err != nil {
		return nil, err
	}
	return pointsOf(parts, q), nil
}

// SeriesIn is Series for one scope of a placed collection. It opens no other.
func (s *Snapshot) SeriesIn(scope string, c *rows.Collection, q rows.SeriesQuery) (rows.PointCursor, error) {
	parts, err := s.open(s.table(c), []string{scope})
	if err != nil {
		return nil, err
	}
	return pointsOf(parts, q), nil
}

func pointsOf(parts []*part, q rows.SeriesQuery) rows.PointCursor {
	return &points{chain[rows.PointCursor]{parts: parts, open: func(p *part) (rows.PointCursor, error) { return p.Series(p.collection, q) }}}
}

// Rollups implements rows.Points. Over several scopes it makes the caller read the points.
func (s *Snapshot) Rollups(c *rows.Collection, q rows.SeriesQuery, bucketMs int64) (rows.RollupCursor, bool, error) {
	if c.Placement == nil || c.Series == nil {
		return s.Snapshot.Rollups(c, q, bucketMs)
	}
	parts, err := s.seriesParts(c, q)
	if len(parts) != 1 {
		return nil, false, err
	}
	return parts[0].Rollups(parts[0].collection, q, bucketMs)
}

func (s *Snapshot) seriesParts(c *rows.Collection, q rows.SeriesQuery) ([]*part, error) {
	if i := slices.Index(c.Series.Keys, placingField(c)); i >= 0 && i < len(q.Keys) && q.Keys[i] != nil {
		return s.partsWithValue(s.table(c), *q.Keys[i])
	}
	return s.allParts(s.table(c))
}

// placingField returns the field that determines the scope of every row, or "".
func placingField(c *rows.Collection) string {
	if len(c.Placement.Concurrent) > 0 {
		return ""
	}
	return c.Placement.Field()
}

// partsWithValue returns the part whose rows can have v in their placing field, if there is one.
func (s *Snapshot) partsWithValue(t *table, v value.Value) ([]*part, error) {
	scope, _ := t.Placement.RegionOfValue(v) // no row has a value without a region
	return s.partsIn(t, scope)
}

// partsIn returns the part in a scope, if a scan covers it.
func (s *Snapshot) partsIn(t *table, scope string) ([]*part, error) {
	if scopes, err := t.scopes(); err != nil || !slices.Contains(scopes, scope) {
		return nil, err
	}
	p, err := s.onePart(t, scope, false)
	if p == nil {
		return nil, err
	}
	return []*part{p}, nil
}
