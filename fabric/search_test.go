package fabric_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	analysis "github.com/selvedge-db/selvedge/text"
)

// searchSpecs returns an inverted index of the field text, and a vector index of v.
func searchSpecs(t testing.TB) []fabric.IndexSpec {
	words, err := search.ParseIndex(parse(t, `{"fields":["text"],"analyzer":"text_en"}`), func(name string) (*analysis.Analyzer, error) {
		a, _ := analysis.Builtin(name)
		return a, nil
	})
	noError(t, err)
	near, err := search.ParseVectorIndex(parse(t, `{"fields":["v"],"params":{"metric":"l2","dimension":2}}`))
	noError(t, err)
	return []fabric.IndexSpec{{Name: "words", Type: "inverted", Fields: words.Paths(), Search: words.Encode()},
		{Name: "near", Type: "vector", Fields: near.Paths(), Search: near.Encode()}}
}

func checkSearchIndex(t testing.TB, v *fabric.View, who string, c *fabric.Collection, x *fabric.Index) {
	t.Helper()
	r, err := v.OpenSearch(c.Number, x.Number, nil, nil)
	noError(t, err)
	if discrepancy, err := r.Discrepancy(); discrepancy != 0 || err != nil {
		t.Fatalf("%s: index %s differs from the documents: %v", who, x.Name, err)
	}
}

func searchPrefix(t testing.TB, v *fabric.View, prefix string, visible *rows.Visibility) []search.Hit {
	c, _ := v.Collection("docs")
	x, _ := c.IndexNamed("words")
	r, err := v.OpenSearch(c.Number, x.Number, visible, nil)
	noError(t, err)
	hits, err := r.Search(rows.TextSearch{Query: &search.Query{Op: search.Prefix, Field: search.Field{Path: "text", Analyzer: "text_en"}, Text: prefix},
		Scorer: &search.Scorer{K: 1.2, B: 0.75}, Ranked: true, Limit: 1000})
	noError(t, err)
	return hits
}

func (r *replica) writeSearchable(random *rand.Rand) {
	for range 1 + random.IntN(12) {
		doc := []string{fmt.Sprintf(`{"text":"w%d w%d","v":[%d,1]}`, random.IntN(9), random.IntN(3), random.IntN(99)), `{"v":null}`, `{"text":"w1"}`,
			fmt.Sprintf(`{"at":%d}`, r.wall/1000)}[max(0, random.IntN(7)-3)]
		w := write(r.t, []fabric.WriteOp{fabric.Upsert, fabric.UpsertPatch, fabric.UpsertPatch, fabric.Remove}[random.IntN(4)], "docs", fmt.Sprint(random.IntN(40)), doc)
		w.IgnoreAbsent = true
		r.must(w)
	}
}

// upkeepUnsynced does one round that a crash can undo.
func (r *replica) upkeepUnsynced() {
	r.core.Begin()
	_, err := r.core.Upkeep(r.wall)
	noError(r.t, err)
	r.seal()
}

// Locations write apart, expire, truncate, crash in rounds, and join during builds. replica.digest compares each index with its documents.
func TestSearchIndexesFollowTheirDocuments(t *testing.T) {
	t.Parallel()
	found := 0
	for seed := range testsize.Of[uint64](8, 300) {
		random, all := rand.New(rand.NewPCG(seed, 1)), []*replica{newReplica(t, "a", 1), newReplica(t, "b", 2)}
		a := all[0]
		a.round, all[1].round = 3, 5
		a.found()
		a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2}, nil))
		a.mustSchema(fabric.CreateIndex("docs", fabric.IndexSpec{Type: "ttl", Fields: []string{"at"}, ExpireAfter: 2}, &fabric.Index{}))
		a.join(all[1])
		a.deferTruncations()
		for step := range 100 {
			r := all[random.IntN(len(all))]
			switch n := random.IntN(30); {
			case step == 20:
				for _, spec := range searchSpecs(t) {
					a.mustSchema(fabric.CreateIndex("docs", spec, &fabric.Index{}))
				}
				a.upkeepUnsynced()
				a.writeSearchable(random)
				all = append(all, newReplica(t, "c", 3))
				all[2].wall = a.wall
				a.join(all[2])
			case n < 14:
				r.writeSearchable(random)
			case n < 25:
				if r.upkeepUnsynced(); n > 21 {
					r.crash()
				}
				r.sync()
			case n < 27:
				exchange(all)
			case n < 29:
				for _, r := range all {
					r.wall += 5000
				}
				replicateAndMaintain(all)
			default:
				r.truncateNow("docs")
			}
			r.digest(r.wall + 60_000)
		}
		for range 3 { // until all have deleted what has expired
			for _, r := range all {
				r.wall += 60_000
			}
			replicateAndMaintain(all)
		}
		var want []search.Hit
		for _, r := range all {
			v := r.core.NewView(r.wall)
			got := searchPrefix(t, v, "w", nil)
			if noError(t, v.Close()); r == a {
				want, found = got, found+len(got)
			} else if !slices.Equal(got, want) || r.digest(r.wall).Hash != a.digest(r.wall).Hash {
				t.Fatalf("seed %d: %s finds %v, and a finds %v", seed, r.name, got, want)
			}
		}
	}
	if found == 0 {
		t.Error("no search has found anything")
	}
}

