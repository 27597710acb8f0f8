package guard

import (
	"math"

	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Count implements rows.Statistics. It counts only visible documents.
func (s *snapshot) Count(c *rows.Collection) (int64, error) {
	if err := s.checkRead(c); err != nil {
		return 0, err
	}
	if s.seesEveryRow(c) {
		return s.inner.Count(c)
	}
	if c.Series != nil {
		return s.countPoints(c)
	}
	cursor, err := s.Documents(c, rows.Bounds{})
	if err != nil {
		return 0, err
	}
	n := int64(0)
	for cursor.Next() {
		n++
	}
	if err := cursor.Err(); err != nil {
		_ = cursor.Close() // the first error is reported
		return 0, err
	}
	return n, cursor.Close()
}

// countPoints counts the visible points of a time series.
func (s *snapshot) countPoints(c *rows.Collection) (int64, error) {
	cursor, err := s.Series(c, rows.SeriesQuery{Keys: make([]*value.Value, len(c.Series.Keys)), From: math.MinInt64, To: math.MaxInt64})
	if err != nil {
		return 0, err
	}
	n := int64(0)
	for cursor.Next() {
		n += int64(len(cursor.Times()))
	}
	if err := cursor.Err(); err != nil {
		_ = cursor.Close() // the first error is reported
		return 0, err
	}
	return n, cursor.Close()
}

// Within implements rows.Statistics. It counts the visible index entries within bounds, up to limit.
func (s *snapshot) Within(c *rows.Collection, x *rows.Index, b rows.Bounds, limit int) (int, error) {
	if err := s.checkRead(c); err != nil {
		return 0, err
	}
	if s.SeesAll(c) {
		return s.inner.Within(c, x, b, limit)
	}
	cursor, err := s.Entries(c, x, b)
	if err != nil {
		return 0, err
	}
	n := 0
	for n < limit && cursor.Next() {
		n++
	}
	if err := cursor.Err(); err != nil {
		_ = cursor.Close() // the first error is reported
		return 0, err
	}
	return n, cursor.Close()
}

// Distinct implements rows.Statistics. For a partly visible collection it returns a
// constant, which reveals nothing.
func (s *snapshot) Distinct(c *rows.Collection, x *rows.Index) ([]float64, error) {
	if s.SeesAll(c) {
		return s.inner.Distinct(c, x)
	}
	out := make([]float64, max(2, len(x.Fields)))
	for i := range out {
		out[i] = 1
	}
	return out, nil
}

// Split implements rows.Statistics. The keys may belong to hidden documents, but they only
// partition a scan and never reach the caller.
func (s *snapshot) Split(c *rows.Collection, parts int) ([][]byte, error) {
	if err := s.checkRead(c); err != nil {
		return nil, err
	}
	return s.inner.Split(c, parts)
}

// Estimates returns unfiltered statistics, for planners only.
func (s *snapshot) Estimates() rows.Statistics {
	if inner, ok := s.inner.(interface{ Estimates() rows.Statistics }); ok {
		return inner.Estimates()
	}
	return s.inner
}
