package union

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
)

var _ rows.Searcher = (*Snapshot)(nil)

// View implements rows.Searcher.
func (s *Snapshot) View(name string) (*rows.View, bool, error) {
	return rows.Searches(s.Snapshot).View(name)
}

// Analyzer implements rows.Searcher.
func (s *Snapshot) Analyzer(name string) (*text.Analyzer, error) {
	return rows.Searches(s.Snapshot).Analyzer(name)
}

// TermStatistics implements rows.Searcher. It also counts the scopes that the filters of the query rule out.
func (s *Snapshot) TermStatistics(c *rows.Collection, x *rows.Index, q rows.TextSearch) (search.Statistics, error) {
	if c.Placement == nil {
		return rows.Searches(s.Snapshot).TermStatistics(c, x, q)
	}
	scopes, shared, err := s.source.StatisticsScopes(c, q.Scorer != nil)
	if err != nil {
		return nil, err
	}
	parts, err := s.open(s.table(c), scopes)
	if err != nil {
		return nil, err
	}
	targets, err := targetsOf(parts, x, q.Visible, q.Interrupt)
	if err != nil {
		return nil, err
	}
	each, err := scatter(s.source, targets, func(t target) (search.Statistics, error) { return t.TermStatistics(t.collection, t.index, t.share(q)) })
	total := search.Statistics{}
	for i, statistics := range each {
		if !shared {
			statistics = statistics.Qualify(targets[i].scope)
		}
		total.Add(statistics)
	}
	return total, err
}

// Search implements rows.Searcher.
func (s *Snapshot) Search(c *rows.Collection, x *rows.Index, q rows.TextSearch) (hits []search.Hit, err error) {
	if c.Placement == nil {
		return rows.Searches(s.Snapshot).Search(c, x, q)
	}
	if q.Statistics == nil && q.NeedsStatistics() {
		if q.Statistics, err = s.statisticsOfPage(c, x, q); err != nil {
			return nil, err
		}
	}
	targets, err := s.scanTargets(c, x, q.Visible, q.Interrupt)
	if err != nil {
		return nil, err
	}
	if q.Statistics != nil && q.Scorer == nil {
		_, shared, err := s.source.StatisticsScopes(c, false)
		if err != nil {
			return nil, err
		}
		for i := range targets {
			targets[i].qualified = !shared
		}
	}
	if !q.Ranked {
		return searchByKey(targets, q)
	}
	pages, err := scatter(s.source, targets, func(t target) ([]search.Hit, error) { return t.Search(t.collection, t.index, t.share(q)) })
	return best(pages, q.Limit), err
}

// pagedSearch is the latest search of a table, whose next page can use the same statistics.
type pagedSearch struct {
	index *rows.Index
	rows.TextSearch
}

func (s *Snapshot) statisticsOfPage(c *rows.Collection, x *rows.Index, q rows.TextSearch) (_ search.Statistics, err error) {
	latest := &s.table(c).latestSearch
	if p := latest.Load(); p != nil && q.After != nil && p.index == x && p.Query == q.Query && p.Scorer == q.Scorer && p.Visible == q.Visible {
		return p.Statistics, nil
	}
	if q.Statistics, err = s.TermStatistics(c, x, q); err == nil {
		latest.Store(&pagedSearch{x, q})
	}
	return q.Statistics, err
}

// searchByKey reads one scope after the other, because each has its own range of keys.
func searchByKey(targets []target, q rows.TextSearch) (hits []search.Hit, _ error) {
	for _, t := range targets {
		if q.Limit == 0 || q.After != nil && q.After.Key >= t.scope+";" {
			continue
		}
		page, err := t.Search(t.collection, t.index, t.share(q))
		if err != nil {
			return nil, err
		}
		hits, q.Limit = append(hits, page...), q.Limit-len(page)
	}
	return hits, nil
}

// Nearest implements rows.Searcher.
func (s *Snapshot) Nearest(c *rows.Collection, x *rows.Index, q rows.VectorSearch) ([]search.Hit, error) {
	if c.Placement == nil {
		return rows.Searches(s.Snapshot).Nearest(c, x, q)
	}
	targets, err := s.scanTargets(c, x, q.Visible, q.Interrupt)
	if err != nil {
		return nil, err
	}
	pages, err := scatter(s.source, targets, func(t target) ([]search.Hit, error) {
		share := q
		share.Visible, share.Interrupt = t.visible, t.interrupt
		return t.Nearest(t.collection, t.index, share)
	})
	return best(pages, q.Limit), err
}

func best(pages [][]search.Hit, limit int) []search.Hit {
	hits := slices.Concat(pages...)
	slices.SortFunc(hits, search.CompareRank)
	return hits[:min(len(hits), limit)]
}

// target is the index that a search reads in one scope.
type target struct {
	rows.Searcher
	scope      string
	collection *rows.Collection
	index      *rows.Index
	visible    *rows.Visibility
	interrupt  func() error
	qualified  bool // the search has separate statistics for each scope
}

func (t target) share(q rows.TextSearch) rows.TextSearch {
	q.Visible, q.Interrupt = t.visible, t.interrupt
	if t.qualified {
		q.Query, q.Statistics = q.Query.InScope(t.scope), q.Statistics.InScope(t.scope)
	}
	return q
}

func (s *Snapshot) scanTargets(c *rows.Collection, x *rows.Index, visible *rows.Visibility, interrupt func() error) ([]target, error) {
	parts, err := s.allParts(s.table(c))
	if err != nil {
		return nil, err
	}
	return targetsOf(parts, x, visible, interrupt)
}

// targetsOf gives each part its own visible keys, so that none learns the keys of another.
func targetsOf(parts []*part, x *rows.Index, visible *rows.Visibility, interrupt func() error) (targets []target, err error) {
	keys := map[string][]string{}
	if visible != nil {
		err = visible.Keys(func(key []byte) error {
			kept := string(key)
			scope, _ := region.OfKey(kept)
			keys[scope] = append(keys[scope], kept)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for _, p := range parts {
		t := target{Searcher: rows.Searches(p.Snapshot), scope: strings.TrimSuffix(p.prefix, ":"), collection: p.collection, interrupt: interrupt}
		if t.index, err = MatchIndex(p.collection, x); err != nil {
			return nil, err
		}
		if visible != nil {
			t.visible = rows.OnlyKeys(keys[t.scope])
		}
		targets = append(targets, t)
	}
	return targets, nil
}

func scatter[T any](source Source, targets []target, read func(target) (T, error)) ([]T, error) {
	scopes, results := make([]string, len(targets)), make([]T, len(targets))
	for i, t := range targets {
		scopes[i] = t.scope
	}
	err := source.Scatter(scopes, func(i int, concurrent bool) (err error) {
		t := targets[i]
		if concurrent {
			t.interrupt = nil // it belongs to the reader's goroutine
		}
		results[i], err = read(t)
		return err
	})
	if err != nil {
		return nil, err
	}
	return results, nil
}
