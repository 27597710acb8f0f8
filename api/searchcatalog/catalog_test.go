package searchcatalog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

type fixture struct {
	*Catalog
	t          *testing.T
	afterBuild func(collection string) error
}

func newFixture(t *testing.T, level uint32) *fixture {
	f, err := fabric.Open(fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1},
		Feature: func() uint32 { return level }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	w := fixtureAt(t, f, "fra")
	for _, name := range []string{"a", "b"} {
		w.must(f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection}, nil))
	}
	return w
}

// fixtureAt returns a location with a lock of its own. Two of one fabric stand for locations that replicate at once.
func fixtureAt(t *testing.T, f *fabric.Fabric, location string) *fixture {
	w, mu := &fixture{t: t}, new(sync.Mutex)
	w.Catalog = New(Config{Fabric: f, FabricName: "shop", Location: location, Observe: func() {}, CheckName: func(_, _ string) error { return nil },
		CheckUnread: func(string) error { return nil }, IsLocation: func(name string) bool { return name != "gone" },
		Lock: func(context.Context) (func(), error) {
			mu.Lock()
			return mu.Unlock, nil
		},
		Build: func(ctx context.Context, collection string, spec fabric.IndexSpec) error {
			if _, _, err := f.CreateIndex(ctx, collection, spec); err != nil || w.afterBuild == nil {
				return err
			}
			return w.afterBuild(collection)
		}})
	return w
}

func (w *fixture) must(_ any, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Error(err)
	}
}

func (w *fixture) wantCode(code errcode.Code, err error) {
	w.t.Helper()
	if err == nil || errcode.From(err).Code != code {
		w.t.Errorf("got %v, want %s", err, code)
	}
}

// linking returns the properties of a view of one field of both collections.
func linking(field string) value.Value {
	return value.Lazy(fmt.Appendf(nil, `{"links":{"a":{"fields":{%q:{}}},"b":{"fields":{%[1]q:{}}}}}`, field))
}

func (w *fixture) createView(name, field string) error {
	_, err := w.CreateView(w.t.Context(), name, TypeSearch, linking(field))
	return err
}

// wantIndexed compares the fields of the indexes of the collection a.
func (w *fixture) wantIndexed(want ...string) {
	w.t.Helper()
	var got []string
	coll, _ := w.cfg.Fabric.Collection("a")
	for _, x := range coll.Indexes {
		got = append(got, x.Fields...)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		w.t.Errorf("indexed are %q, want %q", got, want)
	}
}

func TestEqualLinksShareAnIndex(t *testing.T) {
	t.Parallel()
	w := newFixture(t, feature.Current)
	w.must(nil, errors.Join(w.createView("one", "x"), w.createView("two", "x")))
	w.wantIndexed("x")
	w.must(w.RenameView(t.Context(), "two", "three"))
	w.must(nil, w.DropView(t.Context(), "one"))
	w.wantIndexed("x")
	w.must(nil, w.DropView(t.Context(), "three"))
	w.wantIndexed()
	if level := w.cfg.Fabric.JoinLevel(); level != feature.Search {
		t.Errorf("a location of level %d may join, and would show the views as a collection", level)
	}
}

func TestOldViewServesUntilTheNewOneIsBuilt(t *testing.T) {
	t.Parallel()
	w := newFixture(t, feature.Current)
	old, err := w.CreateView(t.Context(), "v", TypeSearch, linking("x"))
	w.must(old, err)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	w.afterBuild = func(collection string) error {
		w.wantIndexed("x", "y")
		if now, err := w.View(t.Context(), "v"); err != nil || !slices.Equal(now.Links, old.Links) {
			t.Errorf("during the build the view is %v: %v", now, err)
		}
		if collection == "b" && ctx.Err() == nil {
			leave()
			return ctx.Err()
		}
		return nil
	}
	if _, err := w.ReplaceView(ctx, "v", "", linking("y")); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	w.wantIndexed("x")
	w.must(w.ReplaceView(t.Context(), "v", "", linking("y")))
	w.wantIndexed("y")
}

