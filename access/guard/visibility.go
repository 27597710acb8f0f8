package guard

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// rowsPerInterrupt is how many rows the search for visible keys reads between two calls of its interrupt.
const rowsPerInterrupt = 1024

// visibility adds the caller's row rules to the restriction of a search, which may be nil.
func (s *snapshot) visibility(c *rows.Collection, outer *rows.Visibility, interrupt func() error) *rows.Visibility {
	p := s.rightsTo(c.Name)
	switch {
	case s.seesEveryRow(c):
		return outer
	case p.SeesNothing():
		return rows.OnlyKeys(nil)
	case outer != nil:
		return outer.Narrow(s.visibilityID(c, p), func(key []byte) (bool, error) {
			_, visible, err := s.get(c, p, string(key))
			return visible, err
		})
	}
	return &rows.Visibility{ID: s.visibilityID(c, p), Keys: func(visit func([]byte) error) error {
		scan := keyScan{snapshot: s, rights: p, collection: c, visit: visit, interrupt: interrupt}
		for _, r := range candidateRanges(c, p.Filters(), s.Parameters()) {
			if err := scan.read(r); err != nil {
				return err
			}
		}
		return nil
	}}
}

// visibilityID is empty if the visible keys depend on more than the rights and the stored documents: on the time, or on the sharding
// of the collections that edges name. It is also empty in a transaction, whose commit must validate what the rules have read.
func (s *snapshot) visibilityID(c *rows.Collection, p *policy.Collection) string {
	mayBeKey := func(path value.Path) bool { return len(path) == 0 || strings.HasPrefix(path[0], "_") }
	_, inTransaction := s.inner.(rows.Transaction)
	if inTransaction || c.Expires || strings.HasPrefix(c.Name, "_") || c.Type == rows.Edges && slices.ContainsFunc(p.ConditionFields(), mayBeKey) {
		return ""
	}
	return s.rights.Fingerprint() + " " + c.Name + " " + strconv.FormatBool(c.ChosenKeys)
}

// keyScan visits the keys of visible documents.
type keyScan struct {
	snapshot   *snapshot
	rights     *policy.Collection
	collection *rows.Collection
	visit      func(key []byte) error
	interrupt  func() error // may be nil
	steps      int
}

func (k *keyScan) read(r candidateRange) error {
	if r.index != nil {
		return k.readEntries(r)
	}
	cursor, err := k.snapshot.inner.Documents(k.collection, r.bounds)
	if err != nil {
		return err
	}
	for err == nil && cursor.Next() {
		_, visible := k.snapshot.filterRow(k.rights, cursor.Row())
		err = k.step(cursor.Row().Key, visible)
	}
	return cmp.Or(err, cursor.Err(), cursor.Close())
}

func (k *keyScan) readEntries(r candidateRange) error {
	inner, err := k.snapshot.inner.Entries(k.collection, r.index, r.bounds)
	if err != nil {
		return err
	}
	cursor := &entryCursor{EntryCursor: inner, snapshot: k.snapshot, rights: k.rights, collection: k.collection, prefixLen: visibilityPrefix(k.rights, r.index)}
	for err == nil && cursor.Next() {
		err = k.step(cursor.Key(), true)
	}
	return cmp.Or(err, cursor.Err(), cursor.Close())
}

func (k *keyScan) step(key []byte, visible bool) error {
	if k.steps++; k.steps%rowsPerInterrupt == 0 && k.interrupt != nil {
		if err := k.interrupt(); err != nil {
			return err
		}
	}
	if !visible {
		return nil
	}
	return k.visit(key)
}
