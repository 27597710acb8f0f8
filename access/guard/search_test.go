package guard_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/querytest"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// newLibrary creates the collections a and b with search indexes, and the view both.
func newLibrary(t *testing.T, link string) *fixture {
	w, view := newFixture(t), &rows.View{Type: "search"}
	snapshot, err := w.store.Snapshot(t.Context())
	w.check(err)
	defer func() { _ = snapshot.Close() }()
	linked, err := search.ParseLink(mustParse(t, link), rows.Searches(snapshot).Analyzer)
	w.check(err)
	vector, err := search.ParseVectorIndex(mustParse(t, querytest.SearchVectorIndex))
	w.check(err)
	for _, name := range []string{"a", "b"} {
		own, err := search.ParseIndex(mustParse(t, map[string]string{"a": querytest.SearchIndex, "b": querytest.RankedIndex}[name]), rows.Searches(snapshot).Analyzer)
		w.check(err)
		w.collection(name, "owner")
		for _, spec := range []fabric.IndexSpec{
			{Name: "readers", Type: rows.Persistent, Fields: []string{"readers[*]"}},
			{Name: "_link_1", Type: rows.Inverted, Fields: linked.Paths(), Search: linked.Encode()},
			{Name: "search", Type: rows.Inverted, Fields: own.Paths(), Search: own.Encode()},
			{Name: "near", Type: rows.Vector, Fields: vector.Paths(), Search: vector.Encode()},
		} {
			_, _, err := w.f.CreateIndex(t.Context(), name, spec)
			w.check(err)
		}
		view.Links = append(view.Links, rows.Link{Collection: name, Index: "_link_1"})
	}
	w.check(reserved.Ensure(t.Context(), w.f, reserved.Views))
	w.put(reserved.Views, "both", rowset.EncodeView(view, value.Object()).String())
	return w
}

// searchRule is a role, and what it shows the user u1 of the documents that fillLibrary writes.
type searchRule struct {
	condition string
	shows     func(i int) bool
	hidden    []string
}

func (r searchRule) role() string {
	hide := ""
	if r.hidden != nil {
		hide = `,"fields":{"*":{"hide":["` + strings.Join(r.hidden, `","`) + `"]}}`
	}
	return fmt.Sprintf(`{"fabric":["read"],"rows":{"a":%q,"b":%[1]q}%s}`, r.condition, hide)
}

func fillLibrary(t *testing.T, r searchRule) *fixture {
	w, g := newLibrary(t, querytest.SearchLink), querytest.NewSearches(1)
	for i := range 60 {
		doc := g.Document().With("owner", value.String(fmt.Sprint("u", i%3))).With("readers", value.Array(value.String(fmt.Sprint("u", i%5))))
		for _, name := range r.hidden {
			doc = doc.Without(name)
		}
		if r.shows == nil || r.shows(i) {
			w.put([]string{"a", "b"}[i%2], fmt.Sprint("k", i), doc.String())
		}
		if i == 40 { // the others stay pending
			w.check(w.f.MergeSearch(t.Context()))
		}
	}
	return w
}

// differingSearch returns the first random search whose result under a rule is not the naive one over the visible data, or "".
func differingSearch(t *testing.T, all *fixture, store rows.Store, r searchRule, count int) string {
	visible, p, g := fillLibrary(t, r), all.as("u1", r.role()), querytest.NewSearches(uint64(len(r.role())))
	for i := range count {
		q := []querytest.SearchCase{g.Text("both"), g.Text("both"), g.Text("a"), g.Vector("b"), g.Typed("b")}[i%5]
		if start, ok := strings.CutSuffix(q.Text, "RETURN d"); ok {
			q.Text = start + `RETURN UNSET(d, "_rev")`
		}
		if slices.Contains(r.hidden, "v") && i%5 == 3 {
			if got := p.runQuery(`RETURN SIMILAR(b, [1, 1, 1])`); !strings.Contains(got, "'b' has 0") {
				return "the index of a hidden vector exists: " + got
			}
			continue
		}
		request := query.Request{Text: q.Text, Bind: value.Object(), Store: guard.Store(store, p.rights)}
		for name, v := range q.Bind {
			request.Bind = request.Bind.With(name, v)
		}
		var got []value.Value
		run, err := p.engine.Start(t.Context(), request)
		if err == nil {
			got, _, err = run.Values(t.Context(), 1<<20)
			all.check(run.Close())
		}
		if want := querytest.Naive(t.Context(), visible.store, q.Text, q.Bind); err != nil || want.Err != nil || !slices.EqualFunc(got, want.Rows, value.Equal) {
			return fmt.Sprintf("%s %v\n got %v %v\nwant %v %v", q.Text, q.Bind, got, err, want.Rows, want.Err)
		}
	}
	return ""
}

