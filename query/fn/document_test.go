package fn_test

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

func randomObject(random *rand.Rand, depth int) value.Value {
	out := value.Object()
	for range random.IntN(4) {
		v := []value.Value{value.Null(), value.Int(random.Int64N(100)), value.Array()}[random.IntN(3)]
		if depth > 0 && random.IntN(8) > 0 {
			v = randomObject(random, depth-1)
		}
		out = out.With(strconv.Itoa(random.IntN(3)), v)
	}
	return out
}

func TestMergeRecursiveGoesFromFirstToLast(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		docs, want := make([]value.Value, random.IntN(40)), value.Object()
		for i := range docs {
			docs[i] = randomObject(random, 3)
			want = value.MergePatch(want, docs[i], true, true)
		}
		if got := fn.Call(testContext(&warnings{}), "MERGE_RECURSIVE", []value.Value{value.Array(docs...)}); !value.Identical(got, want) {
			t.Fatalf("%s gives %s, want %s", docs, got, want)
		}
	}
}

func TestMergeRecursiveCanBeCancelled(t *testing.T) {
	t.Parallel()
	docs := make([]value.Value, 5000)
	for i := range docs {
		docs[i] = value.Object().With("a", value.Object().With(strconv.Itoa(i), value.Null()))
	}
	var w warnings
	c := testContext(&w)
	c.Check = func() error { return errNoRoom }
	if fn.Call(c, "MERGE_RECURSIVE", docs); !errors.Is(w.failed, errNoRoom) {
		t.Errorf("ended with %v, want %v", w.failed, errNoRoom)
	}
}
