package union

import (
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Hide returns a snapshot of a region without the documents and points of some data subjects, which another region shows.
func Hide(s rows.Snapshot, subjects []string) rows.Snapshot {
	if len(subjects) == 0 {
		return s
	}
	return &hiding{s, rows.Searches(s), subjects}
}

type hiding struct {
	rows.Snapshot
	rows.Searcher
	subjects []string
}

func (h *hiding) hides(key []byte) bool {
	return slices.ContainsFunc(h.subjects, func(name string) bool {
		n := len(name)
		return len(key) >= n && string(key[:n]) == name && (len(key) == n || key[n] == ':' || key[n] == '/')
	})
}

// Estimates returns the statistics for the planner.
func (h *hiding) Estimates() rows.Statistics { return estimatesOf(h.Snapshot) }

// Get implements rows.Reader.
func (h *hiding) Get(c *rows.Collection, key string) (rows.Row, bool, error) {
	if c.Placement != nil && h.hides([]byte(key)) {
		return rows.Row{}, false, nil
	}
	return h.Snapshot.Get(c, key)
}

// Count implements rows.Statistics.
func (h *hiding) Count(c *rows.Collection) (int64, error) {
	if c.Placement != nil && c.Series != nil {
		return h.countPoints(c)
	}
	total, err := h.Snapshot.Count(c)
	if err != nil || c.Placement == nil || c.Stream {
		return total, err
	}
	for _, name := range h.subjects {
		for _, keys := range [][2]string{{name, name + "\x00"}, {name + ":", name + ";"}} {
			cursor, err := h.Snapshot.Documents(c, rows.Bounds{Lower: []byte(keys[0]), Upper: []byte(keys[1])})
			if err != nil {
				return 0, err
			}
			n, err := countUpTo(cursor, math.MaxInt)
			if err != nil {
				return 0, err
			}
			total -= int64(n)
		}
	}
	return total, nil
}

// Documents implements rows.Reader.
func (h *hiding) Documents(c *rows.Collection, b rows.Bounds) (rows.Cursor, error) {
	cursor, err := h.Snapshot.Documents(c, b)
	if err != nil || c.Placement == nil {
		return cursor, err
	}
	return &hidingDocuments{cursor, h}, nil
}

type hidingDocuments struct {
	rows.Cursor
	of *hiding
}

// Next implements rows.Cursor.
func (d *hidingDocuments) Next() bool {
	for d.Cursor.Next() {
		if !d.of.hides(d.Row().Key) {
			return true
		}
	}
	return false
}

// Entries implements rows.Reader.
func (h *hiding) Entries(c *rows.Collection, x *rows.Index, b rows.Bounds) (rows.EntryCursor, error) {
	cursor, err := h.Snapshot.Entries(c, x, b)
	if err != nil || c.Placement == nil {
		return cursor, err
	}
	return &hidingEntries{cursor, h}, nil
}

type hidingEntries struct {
	rows.EntryCursor
	of *hiding
}

// Next implements rows.EntryCursor.
func (e *hidingEntries) Next() bool {
	for e.EntryCursor.Next() {
		if !e.of.hides(e.Key()) {
			return true
		}
	}
	return false
}

func (h *hiding) countPoints(c *rows.Collection) (total int64, _ error) {
	cursor, err := h.Series(c, rows.SeriesQuery{From: math.MinInt64, To: math.MaxInt64})
	if err != nil {
		return 0, err
	}
	for cursor.Next() {
		total += int64(len(cursor.Times()))
	}
	return total, errors.Join(cursor.Err(), cursor.Close())
}

// seriesCursor is what the cursors of points and of roll-ups have in common.
type seriesCursor interface {
	Next() bool
	Keys() []value.Value
}

func (h *hiding) nextShown(cursor seriesCursor) bool {
	for cursor.Next() {
		if !slices.ContainsFunc(cursor.Keys(), func(key value.Value) bool { return h.hides([]byte(key.Str())) }) {
			return true
		}
	}
	return false
}

// Series implements rows.Points.
func (h *hiding) Series(c *rows.Collection, q rows.SeriesQuery) (rows.PointCursor, error) {
	cursor, err := h.Snapshot.Series(c, q)
	if err != nil || c.Placement == nil {
		return cursor, err
	}
	return &hidingPoints{cursor, h}, nil
}

type hidingPoints struct {
	rows.PointCursor
	of *hiding
}

// Next implements rows.PointCursor.
func (p *hidingPoints) Next() bool { return p.of.nextShown(p.PointCursor) }

// Rollups implements rows.Points.
func (h *hiding) Rollups(c *rows.Collection, q rows.SeriesQuery, bucketMs int64) (rows.RollupCursor, bool, error) {
	cursor, ok, err := h.Snapshot.Rollups(c, q, bucketMs)
	if err != nil || !ok || c.Placement == nil {
		return cursor, ok, err
	}
	return &hidingRollups{cursor, h}, true, nil
}

type hidingRollups struct {
	rows.RollupCursor
	of *hiding
}

// Next implements rows.RollupCursor.
func (r *hidingRollups) Next() bool { return r.of.nextShown(r.RollupCursor) }
