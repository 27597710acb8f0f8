package rowset_test

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/naive"
	"github.com/selvedge-db/selvedge/query/querytest"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

var randomSearches = flag.Int("searches", 2000, "the number of random searches")

// library is a fabric with search indexes and views, and an engine that queries it.
type library struct {
	*world
	engine *query.Engine
}

func newLibrary(t testing.TB) *library {
	l := &library{newWorld(t), query.New(query.Config{Clock: env.RealClock(), Random: env.Seeded(1)})}
	l.collection(fabric.CollectionSpec{Name: reserved.Views, System: true})
	return l
}

// searchIndex reads the body of an index, or a link if the name is that of one.
func (l *library) searchIndex(name, body string) fabric.IndexSpec {
	l.Helper()
	if strings.Contains(body, `"metric"`) {
		x, err := search.ParseVectorIndex(parse(l, body))
		l.check(err)
		return fabric.IndexSpec{Name: name, Type: rows.Vector, Fields: x.Paths(), Search: x.Encode()}
	}
	read := search.ParseIndex
	if strings.HasPrefix(name, "_link_") {
		read = search.ParseLink
	}
	x, err := read(parse(l, body), rows.Searches(l.snapshot()).Analyzer)
	l.check(err)
	return fabric.IndexSpec{Name: name, Type: rows.Inverted, Fields: x.Paths(), Search: x.Encode()}
}

// view sets a view. A link is collection/index.
func (l *library) view(name string, links ...string) {
	v := &rows.View{Type: "search-alias"}
	for _, link := range links {
		collection, index, _ := strings.Cut(link, "/")
		v.Links = append(v.Links, rows.Link{Collection: collection, Index: index})
	}
	l.put(reserved.Views, name, rowset.EncodeView(v, value.Object()).String())
}

type searchResult struct {
	rows     value.Value
	stats    query.Stats
	warnings []query.Warning
	err      error
}

func (l *library) run(r query.Request) searchResult {
	r.Fabric, r.Store = "f", l.store
	x, err := l.engine.Start(l.ctx, r)
	if err != nil {
		return searchResult{err: err}
	}
	defer func() { _ = x.Close() }()
	list, _, err := x.Values(l.ctx, math.MaxInt32)
	return searchResult{value.Array(list...).Clone(), x.Stats(), x.Warnings(), err}
}

// searchTrial compares the engine with the naive evaluator while the documents change.
type searchTrial struct {
	*library
	generator          *querytest.Searches
	random             *rand.Rand
	mutant             string
	searches, withRows int
	ownWrites          int           // of the transaction in which the round searches
	former             rows.Snapshot // the state before the removals of the round
}

func newSearchTrial(t *testing.T, seed uint64, mutant string) *searchTrial {
	s := &searchTrial{library: newLibrary(t), generator: querytest.NewSearches(seed), random: rand.New(rand.NewPCG(seed, 2)), mutant: mutant}
	indexes := []fabric.IndexSpec{
		s.searchIndex("search", querytest.SearchIndex), s.searchIndex("_link_1", querytest.SearchLink), s.searchIndex("vectors", querytest.SearchVectorIndex),
	}
	s.collection(fabric.CollectionSpec{Name: "a"}, indexes...)
	s.collection(fabric.CollectionSpec{Name: "b"}, append(indexes, fabric.IndexSpec{Type: rows.Persistent, Fields: []string{"n"}})...)
	s.view("one", "b/_link_1")
	s.view("both", "a/_link_1", "b/_link_1")
	s.view("mixed", "a/search", "b/_link_1")
	s.write(60, rows.Overwrite).commits()
	return s
}

// write begins a transaction with some writes.
func (s *searchTrial) write(n int, ops ...rows.WriteOp) *tx {
	t := s.begin()
	for range n {
		op, collection, key := ops[s.random.IntN(len(ops))], []string{"a", "b"}[s.random.IntN(2)], fmt.Sprint("k", s.random.IntN(32))
		_, exists, err := t.Get(t.in(collection), key)
		if s.check(err); op != rows.Remove {
			t.do(op, collection, key, s.generator.Document().String())
		} else if exists {
			t.do(op, collection, key, "")
		}
	}
	return t
}

// round changes documents, and returns the first difference of the searches that follow.
func (s *searchTrial) round() string {
	s.write(s.random.IntN(12), rows.Overwrite, rows.Merge).commits()
	s.former = s.snapshot()
	defer func() { _ = s.former.Close() }()
	s.write(s.random.IntN(5), rows.Remove).commits()
	if s.random.IntN(2) == 0 {
		s.check(s.f.MergeSearch(s.ctx))
	}
	s.ownWrites = max(0, s.random.IntN(16)-10)
	t := s.write(s.ownWrites, rows.Overwrite, rows.Merge, rows.Remove)
	defer func() { _ = t.Close() }()
	var r query.Request
	if s.mutant != "" {
		r.Transaction = wrongSearcher{t.Transaction, rows.Searches(t.Transaction), s}
	} else if s.ownWrites > 0 {
		r.Transaction = t.Transaction
	}
	var memo naive.Memo
	for range 50 {
		if difference := s.compare(r, t.Transaction, &memo); difference != "" {
			return difference
		}
	}
	return ""
}