func TestRandomSearchesSeeOnlyVisibleData(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	all := fillLibrary(t, searchRule{})
	rules := []searchRule{
		{"d.owner == @user", func(i int) bool { return i%3 == 1 }, nil},
		{"d.owner != @user", func(i int) bool { return i%3 != 1 }, []string{"title", "meta"}},
		{"@user IN d.readers OR d.owner IN ['u0', 7] OR d._key == 'k2'", func(i int) bool { return i%5 == 1 || i%3 == 0 || i == 2 }, []string{"n", "tags"}},
		{"d.readers ANY IN [@user, 'u2'] AND d.owner > 'u0'", func(i int) bool { return (i%5 == 1 || i%5 == 2) && i%3 > 0 }, []string{"owner", "v"}},
		{"d.owner == @missing", func(int) bool { return false }, nil},
	}
	for _, r := range rules {
		if difference := differingSearch(t, all, all.store, r, testsize.Of(100, 2500)); difference != "" {
			t.Errorf("%s: %s", r.role(), difference)
		}
	}
	mutant := wrappedStore{all.store, func(s *rowset.Snapshot) rows.Snapshot { return ruleAfterLimit{s} }}
	if differingSearch(t, all, mutant, rules[0], 200) == "" {
		t.Error("no search notices a row rule that follows LIMIT")
	}
}

type wrappedStore struct {
	rows.Store
	wrap func(*rowset.Snapshot) rows.Snapshot
}

func (w wrappedStore) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	s, err := w.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	return w.wrap(s.(*rowset.Snapshot)), nil
}

// ruleAfterLimit is a mutant with the right statistics, which takes the hidden documents out of a finished page.
type ruleAfterLimit struct{ *rowset.Snapshot }

func (s ruleAfterLimit) Search(c *rows.Collection, x *rows.Index, q rows.TextSearch) ([]search.Hit, error) {
	keys, err := q.Visible.SortedKeys()
	if err == nil && q.Statistics == nil {
		q.Statistics, err = s.TermStatistics(c, x, q)
	}
	if q.Visible = nil; err != nil {
		return nil, err
	}
	hits, err := s.Snapshot.Search(c, x, q)
	return slices.DeleteFunc(hits, func(h search.Hit) bool { return !slices.Contains(keys, h.Key) }), err
}

func TestHiddenFieldsMatchNothing(t *testing.T) {
	t.Parallel()
	w := newLibrary(t, `{"includeAllFields":true,"trackListPositions":true}`)
	w.put("a", "1", `{"owner":"ann","title":"tea","card":{"pin":{"x":"7"},"kind":"7"},"phones":[{"n":"7"}],"a.b":"7"}`)
	w.put("a", "2", `{"owner":"bob","card":"7"}`)
	const hides = `{"fabric":["read"],"fields":{"a":{"hide":["card.pin","phones.n","title","` + "`a.b`" + `"]}}}`
	const showsOwn = `{"rows":{"a":"d.owner == @user"}}`
	for _, p := range []*querySession{w.as("bob", hides), w.as("bob", hides, showsOwn)} {
		for condition, want := range map[string]string{
			`d.card.pin.x == "7"`: ``, `d.phones[0].n == "7"`: ``, `d["a.b"] == "7"`: ``, `EXISTS(d.card.pin.x)`: ``, `STARTS_WITH(d.title, "t")`: ``,
			`NOT EXISTS(d.title)`: `"1","2"`, `d.title != "tea"`: `"1","2"`,
		} {
			text := "FOR d IN both SEARCH " + condition + " SORT d._key RETURN d._key"
			if p.expectResults(text, want); w.as("ann", `{"fabric":["read"]}`).runQuery(text) == want {
				t.Errorf("%s proves nothing", condition)
			}
		}
		p.expectResults(`FOR d IN both SEARCH d.card == "7" OR d.card.kind == "7" SORT d._key RETURN d._key`, `"1","2"`,
			`FOR d IN a SEARCH MATCHES_TEXT(d, "tea") RETURN d._key`, ``)
	}
}

func TestHiddenTermsDecideNoTypoAndNoRefusal(t *testing.T) {
	t.Parallel()
	const typed, pattern = `FOR d IN a SEARCH MATCHES_TEXT(d, "beer") RETURN d._key`, `FOR d IN a SEARCH d.code LIKE "%z" RETURN d._key`
	w := newLibrary(t, querytest.SearchLink)
	w.put("a", "1", `{"owner":"ann","body":"beer","code":"`+strings.Repeat("z", 300)+`"}`)
	w.put("a", "2", `{"owner":"bob","title":"beef"}`)
	w.as("ann", `{"fabric":["read"]}`).expectResults(typed, `"1"`)
	for _, role := range []string{`{"rows":{"a":"d.owner == @user"}}`, `{"fabric":["read"],"fields":{"a":{"hide":["body","code"]}}}`} {
		w.as("bob", role).expectResults(typed, `"2"`, pattern, ``)
	}
}

