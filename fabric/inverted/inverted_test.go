package inverted

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// blocks is a store that has only what segments need.
type blocks struct {
	kv.Reader
	values map[string][]byte
}

func (b blocks) Set(key, data []byte) { b.values[string(key)] = data }
func (b blocks) Delete(key []byte)    { delete(b.values, string(key)) }
func (b blocks) Get(key []byte) ([]byte, bool, error) {
	data, found := b.values[string(key)]
	return data, found, nil
}

// index is an index of the field body, with the texts that it should have.
type index struct {
	testing.TB
	blocks    blocks
	store     Store
	manifest  Manifest
	extractor *search.Extractor
	texts     map[string]string
	scratch   Scratch
}

func newIndex(t testing.TB, cacheBytes int64) *index {
	definition, err := search.ParseIndex(value.Lazy([]byte(`{"analyzer":"text_en","fields":["body"]}`)), func(name string) (*text.Analyzer, error) {
		a, _ := text.Builtin(name)
		return a, nil
	})
	x := &index{TB: t, blocks: blocks{values: map[string][]byte{}}, texts: map[string]string{}}
	x.check(err)
	x.store, x.extractor = Store{Reader: x.blocks, Cache: blockcache.New(cacheBytes).NewSpace()}, definition.NewExtractor("c")
	return x
}

func (x *index) check(err error) {
	if x.Helper(); err != nil {
		x.Fatal(err)
	}
}

func (x *index) open() Set {
	set, err := Open(x.store, x.manifest)
	x.check(err)
	return set
}

func content(body string) []byte {
	return append(value.AppendJSON([]byte(`{"body":`), value.String(body)), '}')
}

// write replaces documents, and removes those with an empty text.
func (x *index) write(changes map[string]string) {
	keys, added, stored := slices.Sorted(maps.Keys(changes)), NewBuilder(x.extractor), x.open()
	for _, key := range keys {
		if delete(x.texts, key); changes[key] != "" {
			x.texts[key] = changes[key]
			added.Add(key, content(changes[key]))
		}
	}
	set, err := stored.Apply(x.store, keys, added)
	x.check(err)
	x.manifest = set.Save(x.store, stored, x.blocks)
}

func (x *index) merge(policy Policy) (merges int) {
	for ; ; merges++ {
		stored := x.open()
		set, merged, err := stored.Merge(x.store, policy)
		if x.check(err); !merged {
			return merges
		}
		x.manifest = set.Save(x.store, stored, x.blocks)
	}
}

func leaf(op search.Op, term string) *search.Query {
	return &search.Query{Op: op, Field: search.Field{Path: "body", Analyzer: "text_en"}, Text: term, Distance: 1, MaxTerms: 5}
}

func (x *index) hits(set Set, q *search.Query, ranked bool, page int) (all []search.Hit) {
	request := rows.TextSearch{Query: q, Scorer: &search.Scorer{K: 1.2, B: 0.75}, Ranked: ranked, Limit: page}
	for {
		hits, err := set.Search(x.store, request, &x.scratch)
		x.check(err)
		if all = append(all, hits...); len(hits) < page {
			return all
		}
		request.After = &hits[page-1]
	}
}

func randomWord(r *rand.Rand) string { return fmt.Sprint("w", r.IntN(1+r.IntN(1+r.IntN(900)))) }

func randomQuery(r *rand.Rand, depth int) *search.Query {
	if depth == 0 {
		return leaf([]search.Op{search.Term, search.Prefix, search.Fuzzy}[r.IntN(3)], randomWord(r))
	}
	q := &search.Query{Op: []search.Op{search.And, search.Or, search.Or, search.Not, search.Phrase}[r.IntN(5)]}
	q.Children = []*search.Query{randomQuery(r, depth-1), randomQuery(r, 0)}
	q.Children[1].Offset = 1
	return q
}

// The tests of package rowset compare small indexes with the naive evaluator. This one has long lists and many pages, and compares
// with a single new segment.
func TestResultsDoNotDependOnSegments(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	r, x, merges, found := rand.New(rand.NewPCG(1, 2)), newIndex(t, 64<<10), 0, 0
	for round := range 40 {
		changes := map[string]string{}
		for range r.IntN(500) {
			words := make([]string, r.IntN(12))
			for i := range words {
				words[i] = randomWord(r)
			}
			changes[fmt.Sprint("k", r.IntN(4000))] = strings.Join(words, " ")
		}
		x.write(changes)
		if merges += x.merge(Tiered); round%4 != 3 {
			continue
		}
		set, visible := x.open(), maps.Clone(x.texts)
		if round%8 == 3 {
			maps.DeleteFunc(visible, func(key, _ string) bool { return key[len(key)-1] < '4' })
			set, _ = set.Restrict(x.store, func(visit func([]byte) error) error {
				for key := range visible {
					x.check(visit([]byte(key)))
				}
				return visit([]byte("absent"))
			})
		}
		fresh := newIndex(t, 1<<20)
		fresh.write(visible)
		for i := range 20 {
			q := randomQuery(r, i%3)
			got, want := x.hits(set, q, i%2 == 0, 50+r.IntN(700)), fresh.hits(fresh.open(), q, i%2 == 0, 1<<20)
			if found += min(1, len(want)); !slices.Equal(got, want) {
				t.Fatalf("round %d, query %d: %d hits differ from the %d of one segment", round, i, len(got), len(want))
			}
		}
		sum, err := set.Checksum(x.store)
		for key, body := range visible {
			sum -= DocumentChecksum(x.extractor, key, content(body))
		}
		if sum != 0 || err != nil {
			t.Fatalf("round %d: the index differs from its documents: %v", round, err)
		}
	}
	if segments := len(x.open().parts); merges < 5 || found < 120 || segments > 12 {
		t.Errorf("%d merges, %d searches with hits, %d segments", merges, found, segments)
	}
	removals := map[string]string{}
	for key := range x.texts {
		removals[key] = ""
	}
	if x.write(removals); len(x.blocks.values) > 0 {
		t.Errorf("an empty index keeps %d blocks", len(x.blocks.values))
	}
}

