package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// When two callers create the same collection, the slower gets CollectionExists, even if the faster commits between the slower
// one's schema read and its write.
func TestCollectionCreatedAtTheSameTime(t *testing.T) {
	t.Parallel()
	f := inMemory(t, fabric.Limits{})
	change, overtaken := fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection}, nil), false
	err := f.SchemaUpdate(t.Context(), func(s *schema.Schema) ([]fabric.Write, error) {
		if !overtaken {
			overtaken = true
			create(t, f, "c", nil)
		}
		return change(s)
	})
	if fabric.CodeOf(err) != fabric.CollectionExists {
		t.Fatalf("the slower caller gets %v (%s)", err, fabric.CodeOf(err))
	}
}