func TestHiddenTermsChangeNoFrequencyAndNoHighlight(t *testing.T) {
	t.Parallel()
	const count = `RETURN LENGTH(FOR d IN a SEARCH MATCHES_TEXT(d, "piza") RETURN 1)`
	const marks = `FOR d IN a SEARCH MATCHES_TEXT(d, "beer") RETURN HIGHLIGHT(d.title, "beer") != d.title`
	w := newLibrary(t, querytest.SearchLink)
	w.put("a", "x", `{"owner":"bob","title":"piza beef","body":"beer"}`)
	w.put("a", "y", `{"owner":"bob","title":"pizza"}`)
	for i := range 50 {
		w.put("a", fmt.Sprint(i), `{"owner":"ann","body":"pizza"}`)
	}
	w.as("ann", `{"fabric":["read"]}`).expectResults(count, `52`, marks, `false`)
	w.as("bob", `{"rows":{"a":"d.owner == @user"}}`).expectResults(count, `1`, marks, `false`)
	w.as("bob", `{"fabric":["read"],"fields":{"a":{"hide":["body"]}}}`).expectResults(count, `1`, marks, `true`)
}

func TestPlanOfHighlightNamesNoHiddenField(t *testing.T) {
	t.Parallel()
	const marks = `FOR d IN a SEARCH MATCHES_TEXT(d, "beer") RETURN HIGHLIGHT(d.title, "beer") != d.title`
	w := newLibrary(t, querytest.SearchLink)
	w.put("a", "x", `{"title":"beef","body":"beer"}`)
	full, masked := w.as("ann", `{"fabric":["read"]}`), w.as("bob", `{"fabric":["read"],"fields":{"a":{"hide":["body"]}}}`)
	masked.engine = full.engine // they share the cache of plans
	for _, p := range []*querySession{masked, full, masked} {
		p.runQuery(marks)
		e, err := p.engine.Explain(t.Context(), query.Request{Text: marks, Bind: value.Object(), Fabric: "f", Store: guard.Store(p.store, p.rights)}, false)
		if w.check(err); strings.Contains(fmt.Sprint(e.Text, e.Plans), "body") != (p == full) {
			t.Errorf("with all fields %t: %s", p == full, e.Text)
		}
		full.expectResults(marks, `false`)
	}
}

func TestViewNeedsAllItsCollections(t *testing.T) {
	t.Parallel()
	w := newLibrary(t, querytest.SearchLink)
	for _, role := range []string{`{"collections":{"a":["read"]}}`, `{"collections":{"a":["read"],"b":["write"]}}`} {
		got := w.as("ann", role).runQuery(`FOR d IN both SEARCH true OPTIONS {collections: ["a"]} RETURN d`)
		if !strings.Contains(got, "collection or view not found: 'both'") {
			t.Errorf("%s: %s", role, got)
		}
	}
}

// withoutScans fails every scan of documents.
type withoutScans struct{ *rowset.Snapshot }

func (withoutScans) Documents(c *rows.Collection, _ rows.Bounds) (rows.Cursor, error) {
	return nil, fmt.Errorf("a scan of %s", c.Name)
}

func TestVisibleKeysComeFromAnIndexAndFollowChanges(t *testing.T) {
	t.Parallel()
	w := newLibrary(t, querytest.SearchLink)
	store := wrappedStore{w.store, func(s *rowset.Snapshot) rows.Snapshot { return withoutScans{s} }}
	for _, owner := range []string{"ann", "bob", "ann"} {
		w.put("a", "1", `{"title":"tea","owner":"`+owner+`"}`)
		w.check(w.f.MergeSearch(t.Context()))
		for _, user := range []string{"ann", "bob"} {
			p := w.as(user, `{"rows":{"a":"d.owner == @user OR @user IN d.readers"}}`)
			run, err := p.engine.Start(t.Context(), query.Request{Text: `FOR d IN a SEARCH MATCHES_TEXT(d, "tea") RETURN d._key`, Store: guard.Store(store, p.rights)})
			w.check(err)
			found, _, err := run.Values(t.Context(), 10)
			if w.check(run.Close()); err != nil || (len(found) == 1) != (user == owner) {
				t.Errorf("%s finds %v of %s: %v", user, found, owner, err)
			}
		}
	}
}
