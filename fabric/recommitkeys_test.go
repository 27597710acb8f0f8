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
