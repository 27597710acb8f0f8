package searchindex

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func TestSearchesAreRefusedUntilRoundsCatchUp(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	definition, err := search.DecodeIndex(`{"index":{"fields":["a"]}}`)
	check(err)
	db := memory.New(memory.Options{})
	x := Index{Index: &schema.Index{Inverted: definition, Ready: true}, Collection: &schema.Collection{}, Keys: layout.NewKeys(1),
		Cache: blockcache.New(blockcache.DefaultBytes).NewSpace()}
	store := func(puts ...sequencer.Put) {
		b := db.NewBatch()
		for _, put := range puts {
			b.Set(put.Key, put.Value)
		}
		_, err := db.Apply(b)
		check(err)
	}
	for serial := uint64(1); serial <= 3; serial++ {
		r, err := x.Open(Snapshot{Committed: db, Current: db}, nil, nil)
		check(err)
		r.version.bytes = maxPendingBytes + 1 // as after many large documents
		store(sequencer.Put{Key: x.entryKey(pendingSpace, serial), Value: x.Entry(Removed, "k").Value})
		for range 2 { // the second search finds the refusal of the first
			if _, err := x.Open(r.Snapshot, nil, nil); !errors.Is(err, ErrBehind) {
				t.Fatalf("entry %d: got %v, want ErrBehind", serial, err)
			}
		}
		r.version.bytes = 0 // so that the history still fits into the cache
		round, err := x.Plan(db, Task{})
		check(err)
		store(round.Puts...)
	}
}