func TestUnfinishedBuildIsDroppedOnlyByItsLocation(t *testing.T) {
	t.Parallel()
	w := newFixture(t, feature.Current)
	v, err := ParseView("v", TypeSearch, linking("x"), w.Resolver(t.Context()))
	w.must(v, err)
	w.must(nil, w.buildLinks(t.Context(), v)) // and then the location crashes
	w.must(nil, w.commit(t.Context(), (&View{View: rows.View{Name: reservationPrefix + "gone", Links: v.Links}}).write()))
	w.must(nil, fixtureAt(t, w.cfg.Fabric, "nyc").createView("other", "y"))
	w.wantIndexed("x", "y")
	tx, err := rowset.New(w.cfg.Fabric, rowset.Options{}).BeginTx(t.Context(), fabric.TxOptions{})
	w.must(tx, err)
	_, found, _ := tx.View(reservationPrefix + "fra")
	w.must(nil, tx.Close())
	if all, err := w.Views(t.Context()); found || len(all) != 1 {
		t.Errorf("the reservation shows: %v, %v, %v", found, all, err)
	}
	w.wantCode(errcode.ViewNotFound, w.DropView(t.Context(), "v"))
	w.wantIndexed("y")
}

func TestRepeatRestoresALostIndex(t *testing.T) {
	t.Parallel()
	w := newFixture(t, feature.Current)
	v, err := w.CreateView(t.Context(), "v", TypeSearch, linking("x"))
	w.must(v, err)
	w.must(w.cfg.Fabric.DropIndex(t.Context(), "a", v.Links[0].Index))
	w.wantCode(errcode.ViewExists, w.createView("v", "x"))
	w.wantIndexed("x")
	w.must(w.cfg.Fabric.DropIndex(t.Context(), "a", v.Links[0].Index))
	w.must(w.UpdateView(t.Context(), "v", "", value.Object()))
	w.wantIndexed("x")
}

func TestConcurrentChangesAreAllKept(t *testing.T) {
	t.Parallel()
	w := newFixture(t, feature.Current)
	for _, enable := range []bool{true, false} {
		var requests sync.WaitGroup
		for _, field := range []string{"p", "q", "r", "s"} {
			requests.Go(func() { w.must(nil, w.SetSearch(t.Context(), "a", field, enable)) })
		}
		if requests.Wait(); enable {
			w.wantIndexed("p", "q", "r", "s")
		}
	}
	w.wantIndexed()
}

func TestViewsAndAnalyzersNeedTheFeatureLevel(t *testing.T) {
	t.Parallel()
	w := newFixture(t, feature.Search-1)
	w.wantCode(errcode.UpgradeNeeded, w.createView("v", "x"))
	_, _, err := w.CreateAnalyzer(t.Context(), value.Lazy([]byte(`{"name":"same","type":"identity"}`)))
	w.wantCode(errcode.UpgradeNeeded, err)
	w.wantIndexed()
}

func FuzzParseView(f *testing.F) {
	f.Add(TypeSearch, `{"links":{"a":{"analyzers":["text_en"],"fields":{"x":{"fields":{"y":{}}}}},"b":null},"primarySort":[]}`)
	f.Add(typeAlias, `{"indexes":[{"collection":"a","index":"i"},{"collection":"a","index":"j","operation":"del"}]}`)
	f.Add(typeSemantic, `{"links":{"a":{"field":"e","size":2,"distanceType":"IP"}}}`)
	f.Add("inverted", `{"fields":["a^2","^","b^x"],"options":{"analyzer":"text"}}`)
	builtIn := func(name string) (*text.Analyzer, error) {
		if a, ok := text.Builtin(name); ok {
			return a, nil
		}
		return nil, &text.AnalyzerError{Name: name}
	}
	f.Fuzz(func(t *testing.T, kind, body string) {
		properties, err := value.Parse([]byte(body), value.DefaultLimits)
		if err != nil {
			return
		}
		_, _ = ParseIndex(kind, properties, builtIn) // it must not panic
		v, err := ParseView("v", kind, properties, builtIn)
		if err != nil {
			return
		}
		if again, err := ParseView("v", kind, v.Properties, builtIn); err != nil || !slices.Equal(again.Links, v.Links) || !value.Equal(again.Properties, v.Properties) {
			t.Errorf("%s is no normal form: %v", v.Properties, err)
		}
	})
}
