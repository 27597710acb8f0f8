package intern

import (
	"math/rand/v2"
	"testing"
)

func TestTableNumbersLikeAMap(t *testing.T) {
	t.Parallel()
	var table, batched Table
	var batch List
	var wanted [BatchSize]uint32
	r, numbers := rand.New(rand.NewPCG(1, 1)), map[string]uint32{}
	for range 30_000 {
		text := make([]byte, r.IntN(14))
		for i := range text {
			text[i] = byte(r.IntN(2)) // so that texts of different lengths have equal digests
		}
		want, known := numbers[string(text)]
		if !known {
			want = uint32(len(numbers))
			numbers[string(text)] = want
		}
		if got, isNew := table.Number(text); got != want || isNew == known || string(table.Text(got)) != string(text) {
			t.Fatalf("%q has the number %d (new: %v), want %d", text, got, isNew, want)
		}
		wanted[batch.Len()] = want
		if batch.Append(append(text, "spare capacity"...)[:len(text)]); batch.Len() == BatchSize {
			if got := batched.NumberAll(&batch); got != wanted {
				t.Fatalf("a batch has the numbers %v, want %v", got, wanted)
			}
			batch.Reset()
		}
	}
}
