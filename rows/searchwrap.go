package rows

import (
	"slices"

	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
)

// Searches returns a reader as a Searcher. A reader that is no Searcher has no views, and fails the rest with ErrNoSearch.
func Searches(r Reader) Searcher {
	if s, ok := r.(Searcher); ok {
		return s
	}
	return noSearch{}
}

type noSearch struct{}

func (noSearch) View(string) (*View, bool, error) { return nil, false, nil }

func (noSearch) Analyzer(string) (*text.Analyzer, error) { return nil, ErrNoSearch }

func (noSearch) TermStatistics(*Collection, *Index, TextSearch) (search.Statistics, error) {
	return nil, ErrNoSearch
}

func (noSearch) Search(*Collection, *Index, TextSearch) ([]search.Hit, error) {
	return nil, ErrNoSearch
}

func (noSearch) Nearest(*Collection, *Index, VectorSearch) ([]search.Hit, error) {
	return nil, ErrNoSearch
}

// SearchDefinition returns the encoded definition of an inverted or vector index, and "" for other indexes.
func (x *Index) SearchDefinition() string {
	switch {
	case x.Inverted != nil:
		return x.Inverted.Encode()
	case x.Vector != nil:
		return x.Vector.Encode()
	}
	return ""
}

// NeedsStatistics reports whether the result for one document depends on the others: by its score, or by the terms nearest to a typo.
func (s *TextSearch) NeedsStatistics() bool {
	needs := s.Scorer != nil
	s.Query.Walk(func(q *search.Query) { needs = needs || q.MatchesOnlyNearest() })
	return needs
}

// OnlyKeys returns the restriction to some keys.
func OnlyKeys(keys []string) *Visibility {
	return &Visibility{Keys: func(visit func([]byte) error) error {
		var buffer []byte
		for _, key := range keys {
			buffer = append(buffer[:0], key...)
			if err := visit(buffer); err != nil {
				return err
			}
		}
		return nil
	}}
}

// SortedKeys returns each visible key once.
func (v *Visibility) SortedKeys() (keys []string, err error) {
	err = v.Keys(func(key []byte) error {
		keys = append(keys, string(key))
		return nil
	})
	slices.Sort(keys)
	return slices.Compact(keys), err
}

// Narrow returns the restriction to those of the keys that also pass a test. id is to the test what ID is to Keys.
func (v *Visibility) Narrow(id string, test func(key []byte) (bool, error)) *Visibility {
	narrow := &Visibility{Keys: func(visit func([]byte) error) error {
		return v.Keys(func(key []byte) error {
			if ok, err := test(key); !ok {
				return err
			}
			return visit(key)
		})
	}}
	if v.ID != "" && id != "" {
		narrow.ID = v.ID + "\x00" + id
	}
	return narrow
}
