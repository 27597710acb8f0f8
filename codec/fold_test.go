package codec

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
)

func TestFoldStampsAgreesWithFold(t *testing.T) {
	t.Parallel()
	folded := 0
	for seed := range uint64(4000) {
		r := rand.New(rand.NewPCG(seed, 5))
		doc, seen := crdt.Uniform(randomObject(r, 2), clock.Stamp{Time: clock.TimeOf(1), Origin: 1}), clock.Vector{}.With(1, clock.TimeOf(1))
		for step := range int64(4) {
			stamp, before := clock.Stamp{Time: clock.TimeOf(2 + step), Origin: clock.Origin(1 + r.IntN(2))}, seen
			if _, err := doc.Merge(stamp, seen, randomOp(r, crdt.OpKind(1+r.IntN(int(crdt.OpGive)))), constantLog{}); err != nil {
				t.Fatal(err)
			}
			seen = seen.With(stamp.Origin, stamp.Time)
			record := AppendDocument(nil, doc, crdt.Declarations{})
			for _, stable := range []clock.Vector{before, seen} {
				got := FoldStamps(record, stable)
				if got == nil {
					continue
				}
				stored, err := DecodeDocument(record)
				if err != nil || stored.Fold(stable, crdt.Declarations{}) {
					t.Fatalf("seed %d: %q is damaged or removed: %v", seed, record, err)
				}
				if want := AppendDocument(nil, stored, crdt.Declarations{}); !bytes.Equal(got, want) {
					t.Fatalf("seed %d: %q folds to %q, want %q", seed, record, got, want)
				}
				folded++
			}
		}
	}
	if folded < 500 {
		t.Errorf("only %d records were folded", folded)
	}
}
