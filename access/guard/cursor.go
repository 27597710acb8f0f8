package guard

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Documents implements rows.Reader.
func (s *snapshot) Documents(c *rows.Collection, b rows.Bounds) (rows.Cursor, error) {
	if err := s.checkRead(c); err != nil {
		return nil, err
	}
	p := s.rightsTo(c.Name)
	if p.SeesNothing() {
		return emptyCursor{}, nil
	}
	inner, err := s.inner.Documents(c, b)
	if err != nil || s.SeesAll(c) {
		return inner, err
	}
	return &documentCursor{Cursor: inner, snapshot: s, rights: p}, nil
}

// documentCursor iterates over the visible documents.
type documentCursor struct {
	rows.Cursor
	snapshot *snapshot
	rights   *policy.Collection
	row      rows.Row
}

// Next implements rows.Cursor.
func (d *documentCursor) Next() bool {
	for d.Cursor.Next() {
		var visible bool
		if d.row, visible = d.snapshot.filterRow(d.rights, d.Cursor.Row()); visible {
			return true
		}
	}
	return false
}

// Row implements rows.Cursor.
func (d *documentCursor) Row() *rows.Row { return &d.row }

// emptyCursor is a cursor without rows.
type emptyCursor struct{}

// Next implements rows.Cursor.
func (emptyCursor) Next() bool { return false }

// Row implements rows.Cursor.
func (emptyCursor) Row() *rows.Row { return nil }

// Entry implements rows.EntryCursor.
func (emptyCursor) Entry() []byte { return nil }

// Key implements rows.EntryCursor.
func (emptyCursor) Key() []byte { return nil }

// Err implements rows.Cursor.
func (emptyCursor) Err() error { return nil }

// Close implements rows.Cursor.
func (emptyCursor) Close() error { return nil }

// Entries implements rows.Reader.
func (s *snapshot) Entries(c *rows.Collection, x *rows.Index, b rows.Bounds) (rows.EntryCursor, error) {
	if err := s.checkRead(c); err != nil {
		return nil, err
	}
	p := s.rightsTo(c.Name)
	if p.SeesNothing() || indexesHiddenField(p, x) {
		return emptyCursor{}, nil
	}
	inner, err := s.inner.Entries(c, x, b)
	if err != nil || s.seesEveryRow(c) {
		return inner, err
	}
	return &entryCursor{EntryCursor: inner, snapshot: s, rights: p, collection: c, prefixLen: visibilityPrefix(p, x)}, nil
}

// entryCursor iterates over the index entries of visible documents.
type entryCursor struct {
	rows.EntryCursor
	snapshot   *snapshot
	rights     *policy.Collection
	collection *rows.Collection
	// prefixLen is the number of leading values of an entry that decide its visibility, or 0.
	// Entries that start with lastPrefix reuse the last verdict.
	prefixLen  int
	lastPrefix []byte
	visible    bool
	row        rows.Row // the entry's document, if it was read
	rowLoaded  bool
	err        error
}

// visibilityPrefix returns how many leading index fields cover all fields of the row
// conditions, or 0 if the index lacks one.
func visibilityPrefix(p *policy.Collection, x *rows.Index) int {
	if !isPersistent(x) {
		return 0
	}
	n := 0
	for _, path := range p.ConditionFields() {
		at := slices.IndexFunc(x.Fields, func(f rows.Field) bool { return f.Expand < 0 && f.Path.Equal(path) })
		if at < 0 {
			return 0
		}
		n = max(n, at+1)
	}
	return n
}

// Next implements rows.EntryCursor.
func (e *entryCursor) Next() bool {
	for e.err == nil && e.EntryCursor.Next() {
		e.rowLoaded = false
		if len(e.lastPrefix) == 0 || !bytes.HasPrefix(e.Entry(), e.lastPrefix) {
			if e.visible, e.err = e.checkEntry(); e.err != nil {
				return false
			}
		}
		if e.visible {
			return true
		}
	}
	return false
}

// checkEntry reads the document of the current entry and reports whether it is visible.
func (e *entryCursor) checkEntry() (visible bool, err error) {
	e.row, visible, err = e.snapshot.get(e.collection, e.rights, string(e.Key()))
	e.rowLoaded = visible
	e.lastPrefix = e.lastPrefix[:0]
	if n := prefixBytes(e.Entry(), e.prefixLen); n > 0 {
		e.lastPrefix = append(e.lastPrefix, e.Entry()[:n]...)
	}
	return visible, err
}

// Document implements rows.DocumentCursor.
func (e *entryCursor) Document() (rows.Row, bool, error) {
	switch {
	case e.rowLoaded:
		return e.row, true, nil
	case e.rights.HidesFields():
		return e.snapshot.get(e.collection, e.rights, string(e.Key()))
	}
	return e.snapshot.inner.Get(e.collection, string(e.Key())) // Next has checked its visibility
}

// prefixBytes returns the encoded length of an entry's first values. It returns 0 unless all
// are strings or booleans, because the encoding of other types may be lossy.
func prefixBytes(entry []byte, values int) int {
	rest := entry
	for range values {
		v, next, err := value.DecodeKey(rest)
		if err != nil || v.Kind() != value.KindString && v.Kind() != value.KindBool {
			return 0
		}
		rest = next
	}
	return len(entry) - len(rest)
}

// Err implements rows.EntryCursor.
func (e *entryCursor) Err() error {
	if e.err != nil {
		return e.err
	}
	return e.EntryCursor.Err()
}
