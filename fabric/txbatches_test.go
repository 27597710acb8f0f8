package fabric_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

func TestRecommitRefusesABatchOfAQuery(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	w.onBoth(func(f *fabric.Fabric) {
		if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: reserved.Application, Type: fabric.DocumentCollection, System: true}, nil); err != nil {
			t.Fatal(err)
		}
	})
	sent := w.evicted.Seen().At(2)
	commit(t, w.evicted, append(w.parseWrites(`insert a {"x":1}`), fabric.NewWrite(fabric.Upsert, reserved.Application, fabric.BatchCheckpointPrefix+"q", parse(t, `{}`)))...)
	if outcomes := w.recommitAfter(sent); !slices.Equal(outcomes, []fabric.RecommitOutcome{fabric.RecommitRefused}) || w.conflicts() == "" {
		t.Errorf("the outcome is %v, with the conflicts %q", outcomes, w.conflicts())
	}
}