func (s *searchTrial) compare(r query.Request, state rows.Snapshot, memo *naive.Memo) string {
	var c querytest.SearchCase
	if sources := []string{"a", "b", "one", "both", "both", "mixed"}; s.random.IntN(8) == 0 {
		c = s.generator.Vector(sources[s.random.IntN(2)])
	} else {
		c = s.generator.Text(sources[s.random.IntN(len(sources))])
	}
	r.Text, r.Bind, r.Options.FullCount = c.Text, value.Object(), s.random.IntN(6) == 0
	for name, v := range c.Bind {
		r.Bind = r.Bind.With(name, v)
	}
	if rules := append(query.Rules(), query.Rule{Name: "all"}); s.random.IntN(4) == 0 {
		r.Options.Rules = []string{"-" + rules[s.random.IntN(len(rules))].Name}
	}
	checked, err := querytest.Check(state, c.Text, c.Bind)
	if s.check(err); s.random.IntN(10) == 0 { // the parts of a regional query travel as text
		r.Text = checked.Query.String()
	}
	want, err := memo.Run(s.ctx, checked, c.Bind, state, fn.Context{})
	s.check(err)
	s.searches, s.withRows = s.searches+1, s.withRows+min(len(want), 1)
	got := s.run(r)
	if got.err != nil || !value.Equal(got.rows, value.Array(want...)) {
		return fmt.Sprintf("%s with %s, %+v: %v\ngot  %s\nwant %s", r.Text, r.Bind, r.Options, got.err, got.rows, value.Array(want...))
	}
	if r.Options.FullCount && dropLimit(checked) {
		if all, err := memo.Run(s.ctx, checked, c.Bind, state, fn.Context{}); err != nil || *got.stats.FullCount != int64(len(all)) {
			return fmt.Sprintf("%s with %s: fullCount is %d, want %d (%v)", r.Text, r.Bind, *got.stats.FullCount, len(all), err)
		}
	}
	return ""
}

// dropLimit makes a query return a row for each one that reaches its LIMIT.
func dropLimit(q *check.Checked) bool {
	for i, o := range q.Query.Body.Ops {
		if _, ok := o.(*ast.Limit); ok {
			q.Query.Body.Ops[i] = &ast.Return{Expr: &ast.Literal{}}
			return true
		}
	}
	return false
}

func TestRandomSearchesEqualNaive(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	const seeds = 2
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			compareSearches(t, seed, *randomSearches/seeds)
		})
	}
}

func compareSearches(t *testing.T, seed uint64, n int) {
	s := newSearchTrial(t, seed, "")
	for s.searches < n {
		if difference := s.round(); difference != "" {
			t.Fatalf("search %d: %s", s.searches, difference)
		}
	}
	if t.Logf("%d of %d searches give rows", s.withRows, s.searches); s.withRows*10 < s.searches*6 {
		t.Error("fewer than 60 % of the searches give rows")
	}
	for form, n := range s.generator.Reached {
		if n <= s.searches/200 {
			t.Errorf("only %d searches have %s", n, form)
		}
	}
}

// wrongSearcher has the bug that the trial names.
type wrongSearcher struct {
	rows.Transaction
	rows.Searcher
	trial *searchTrial
}

func (w wrongSearcher) Search(c *rows.Collection, x *rows.Index, s rows.TextSearch) (_ []search.Hit, err error) {
	switch w.trial.mutant {
	case "a removed document still counts":
		if s.Statistics == nil && w.trial.ownWrites == 0 {
			s.Statistics, err = rows.Searches(w.trial.former).TermStatistics(c, x, s)
			w.trial.check(err)
		}
	case "a link uses its own statistics":
		s.Statistics = nil
	case "own writes are not found":
		return rows.Searches(w.trial.snapshot()).Search(c, x, s)
	case "a page skips equal scores":
		if s.After != nil && s.Ranked {
			s.After = &search.Hit{Key: "\xff", Score: s.After.Score}
		}
	case "a phrase ignores positions":
		s.Query.Walk(func(q *search.Query) {
			if q.Op == search.Phrase {
				q.Op = search.And
			}
		})
	}
	return w.Searcher.Search(c, x, s)
}

func (w wrongSearcher) Nearest(c *rows.Collection, x *rows.Index, s rows.VectorSearch) ([]search.Hit, error) {
	hits, err := w.Searcher.Nearest(c, x, s)
	if w.trial.mutant == "the nearest vector is lost" {
		hits = slices.Delete(hits, 0, 1)
	}
	return hits, err
}

func TestRandomSearchesCatchMutants(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	const harmless = "none"
	for _, mutant := range []string{
		harmless, "a removed document still counts", "a link uses its own statistics", "own writes are not found", "a page skips equal scores",
		"a phrase ignores positions", "the nearest vector is lost",
	} {
		s, difference := newSearchTrial(t, 1, mutant), ""
		for difference == "" && s.searches < 500 {
			difference = s.round()
		}
		if (difference == "") != (mutant == harmless) {
			t.Errorf("with the mutant %q, the difference is %q", mutant, difference)
		}
	}
}
