package guard

import (
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// seriesPolicy returns the policy that filters a time series by its key fields, or nil if
// all of it is visible. It refuses any other restriction.
func (s *snapshot) seriesPolicy(c *rows.Collection) (*policy.Collection, error) {
	if err := s.checkRead(c); err != nil {
		return nil, err
	}
	p := s.rightsTo(c.Name)
	if p.SeesAll() || c.Series == nil {
		return nil, nil
	}
	if !SelectsWholeSeries(p, c.Series.Keys) {
		return nil, &policy.DeniedError{Text: "the time series " + c.Name + " cannot be shown in part: conditions on its rows may name only the fields that name a series, and no field can be hidden"}
	}
	return p, nil
}

// SelectsWholeSeries reports whether rules show each series whole or not at all. keys are the fields that name a series.
func SelectsWholeSeries(p *policy.Collection, keys []string) bool {
	usesNonKeyField := slices.ContainsFunc(p.ConditionFields(), func(path value.Path) bool { return len(path) == 0 || !slices.Contains(keys, path[0]) })
	return !usesNonKeyField && !p.HidesFields()
}

// seriesVisible reports whether the caller sees the series with these keys.
func seriesVisible(p *policy.Collection, c *rows.Collection, keys []value.Value) bool {
	doc := value.Object()
	for i, name := range c.Series.Keys {
		if i < len(keys) {
			doc = doc.With(name, keys[i])
		}
	}
	_, ok := p.Redact(doc)
	return ok
}

// Series implements rows.Points.
func (s *snapshot) Series(c *rows.Collection, q rows.SeriesQuery) (rows.PointCursor, error) {
	p, err := s.seriesPolicy(c)
	if err != nil {
		return nil, err
	}
	inner, err := s.inner.Series(c, q)
	if err != nil || p == nil {
		return inner, err
	}
	return &pointCursor{inner, p, c}, nil
}

// pointCursor iterates over the visible series.
type pointCursor struct {
	rows.PointCursor
	rights     *policy.Collection
	collection *rows.Collection
}

// Next implements rows.PointCursor.
func (x *pointCursor) Next() bool {
	for x.PointCursor.Next() {
		if seriesVisible(x.rights, x.collection, x.Keys()) {
			return true
		}
	}
	return false
}

// Rollups implements rows.Points.
func (s *snapshot) Rollups(c *rows.Collection, q rows.SeriesQuery, bucket int64) (rows.RollupCursor, bool, error) {
	p, err := s.seriesPolicy(c)
	if err != nil {
		return nil, false, err
	}
	inner, ok, err := s.inner.Rollups(c, q, bucket)
	if err != nil || !ok || p == nil {
		return inner, ok, err
	}
	return &rollupCursor{inner, p, c}, true, nil
}

// rollupCursor iterates over the roll-ups of the visible series.
type rollupCursor struct {
	rows.RollupCursor
	rights     *policy.Collection
	collection *rows.Collection
}

// Next implements rows.RollupCursor.
func (x *rollupCursor) Next() bool {
	for x.RollupCursor.Next() {
		if seriesVisible(x.rights, x.collection, x.Keys()) {
			return true
		}
	}
	return false
}
