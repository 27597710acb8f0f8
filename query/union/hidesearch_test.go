package union_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/query/union"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// visibleKeys notes the keys that each search may see.
type visibleKeys struct {
	rows.Snapshot
	rows.Searcher
	seen []string
}

func (v *visibleKeys) note(visible *rows.Visibility) error {
	keys, err := visible.SortedKeys()
	v.seen = append(v.seen, keys...)
	return err
}

func (v *visibleKeys) TermStatistics(_ *rows.Collection, _ *rows.Index, q rows.TextSearch) (search.Statistics, error) {
	return nil, v.note(q.Visible)
}

func (v *visibleKeys) Search(_ *rows.Collection, _ *rows.Index, q rows.TextSearch) ([]search.Hit, error) {
	return nil, v.note(q.Visible)
}

func (v *visibleKeys) Nearest(_ *rows.Collection, _ *rows.Index, q rows.VectorSearch) ([]search.Hit, error) {
	return nil, v.note(q.Visible)
}

func TestSearchesLeaveOutMovedSubjects(t *testing.T) {
	t.Parallel()
	must := func(_ any, err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	data := memory.New()
	c := data.Create(rows.Collection{Name: "notes", Placement: &region.Placement{By: region.KeyField}})
	for _, key := range []string{"eu:an", "eu:an:1", "eu:ana", "eu:bo"} {
		must(nil, data.Put(c.Name, value.Object().With("_key", value.String(key))))
	}
	snapshot, err := data.Snapshot(t.Context())
	must(nil, err)
	inner := &visibleKeys{Snapshot: snapshot}
	hiding := rows.Searches(union.Hide(inner, []string{"eu:an"}))
	must(hiding.TermStatistics(c, nil, rows.TextSearch{}))
	must(hiding.Nearest(c, nil, rows.VectorSearch{}))
	must(hiding.Search(c, nil, rows.TextSearch{Visible: rows.OnlyKeys([]string{"eu:an:1", "eu:bo"})}))
	if want := []string{"eu:ana", "eu:bo", "eu:ana", "eu:bo", "eu:bo"}; !slices.Equal(inner.seen, want) {
		t.Errorf("got %v, want %v", inner.seen, want)
	}
}
