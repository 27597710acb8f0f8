package fabric_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// The increments merge and the checkpoints are equal, so nothing else would keep the batch from counting twice.
func TestRecommitRefusesABatchThatWasRepeated(t *testing.T) {
	t.Parallel()
	for prefix, want := range map[string]fabric.RecommitOutcome{
		fabric.BatchCheckpointPrefix: fabric.RecommitRefused, fabric.MigrationCheckpointPrefix: fabric.RecommitRefused, "other:": fabric.RecommitDone,
	} {
		w := newSalvageFixture(t)
		w.recommit.IsSystemCollection = func(string) bool { return false } // a location recommits reserved.Application
		batch := func(f *fabric.Fabric, write, checkpoint string) {
			commit(t, f, append(w.parseWrites(write), fabric.NewWrite(fabric.Upsert, reserved.Application, prefix+"m", parse(t, checkpoint)))...)
		}
		w.onBoth(func(f *fabric.Fabric) {
			if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: reserved.Application, Type: fabric.DocumentCollection, System: true}, nil); err != nil {
				t.Fatal(err)
			}
			batch(f, `insert a {"n":0}`, `{"json":"1"}`)
		})
		sent := w.evicted.Seen().At(2)
		w.onBoth(func(f *fabric.Fabric) { batch(f, `update a {"n":1}`, `{"json":"2"}`) })
		if outcomes := w.recommitAfter(sent); !slices.Equal(outcomes, []fabric.RecommitOutcome{want}) || (w.conflicts() == "") != (want == fabric.RecommitDone) {
			t.Errorf("%s the outcome is %v, with the conflicts %q", prefix, outcomes, w.conflicts())
		}
	}
}
