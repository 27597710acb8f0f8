package union

import (
	"cmp"
	"strings"

	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
)

// TermStatistics implements rows.Searcher.
func (h *hiding) TermStatistics(c *rows.Collection, x *rows.Index, q rows.TextSearch) (search.Statistics, error) {
	q.Visible = h.visibility(c, q.Visible, q.Interrupt)
	return h.Searcher.TermStatistics(c, x, q)
}

// Search implements rows.Searcher.
func (h *hiding) Search(c *rows.Collection, x *rows.Index, q rows.TextSearch) ([]search.Hit, error) {
	q.Visible = h.visibility(c, q.Visible, q.Interrupt)
	return h.Searcher.Search(c, x, q)
}

// Nearest implements rows.Searcher.
func (h *hiding) Nearest(c *rows.Collection, x *rows.Index, q rows.VectorSearch) ([]search.Hit, error) {
	q.Visible = h.visibility(c, q.Visible, q.Interrupt)
	return h.Searcher.Nearest(c, x, q)
}

// visibility takes the hidden subjects out of a restriction, which may be nil. Otherwise two regions would count their terms.
func (h *hiding) visibility(c *rows.Collection, outer *rows.Visibility, interrupt func() error) *rows.Visibility {
	if c.Placement == nil {
		return outer
	}
	if outer == nil {
		outer = &rows.Visibility{Keys: func(visit func([]byte) error) error { return visitKeys(h.Snapshot, c, visit, interrupt) }}
		if _, inTransaction := h.Snapshot.(rows.Transaction); !inTransaction && !c.Expires {
			outer.ID = "all"
		}
	}
	return outer.Narrow("without "+strings.Join(h.subjects, " "), func(key []byte) (bool, error) { return !h.hides(key), nil })
}

func visitKeys(r rows.Reader, c *rows.Collection, visit func([]byte) error, interrupt func() error) error {
	const rowsPerInterrupt = 1024
	cursor, err := r.Documents(c, rows.Bounds{})
	if err != nil {
		return err
	}
	for n := 1; err == nil && cursor.Next(); n++ {
		if err = visit(cursor.Row().Key); err == nil && interrupt != nil && n%rowsPerInterrupt == 0 {
			err = interrupt()
		}
	}
	return cmp.Or(err, cursor.Err(), cursor.Close())
}
