package query

import (
	"testing"

	"github.com/selvedge-db/selvedge/rows"
)

// fixedCount gives every collection the same number of documents.
type fixedCount struct {
	rows.Statistics
	documents int64
}

func (f fixedCount) Count(*rows.Collection) (int64, error) { return f.documents, nil }

// A cached plan must be invalidated when its collections grow. A plan for empty collections joins by nested loops, which takes
// seconds for a few thousand documents.
func TestCachedPlanIsInvalidatedWhenCollectionGrows(t *testing.T) {
	t.Parallel()
	p := &prepared{collections: []*rows.Collection{{Name: "c"}}, counts: []int64{0}}
	for documents, want := range map[int64]bool{0: true, 30: true, 500: false} {
		if got := p.timely(fixedCount{documents: documents}); got != want { // timely reports whether the cached plan still fits the sizes of its collections
			t.Errorf("with %d documents the plan is kept: %v, want %v", documents, got, want)
		}
	}
}

// A TTL index hides expired documents while it is still being built, before it is listed among the indexes. So a change of
// Expires alone must invalidate a cached plan.
func TestCachedPlanIsInvalidatedWhenExpiryIsEnabled(t *testing.T) {
	t.Parallel()
	if same(&rows.Collection{Number: 1}, &rows.Collection{Number: 1, Expires: true}) {
		t.Error("the cached plan would return expired documents")
	}
}
