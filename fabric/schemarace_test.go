package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// TestCollectionCreatedAtTheSameTime: of two callers who create one collection, the slower one hears that it exists, also when the faster one
// commits between its look at the schema and its write.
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
		t.Fatalf("the slower caller hears %v (%s)", err, fabric.CodeOf(err))
	}
}