// Lists of very different lengths and widths take each path of an intersection. MIN_MATCH takes none of them.
func TestConjunctionsEqualCountedUnions(t *testing.T) {
	t.Parallel()
	r, x, texts := rand.New(rand.NewPCG(3, 4)), newIndex(t, 1<<20), map[string]string{}
	for i := range 5000 {
		for word := range 9 {
			if r.IntN(1<<word) == 0 {
				texts[fmt.Sprint(i)] += strings.Repeat(fmt.Sprint(" w", word), 1+r.IntN(2)+r.IntN(500)/499*300)
			}
		}
	}
	x.write(texts)
	x.write(map[string]string{"7": "", "8": "w0 w1 w8"})
	found := 0
	for i := range 120 {
		terms := make([]*search.Query, 2+i%3/2)
		for j := range terms {
			terms[j] = leaf(search.Term, fmt.Sprint("w", r.IntN(9)))
			terms[j].Boost, terms[j].Unscored = float64(r.IntN(3))*0.7, r.IntN(6) == 0
		}
		got := x.hits(x.open(), &search.Query{Op: search.And, Children: terms, Boost: 3}, i%2 == 0, 900)
		want := x.hits(x.open(), &search.Query{Op: search.Or, Min: len(terms), Children: terms, Boost: 3}, i%2 == 0, 900)
		if found += min(1, len(want)); !slices.Equal(got, want) {
			t.Fatalf("query %d: %d hits differ from the %d of a union", i, len(got), len(want))
		}
	}
	if found < 70 {
		t.Errorf("only %d searches have hits", found)
	}
}

func TestSegmentsAreBounded(t *testing.T) {
	t.Parallel()
	x, texts := newIndex(t, 1<<20), map[string]string{}
	for i := range maxSegmentDocuments + 2 {
		texts[fmt.Sprint(i)] = "same"
	}
	x.write(texts)
	if merges, hits := x.merge(Tiered), x.hits(x.open(), leaf(search.Term, "same"), true, 40_000); merges != 0 || len(x.open().parts) != 2 || len(hits) != len(texts) {
		t.Errorf("%d merges, %d segments, %d hits", merges, len(x.open().parts), len(hits))
	}
}

func TestDeepQueriesAreRefused(t *testing.T) {
	t.Parallel()
	x, q := sample(t), leaf(search.Term, "tea")
	for range 1000 {
		q = &search.Query{Op: search.And, Children: []*search.Query{leaf(search.Term, "tea"), q}}
	}
	if _, err := x.open().Search(x.store, rows.TextSearch{Query: q, Limit: 1}, &x.scratch); !errors.Is(err, ErrTooDeep) {
		t.Error(err)
	}
}

// sample opens an index of format 1 with a: "green tea", b: "tea for tea", d: "milk", and the deleted c: "secret tea".
func sample(t testing.TB) *index {
	x := newIndex(t, 0)
	data, err := os.ReadFile("testdata/format1.txt")
	x.check(err)
	for line := range strings.Lines(string(data)) {
		name, encoded, _ := strings.Cut(strings.TrimSpace(line), " ")
		key, _ := hex.DecodeString(name)
		if block, _ := hex.DecodeString(encoded); name == "manifest" {
			x.manifest = block
		} else {
			x.blocks.Set(key, block)
		}
	}
	return x
}

func TestFormat1IsReadAndExpunged(t *testing.T) {
	t.Parallel()
	x := sample(t)
	for _, wantSecret := range []bool{true, false} {
		hits := x.hits(x.open(), leaf(search.Term, "tea"), true, 10)
		// ln(1 + 1.5/2.5) = 0.470004, for 2 of 3 documents with a mean length of 2.
		if got := fmt.Sprintf("%.6v", hits); got != "[{b 0.56658} {a 0.470004}]" || strings.Contains(fmt.Sprintf("%s", x.blocks.values), "ecret") != wantSecret {
			t.Errorf("hits %s in %q", got, x.blocks.values)
		}
		x.merge(Expunge)
	}
}

func FuzzDamagedBlocks(f *testing.F) {
	for i := range 300 {
		f.Add(uint8(i%5), uint8(i/5), byte(i*37))
	}
	f.Fuzz(func(t *testing.T, block, offset uint8, b byte) {
		x := sample(t)
		data, keys := []byte(x.manifest), slices.Sorted(maps.Keys(x.blocks.values))
		if int(block) < len(keys) {
			data = x.blocks.values[keys[block]]
		}
		data[int(offset)%len(data)] = b
		set, err := Open(x.store, x.manifest)
		if err == nil {
			q := &search.Query{Op: search.Phrase, Children: []*search.Query{leaf(search.Fuzzy, "tee"), leaf(search.Prefix, "")}}
			_, err = set.Search(x.store, rows.TextSearch{Query: q, Limit: 5}, &x.scratch)
		}
		if err == nil {
			_, _, err = set.Merge(x.store, Expunge)
		}
		if err != nil && !errors.Is(err, kv.ErrCorrupt) {
			t.Error(err)
		}
	})
}
