package guard_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/querytest"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

func mustParse(t testing.TB, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

// rule is the row condition of a role, with an equivalent predicate in Go.
type rule struct {
	text    string
	matches func(doc value.Value) bool
}

func field(doc value.Value, name string) (value.Value, bool) {
	v, ok := doc.Get(name)
	return v, ok && !v.IsNull()
}

func rules() []rule {
	// A value of another type than the attribute matches nothing, as a missing one does.
	s := func(doc value.Value) (value.Value, bool) {
		v, _ := doc.Get("s")
		return v, v.Kind() == value.KindString
	}
	n := func(doc value.Value) (value.Value, bool) {
		v, _ := doc.Get("n")
		return v, v.Kind() == value.KindNumber
	}
	oak, five := value.String("oak"), value.Int(5)
	return []rule{
		{"d.s == @user", func(doc value.Value) bool { v, ok := s(doc); return ok && value.Equal(v, oak) }},
		{"d.s != @user", func(doc value.Value) bool { v, ok := s(doc); return ok && !value.Equal(v, oak) }},
		{"NOT (d.n >= @level)", func(doc value.Value) bool { v, ok := n(doc); return ok && value.Compare(v, five) < 0 }},
		{"d.s == @user OR d.n < @level", func(doc value.Value) bool {
			v, ok := s(doc)
			w, there := n(doc)
			return ok && value.Equal(v, oak) || there && value.Compare(w, five) < 0
		}},
		{"d.n == d.size", func(doc value.Value) bool {
			v, ok := field(doc, "n")
			w, there := field(doc, "size")
			return ok && there && value.Equal(v, w)
		}},
		{"@user IN d.tags", func(doc value.Value) bool {
			tags, _ := doc.Get("tags")
			for _, tag := range tags.Items() {
				if value.Equal(tag, oak) {
					return true
				}
			}
			return false
		}},
		{"LENGTH(d.subs[* FILTER CURRENT.k != @level].k) > 0", func(doc value.Value) bool {
			subs, _ := doc.Get("subs")
			found := false
			for _, sub := range subs.Items() {
				k, ok := field(sub, "k")
				if ok && k.Kind() != value.KindNumber {
					return false
				}
				found = found || ok && !value.Equal(k, five)
			}
			return found
		}},
	}
}

// caller pairs the rights of generated roles with a reference model of the documents and fields that they reveal.
type caller struct {
	rights      *policy.Rights
	visiblePart func(collection string, doc value.Value) (value.Value, bool)
}

// generateCaller returns a caller that sees a part of the collections items, groups and points, and all of the others.
func generateCaller(t *testing.T, seed int) caller {
	t.Helper()
	list := rules()
	items, groups := list[seed%len(list)], list[seed/3%len(list)]
	var hidden []string
	if seed%4 == 0 {
		hidden = []string{"f", "ref"}
	}
	names := ""
	for i, name := range hidden {
		names += fmt.Sprintf("%.*s%q", min(i, 1), ",", name)
	}
	roles := []string{fmt.Sprintf(`{"fabric":["read","write"],"rows":{"items":%q,"groups":%q,"points":"d.host != 'b'"},"fields":{"items":{"hide":[%s]}}}`, items.text, groups.text, names)}
	second := list[seed/5%len(list)]
	if seed%3 == 0 {
		roles = append(roles, fmt.Sprintf(`{"collections":{"items":["read","write"]},"rows":{"items":%q},"fields":{"items":{"hide":[%s]}}}`, second.text, names))
	}
	return caller{rightsOf(t, `{"user":"oak","level":5}`, roles...), func(collection string, doc value.Value) (value.Value, bool) {
		switch collection {
		case "items":
			for _, name := range hidden {
				doc = doc.Without(name)
			}
			return doc, items.matches(doc) || seed%3 == 0 && second.matches(doc)
		case "groups":
			return doc, groups.matches(doc)
		case "points":
			host, _ := doc.Get("host")
			return doc, host.Str() != "b"
		}
		return doc, true
	}}
}

type fixedClock struct{ env.Clock }

func (fixedClock) WallMs() int64 { return querytest.NowMs }

func explainAndRun(ctx context.Context, e *query.Engine, store rows.Store, q querytest.Generated) (list []value.Value, plan string, err error) {
	var members []value.Member
	for name, v := range q.Bind {
		members = append(members, value.Member{Name: name, Value: v})
	}
	r := query.Request{Text: q.Text, Bind: value.Object(members...), Fabric: "f", Store: store, User: "tester"}
	shown, err := e.Explain(ctx, r, false)
	if err != nil {
		return nil, "", err
	}
	x, err := e.Start(ctx, r)
	if err != nil {
		return nil, shown.Text, err
	}
	defer func() { _ = x.Close() }()
	for more := true; more && err == nil; {
		var some []value.Value
		some, more, err = x.Values(ctx, 50)
		list = append(list, some...)
	}
	return list, shown.Text, err
}

// A query on a guarded store returns the same rows as on a store that holds only the visible data. All callers share one
// engine, so its plan cache must distinguish them.
func TestRandomQueriesMatchFilteredStore(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	ctx := t.Context()
	e := query.New(query.Config{Clock: fixedClock{env.RealClock()}, Random: env.Seeded(1), Limits: query.Limits{Warnings: 1000}})
	cover, failures := querytest.NewCoverage(), 0
	for i := range 21 {
		d, err := querytest.NewDataset(uint64(i) + 99)
		if err != nil {
			t.Fatal(err)
		}
		who := generateCaller(t, i)
		visibleOnly := d.Data.Select(who.visiblePart)
		for j := range 25 {
			q := querytest.Generate(uint64(1000*i+j), d, cover)
			filtered, full := visibleOnly, d.Data
			if q.Writes {
				filtered, full = visibleOnly.Clone(), d.Data.Clone()
			}
			want := querytest.Naive(ctx, filtered, q.Text, q.Bind)
			got, plan, err := explainAndRun(ctx, e, guard.Store(full, who.rights), q)
			mismatch := ""
			var denied *policy.DeniedError
			switch {
			case errors.As(err, &denied) && q.Writes, q.Writes && strings.Contains(q.Text, "ignoreErrors"):
				continue // the caller's roles may forbid this write
			case (err == nil) != (want.Err == nil):
				mismatch = fmt.Sprintf("error %v instead of %v", err, want.Err)
			case err == nil:
				mismatch = querytest.Difference(q, want.Rows, got)
			}
			if mismatch == "" && q.Writes && err == nil {
				mismatch = diffStores(ctx, filtered, full.Select(who.visiblePart))
			}
			if mismatch != "" && failures < 4 {
				failures++
				t.Errorf("caller %d, query %d: %s\nwith %v\n%s\n%s", i, j, q.Text, q.Bind, mismatch, plan)
			}
		}
	}
}

// diffStores describes the first difference between two stores, or returns "".
func diffStores(ctx context.Context, a, b *memory.Data) string {
	for _, name := range []string{"items", "groups", "plain", "links"} {
		q, bind := `FOR x IN @@c RETURN UNSET(x, "_rev")`, map[string]value.Value{"@c": value.String(name)}
		x, y := querytest.Naive(ctx, a, q, bind), querytest.Naive(ctx, b, q, bind)
		if what := querytest.Difference(querytest.Generated{}, x.Rows, y.Rows); what != "" {
			return "then in " + name + ": " + what
		}
	}
	return ""
}
