package rowset

import (
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/inverted"
	"github.com/selvedge-db/selvedge/fabric/searchindex"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
)

var _ rows.Searcher = (*Snapshot)(nil)

func badSearch(c *rows.Collection, message string) error {
	return &fabric.Error{Code: fabric.BadArgument, Index: -1, Collection: c.Name, Message: message}
}

// openSearch opens an index of a type, and returns the snapshot that has its rows.
func (s *Snapshot) openSearch(c *rows.Collection, x *rows.Index, kind string, visible *rows.Visibility, interrupt func() error) (*Snapshot, *searchindex.Reader, error) {
	s, err := s.rowsOf(c)
	if err != nil {
		return nil, nil, err
	}
	r, err := s.view.OpenSearch(c.Number, x.Number, visible, interrupt)
	if err == nil && r.Type != kind {
		err = badSearch(c, "the search needs an index of the type "+kind)
	}
	return s, r, err
}

// BorrowIndexes lets later queries search the indexes that were built after the snapshot, which still see the snapshot's documents.
// It reports whether one of the builds that the snapshot has will never end.
func (s *Snapshot) BorrowIndexes() (abandoned bool) {
	collections, abandoned := s.view.BorrowIndexes(s.store.fabric.View())
	for _, c := range collections {
		if s.borrowing == nil {
			s.borrowing = map[string]*rows.Collection{}
		}
		if !s.store.hidden(c.Name) {
			s.borrowing[c.Name] = convertCollection(c)
		}
	}
	return s.parent != nil && s.parent.BorrowIndexes() || abandoned
}

// TermStatistics implements rows.Searcher.
func (s *Snapshot) TermStatistics(c *rows.Collection, x *rows.Index, request rows.TextSearch) (search.Statistics, error) {
	_, r, err := s.openSearch(c, x, rows.Inverted, request.Visible, request.Interrupt)
	if err != nil {
		return nil, err
	}
	return r.Statistics(request.Query)
}

// maxRefill bounds the pages that replace expired hits.
const maxRefill = 1 << 16

// Search implements rows.Searcher.
func (s *Snapshot) Search(c *rows.Collection, x *rows.Index, request rows.TextSearch) (shown []search.Hit, err error) {
	s, r, err := s.openSearch(c, x, rows.Inverted, request.Visible, request.Interrupt)
	if err != nil || request.Limit <= 0 {
		return nil, err
	}
	for limit, refills := request.Limit, false; ; request.Limit = 4 * min(request.Limit, maxRefill) {
		hits, err := r.Search(request)
		if errors.Is(err, inverted.ErrTooDeep) {
			return nil, badSearch(c, err.Error())
		}
		if err != nil || !c.Expires && s.view.Filter == nil && !refills && !slices.ContainsFunc(hits, isRedisHit) {
			return hits, err
		}
		refills = true
		for i, hit := range hits {
			if content, err := s.scannedContent(c, hit.Key); err != nil {
				return nil, err
			} else if content != nil {
				shown = append(shown, hit)
			}
			if request.After = &hits[i]; len(shown) == limit {
				return shown, nil
			}
		}
		if len(hits) < request.Limit {
			return shown, nil
		}
	}
}

func isRedisHit(hit search.Hit) bool { return rediskey.IsKey(hit.Key) }

// Nearest implements rows.Searcher.
func (s *Snapshot) Nearest(c *rows.Collection, x *rows.Index, request rows.VectorSearch) ([]search.Hit, error) {
	s, r, err := s.openSearch(c, x, rows.Vector, request.Visible, request.Interrupt)
	if err != nil || request.Limit <= 0 {
		return nil, err
	}
	if err := r.Vector.Validate(request.Vector); err != nil {
		return nil, badSearch(c, err.Error())
	}
	return r.Nearest(request, func(key string) ([]byte, error) { return s.scannedContent(c, key) })
}

// scannedContent returns the text of a document if a scan would show it, and else nil.
func (s *Snapshot) scannedContent(c *rows.Collection, key string) ([]byte, error) {
	row, found, err := s.Get(c, key)
	if err != nil || !found {
		return nil, err
	}
	if hidden, err := s.hides(c, row.Key, false); hidden || err != nil {
		return nil, err
	}
	return row.Text, nil
}
