package keyindex_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Each run grows a tree to three levels or more, and empties it again, in batches.
func TestTreeAgreesWithASortedSlice(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		size    int
		add     func(rng *rand.Rand, n int) string
		removal func(rng *rand.Rand, size int) int
	}{
		"set":   {6000, func(rng *rand.Rand, _ int) string { return fmt.Sprint(rng.Uint64()) }, (*rand.Rand).IntN},
		"queue": {6000, func(_ *rand.Rand, n int) string { return fmt.Sprintf("%09d", n) }, func(*rand.Rand, int) int { return 0 }},
		"long":  {300, func(rng *rand.Rand, n int) string { return strings.Repeat("a", rng.IntN(9000)) + fmt.Sprint(n) }, (*rand.Rand).IntN},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rng, db, key := rand.New(rand.NewPCG(1, 2)), memory.New(memory.Options{}), rediskey.DigestOf("k")
			index := keyindex.Index{Reader: db, Keys: layout.NewKeys(1), Collection: 9}
			var model []string
			for n, additions := 0, 8; n == 0 || len(model) > 0; {
				update := keyindex.Update{Index: index}
				for range 1 + rng.IntN(c.size/10) {
					change := keyindex.Change{Key: key, Type: rediskey.List}
					if n++; rng.IntN(10) < additions {
						change.After.SortKey = c.add(rng, n)
						at, _ := slices.BinarySearch(model, change.After.SortKey)
						model = slices.Insert(model, at, change.After.SortKey)
					} else if len(model) > 0 {
						at := c.removal(rng, len(model))
						change.Before.SortKey = model[at]
						model = slices.Delete(model, at, at+1)
					}
					must(t, update.Apply(&change))
				}
				batch := db.NewBatch()
				_, err := update.Flush(batch)
				must(t, err)
				_, err = db.Apply(batch)
				must(t, err)
				if compare(t, &index, key, model, rng); len(model) > c.size {
					additions = 1
				}
			}
			it, err := db.Scan(layout.Prefix(1), layout.Prefix(2))
			must(t, err)
			for it.Next() {
				if len(it.Key()) > len(index.Keys.RedisSpace(9))+1 { // only the count stays
					t.Errorf("the empty index has the record %q", it.Key())
				}
			}
			must(t, it.Close())
		})
	}
}

func compare(t *testing.T, index *keyindex.Index, key rediskey.Digest, model []string, rng *rand.Rand) {
	t.Helper()
	head, err := index.Head(key)
	must(t, err)
	tree, err := index.Tree(key, rediskey.List, &head)
	must(t, err)
	at := rng.IntN(len(model) + 1)
	var got []string
	collect := func(key string) bool { got = append(got, key); return true }
	must(t, tree.Range(int64(at-1), true, collect))
	slices.Reverse(got)
	must(t, tree.Range(int64(at), false, collect))
	if !slices.Equal(got, model) || head.Sizes[rediskey.List] != int64(len(model)) {
		t.Fatalf("the tree lists %d and counts %d of %d entries", len(got), head.Sizes[rediskey.List], len(model))
	}
	want := uint64(0)
	for _, entry := range model {
		want += keyindex.Entry{SortKey: entry}.Checksum(key, rediskey.List)
	}
	if sum, err := index.Checksum(func() error { return nil }); err != nil || sum != want {
		t.Fatalf("the checksum, which covers all ranks, is %x, want %x; %v", sum, want, err)
	}
}