func TestPurgeRewritesSearchIndexes(t *testing.T) {
	t.Parallel()
	g := newPurgeRegion(t, true)
	for i := range 10 {
		g.a.must(put(t, "people", fmt.Sprint("eu:kept:", i), `{"text":"walking","v":[1,2],"credit":0}`))
	}
	g.a.must(put(t, "people", "eu:canary:1", `{"text":"quarrelling","v":[7,9],"credit":0}`))
	for _, spec := range searchSpecs(t) {
		g.a.mustSchema(fabric.CreateIndex("people", spec, &fabric.Index{}))
	}
	g.advanceTime(1)
	g.closeSubject()
	g.advanceTime(1)
	g.removeDocuments()
	g.advanceTime(1)
	for _, r := range g.all {
		if !strings.ContainsRune(g.spacesWith(r, "quarrel"), layout.Indexes) {
			t.Error("the stem has left the index before the purge")
		}
		if g.expectPurged(r); g.spacesWith(r, "quarrel") != "" {
			t.Errorf("the stem is still in %q", g.spacesWith(r, "quarrel"))
		}
	}
}

func searchableFabric(t *testing.T) *fabric.Fabric {
	f := openOn(t, memory.New(memory.Options{}), fabric.Limits{})
	create(t, f, "docs", nil)
	commit(t, f, put(t, "docs", "old", `{"text":"tea","v":[1,2,3]}`))
	for _, spec := range searchSpecs(t) {
		_, _, err := f.CreateIndex(t.Context(), "docs", spec)
		noError(t, err)
	}
	return f
}

func TestSearchIndexesRefuseWhatTheyCannotTake(t *testing.T) {
	t.Parallel()
	f := searchableFabric(t)
	for want, doc := range map[string]string{"index near": `{"v":[1]}`, "index words": `{"text":"` + strings.Repeat("long ", 400_000) + `"}`} {
		if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{put(t, "docs", "k", doc)}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20s: %v", doc, err)
		}
	}
	commit(t, f, write(t, fabric.Update, "docs", "old", `{"n":1}`)) // its vector is older than the index
}

func TestPendingEntriesAreMergedInTheBackground(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := searchableFabric(t)
		for round := range 3 {
			commit(t, f, put(t, "docs", fmt.Sprint(round), `{"text":"tea","v":[1,2]}`))
			before, _ := f.SearchBacklog()
			time.Sleep(2 * time.Second)
			if after, err := f.SearchBacklog(); before != 2 || after != 0 || err != nil {
				t.Errorf("round %d: %d entries were pending, and %d still are: %v", round, before, after, err)
			}
			time.Sleep(time.Minute + 77*time.Millisecond)
		}
	})
}

func TestSearchInATransactionReadsTheWholeIndex(t *testing.T) {
	t.Parallel()
	f := searchableFabric(t)
	for i, concurrent := range []string{`{"n":1}`, `{"text":"milk"}`} {
		tx, err := f.Begin(fabric.TxOptions{})
		noError(t, err)
		_, err = tx.Write(put(t, "docs", fmt.Sprint(i), `{"text":"own"}`))
		if noError(t, err); len(searchPrefix(t, tx.View(), "own", nil)) != i+1 {
			t.Error("the transaction does not find its write")
		}
		commit(t, f, write(t, fabric.Update, "docs", "old", concurrent))
		noError(t, f.MergeSearch(t.Context()))
		if _, err = tx.Commit(t.Context(), fabric.TxCommit{}); (err != nil) != (i == 1) {
			t.Errorf("beside %s: %v", concurrent, err)
		}
		noError(t, tx.Rollback())
	}
}

func TestVisibleRowsAreCachedUntilTheCollectionChanges(t *testing.T) {
	t.Parallel()
	f, listings := searchableFabric(t), 0
	create(t, f, "other", nil)
	visible := &rows.Visibility{ID: "rule", Keys: func(visit func([]byte) error) error { listings++; return visit([]byte("old")) }}
	for i, collection := range []string{"other", "other", "docs", "other"} {
		commit(t, f, write(t, fabric.UpsertPatch, collection, "old", fmt.Sprintf(`{"owner":%d}`, i)))
		v := f.View()
		if hits := searchPrefix(t, v, "tea", visible); len(hits) != 1 || listings != 1+i/2 {
			t.Errorf("step %d: %v after %d listings", i, hits, listings)
		}
		noError(t, v.Close())
	}
}
