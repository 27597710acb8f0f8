package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

// A client may still be repeating a request when its evicted location returns and commits it again.
func TestRecommitKeepsTheKeysOfClients(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	after := w.evicted.Seen().At(2)
	send := func(f *fabric.Fabric) {
		if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: w.parseWrites(`insert a {}`), Idempotency: "single"}); err != nil {
			t.Fatal(err)
		}
		receipt, err := f.CommitChunk(t.Context(), &fabric.Chunk{Writes: w.parseWrites("insert b {}\ninsert c {}"), Positions: []int{0, 1}, Idempotency: "bulk"})
		if err != nil || receipt.Outcomes[0].Err != nil || receipt.Outcomes[1].Err != nil {
			t.Fatal(receipt, err)
		}
	}
	send(w.evicted)
	w.recommitAfter(after)
	for _, key := range []string{"a", "b", "c"} {
		if got := text(t, w.survivor, "c", key); got != "{}" {
			t.Errorf("%s is %s", key, got)
		}
	}
	send(w.survivor)
}

func TestRecommitKeepsTheKeyOfAPartlyRefusedChunk(t *testing.T) {
	t.Parallel()
	for refused, key := range []string{"a", "b"} {
		w := newSalvageFixture(t)
		after := w.evicted.Seen().At(2)
		send := func(f *fabric.Fabric) []fabric.Outcome {
			receipt, err := f.CommitChunk(t.Context(), &fabric.Chunk{Writes: w.parseWrites("insert a {\"v\":1}\ninsert b {\"v\":1}"), Positions: []int{0, 1}, Idempotency: "bulk"})
			if err != nil {
				t.Fatal(err)
			}
			return receipt.Outcomes
		}
		send(w.evicted)
		if _, err := w.survivor.Commit(t.Context(), fabric.Transaction{Writes: w.parseWrites("insert " + key + ` {"v":2}`)}); err != nil {
			t.Fatal(err)
		}
		w.recommitAfter(after)
		repeat := send(w.survivor)
		kept := repeat[1-refused]
		if kept.Err != nil || fabric.CodeOf(repeat[refused].Err) != fabric.KeyExists {
			t.Fatalf("%s was refused: %+v", key, repeat)
		}
		if stored, _, err := w.survivor.Get(t.Context(), "c", kept.Result.Key); err != nil || stored.Rev() != kept.Result.Rev {
			t.Errorf("the repeat has the revision %s, want %s: %v", kept.Result.Rev, stored.Rev(), err)
		}
	}
}
