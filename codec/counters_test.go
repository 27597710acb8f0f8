package codec

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

// counted checks a document's stored record at the end of a simulation. Its field c, a counter with bounds, must equal the sum
// of all its deltas, even if the document was removed. The record must be settled, which means that it has no merge metadata
// left to discard. The record of a removed document must hold nothing but the counter.
func (w *model) counted(key string, rec []byte) error {
	sum := int64(0)
	for _, e := range w.entries {
		for _, op := range e.ops {
			if e.key == key && op.Kind == crdt.OpCount {
				sum += op.Number
			}
		}
	}
	d, err := DecodeDocument(rec)
	if err != nil {
		return err
	}
	if got := d.Bounded(value.Path{"c"}).Sum; got != sum {
		return fmt.Errorf("the counter holds %d, the operations add up to %d", got, sum)
	}
	if !RecordSettled(rec) || RecordHidden(rec) && string(RecordText(rec)) != "{}" {
		return fmt.Errorf("at rest the record is %q", rec)
	}
	return nil
}

// The model applies random writes at several simulated locations. A bounded counter must keep its value through folding, which
// discards a document's merge metadata once all locations have its writes.
func TestBoundedCountersOutliveFolding(t *testing.T) {
	t.Parallel()
	for seed := range modelSeeds(testsize.Of(18, 60)) {
		w := newModel(seed, noMistake)
		w.counts = true
		if err := w.run(300); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}
