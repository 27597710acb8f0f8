package vectors

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func metrics() []search.Metric { return []search.Metric{search.Cosine, search.L2, search.InnerProduct} }

// fixture is an index and the documents that it should equal.
type fixture struct {
	Index
	t         testing.TB
	db        kv.DB
	documents map[string][]float64
	written   int // bytes
	reads     int // of documents
}

func newFixture(t testing.TB, metric search.Metric, dimension int) *fixture {
	f := &fixture{t: t, db: memory.New(memory.Options{}), documents: map[string][]float64{}}
	f.Index = Index{Definition: &search.VectorIndex{Metric: metric, Dimension: dimension}, Prefix: []byte("i")}
	f.Cache = blockcache.New(blockcache.DefaultBytes).NewSpace()
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// writes is a Writer. A deleted key has nil.
type writes map[string][]byte

func (w writes) Delete(key []byte) { w.Set(key, nil) }

func (w writes) Set(key, value []byte) {
	if _, twice := w[string(key)]; twice {
		panic(fmt.Sprintf("%q is written twice", key))
	}
	w[string(key)] = value
}

func (f *fixture) apply(w writes) {
	batch := f.db.NewBatch()
	for key, value := range w {
		if f.written += len(key) + len(value); value == nil {
			batch.Delete([]byte(key))
		} else {
			batch.Set([]byte(key), value)
		}
	}
	_, err := f.db.Apply(batch)
	f.must(err)
}

func (f *fixture) merge(changes []Change, roundSize int) {
	for round := range slices.Chunk(changes, roundSize) {
		for i, c := range round {
			round[i].Fresh = c.Vector != nil && f.documents[c.Key] == nil
			if f.documents[c.Key] = c.Vector; c.Vector == nil {
				delete(f.documents, c.Key)
			}
		}
		w := writes{}
		f.must(f.Merge(f.db, round, w))
		f.apply(w)
	}
}

func (f *fixture) purge() {
	for more := true; more; {
		var err error
		w := writes{}
		more, err = f.Purge(f.db, w)
		f.must(err)
		f.apply(w)
	}
}

func (f *fixture) dump() writes {
	it, err := f.db.Scan(nil, nil)
	f.must(err)
	all := writes{}
	for it.Next() {
		all.Set(it.Key(), slices.Clone(it.Value()))
	}
	f.must(it.Close())
	return all
}

func (f *fixture) checkKeys() {
	f.t.Helper()
	var keys []string
	f.must(f.Keys(f.db, func(key string) { keys = append(keys, key) }))
	if slices.Sort(keys); !slices.Equal(keys, slices.Sorted(maps.Keys(f.documents))) {
		f.t.Fatalf("the %d keys of the index differ from the %d documents", len(keys), len(f.documents))
	}
}

func (f *fixture) request(vector []float64, limit int, accept func([]byte) bool) Request {
	return Request{Vector: vector, Limit: limit, Accept: accept, Exact: func(key string) (float64, bool, error) {
		if f.reads++; f.documents[key] == nil {
			return 0, false, nil
		}
		return f.Definition.Metric.Score(vector, f.documents[key]), true, nil
	}}
}

// search returns the hits of the index and of a comparison with every document.
func (f *fixture) search(vector []float64, limit int, accept func([]byte) bool) (got, want []search.Hit) {
	got, err := f.Nearest(f.db, f.request(vector, limit, accept))
	f.must(err)
	for key, v := range f.documents {
		if accept != nil && !accept([]byte(key)) {
			continue
		}
		hit := search.Hit{Key: key, Score: f.Definition.Metric.Score(vector, v)}
		if len(want) < limit || hit.Score >= want[limit-1].Score {
			at, _ := slices.BinarySearchFunc(want, hit, search.CompareRank)
			want = slices.Insert(want, at, hit)[:min(limit, len(want)+1)]
		}
	}
	if len(got) != len(want) || !slices.IsSortedFunc(got, search.CompareRank) {
		f.t.Fatalf("got %d hits, want %d in order", len(got), len(want))
	}
	return got, want
}

func (f *fixture) recall(next source, queries int, accept func([]byte) bool) float64 {
	found := 0
	for range queries {
		got, want := f.search(next(), 10, accept)
		for _, hit := range got {
			if hit.Score >= want[9].Score {
				found++
			}
		}
	}
	return float64(found) / float64(10*queries)
}

// source makes vectors of one distribution.
type source func() []float64

func seeded() *rand.Rand { return rand.New(rand.NewPCG(1, 2)) }

// changes gives a vector to every step-th of n keys.
func (next source) changes(n, step int) (changes []Change) {
	for i := 0; i < n; i += step {
		changes = append(changes, Change{Key: fmt.Sprintf("%07d", i), Vector: next()})
	}
	return changes
}

func removals(n, step int) []Change { return source(func() []float64 { return nil }).changes(n, step) }

func gaussian(dimension int, mean, deviation float64) source {
	random := seeded()
	return func() []float64 {
		v := make([]float64, dimension)
		for i := range v {
			v[i] = mean + deviation*random.NormFloat64()
		}
		return v
	}
}

// topics makes overlapping groups of vectors of different lengths. The variance of element i falls as i to the power of -decay.
func topics(dimension, count int, decay float64) source {
	random, noise := seeded(), gaussian(dimension, 0, 1)
	centres, weights := noise.changes(count, 1), make([]float64, dimension)
	for i := range weights {
		weights[i] = math.Pow(float64(i+1), -decay/2)
	}
	return func() []float64 {
		v, length := noise(), math.Exp(0.2*random.NormFloat64())
		for i, c := range centres[random.IntN(count)].Vector {
			v[i] = (c + 0.8*v[i]) * weights[i] * length
		}
		return v
	}
}

// withCopies makes every third vector the same.
func withCopies(next source) source {
	same, n := next(), 0
	return func() []float64 {
		if n++; n%3 == 0 {
			return same
		}
		return next()
	}
}
