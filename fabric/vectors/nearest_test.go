package vectors

import (
	"cmp"
	"errors"
	"flag"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/search"
)

var recallVectors = flag.Int("recall.vectors", 0, "test recall with this many vectors, and every metric on every distribution")

func oneInTen(key []byte) bool { return key[len(key)-2] == '3' }

func TestRecall(t *testing.T) {
	t.Parallel()
	n := cmp.Or(*recallVectors, 10000)
	for m, metric := range metrics() {
		for i, c := range []struct {
			name string
			next source
		}{
			{"topics", topics(64, n/100, 0)},
			{"sorted", topics(48, 100, 1)},
			{"copies", withCopies(topics(48, 100, 1))},
			{"unclustered", gaussian(48, 0, 1)},
			{"offset", gaussian(20, 1000, 1)},
			{"plane", gaussian(2, 0, 1)},
		} {
			if *recallVectors == 0 && i%3 != m {
				continue
			}
			t.Run(c.name+"/"+metric.String(), func(t *testing.T) {
				t.Parallel()
				f, changes := newFixture(t, metric, len(c.next())), c.next.changes(n, 1)
				if c.name == "sorted" {
					slices.SortFunc(changes, func(a, b Change) int { return cmp.Compare(a.Vector[0], b.Vector[0]) })
				}
				f.merge(changes, n/40)
				recalls := []float64{f.recall(c.next, 30, nil), f.recall(c.next, 30, oneInTen)}
				f.merge(c.next.changes(n, 2), n/10)
				recalls = append(recalls, f.recall(c.next, 30, nil))
				t.Logf("recall %.3f when built, filtered and half replaced; %d documents read per search", recalls, f.reads/90)
				if slices.Min(recalls) < 0.95 || f.reads/90 > 50 {
					t.Error("want a recall of 0.95 from at most 50 documents")
				}
				f.checkKeys()
			})
		}
	}
}

func TestSmallIndexIsExact(t *testing.T) {
	t.Parallel()
	random := seeded()
	grid := func() []float64 { return []float64{1, float64(random.IntN(5)), float64(random.IntN(5) - 2)} }
	for _, metric := range metrics() {
		for i, next := range []source{
			grid, gaussian(1, 0, 1), withCopies(gaussian(130, 0, 1)), gaussian(9, 0, 1e14), gaussian(9, 0, 1e-22), gaussian(9, 0, 1e-50), gaussian(9, 1e9, 1),
		} {
			f := newFixture(t, metric, len(next()))
			f.merge(next.changes(exactVectors, 1), 900)
			for _, limit := range []int{1, 10, 77} {
				delete(f.documents, removals(limit, 1)[limit-1].Key)
				if got, want := f.search(next(), limit, nil); !slices.Equal(got, want) {
					t.Errorf("%v, source %d: got %v, want %v", metric, i, got, want)
				}
			}
		}
	}
}

// The two indexes stand for locations that got the same vectors in another order.
func TestAllProbesAreExact(t *testing.T) {
	t.Parallel()
	for _, metric := range metrics() {
		next := gaussian(48, 0, 1)
		changes := next.changes(2*exactVectors, 1)
		here, there := newFixture(t, metric, 48), newFixture(t, metric, 48)
		here.merge(changes, 500)
		slices.Reverse(changes)
		there.merge(changes, 700)
		for range 4 {
			vector := next()
			_, want := here.search(vector, 1200, nil)
			for i, limit := range []int{10, 20, 100, 1200} {
				f := []*fixture{here, there}[i%2]
				q := f.request(vector, limit, nil)
				q.Probes = search.AllProbes
				got, err := f.Nearest(f.db, q)
				f.must(err)
				if !slices.EqualFunc(got, want[:limit], func(a, b search.Hit) bool { return a.Key == b.Key }) {
					t.Errorf("%v: the first %d hits are not the nearest", metric, limit)
				}
			}
		}
	}
}

func TestLimitIsFilled(t *testing.T) {
	t.Parallel()
	f, next := newFixture(t, search.L2, 12), withCopies(topics(12, 20, 0))
	f.Cache = blockcache.New(10000).NewSpace()
	f.search(next(), 10, nil)
	f.merge(next.changes(6000, 1), 6000)
	f.search(next(), 1500, nil)
	f.search(next(), 100000, oneInTen)
	f.search(next(), 10, func(key []byte) bool { return string(key) < "0000012" })
	for _, c := range removals(5985, 1) {
		delete(f.documents, c.Key)
	}
	f.search(next(), 10, nil)
	f.search(next(), 20, nil)
}

func TestProbesChooseTheEffort(t *testing.T) {
	t.Parallel()
	f, next := newFixture(t, search.L2, 2), gaussian(2, 0, 1)
	f.merge(next.changes(10000, 1), 10000)
	q := f.request(next(), 10, nil)
	steps := func(probes int) (n int) {
		q.Probes, q.Interrupt = probes, func() error { n++; return nil }
		_, err := f.Nearest(f.db, q)
		f.must(err)
		return n
	}
	if few, usual, all := steps(2), steps(1), steps(1000); few >= usual || usual >= all {
		t.Errorf("%d steps for two probes, %d by default, %d for all", few, usual, all)
	}
}

func TestErrorsEndASearch(t *testing.T) {
	t.Parallel()
	f, next, failure := newFixture(t, search.L2, 3), gaussian(3, 0, 1), errors.New("failure")
	f.merge(next.changes(5, 1), 5)
	for _, q := range []Request{
		{Vector: next(), Limit: 1, Interrupt: func() error { return failure }},
		{Vector: next(), Limit: 1, Exact: func(string) (float64, bool, error) { return 0, false, failure }},
	} {
		if _, err := f.Nearest(f.db, q); !errors.Is(err, failure) {
			t.Errorf("got %v", err)
		}
	}
	if _, err := f.Nearest(f.db, f.request(make([]float64, 100), 1, nil)); err == nil {
		t.Error("a vector of another length was accepted")
	}
}
