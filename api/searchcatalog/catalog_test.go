package searchcatalog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

type fixture struct {
	*Catalog
	t          *testing.T
	db         kv.DB
	afterBuild func(collection string) error
}

func openFabric(t *testing.T, db kv.DB) *fabric.Fabric {
	f, err := fabric.Open(fabric.Config{Name: "shop", DB: db, Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func newFixture(t *testing.T) *fixture {
	db := memory.New(memory.Options{})
	f := openFabric(t, db)
	w := fixtureAt(t, f, "fra")
	w.db = db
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
	w := newFixture(t)
	w.must(nil, errors.Join(w.createView("one", "x"), w.createView("two", "x")))
	w.wantIndexed("x")
	w.must(w.RenameView(t.Context(), "two", "three"))
	w.must(nil, w.DropView(t.Context(), "one"))
	w.wantIndexed("x")
	w.must(nil, w.DropView(t.Context(), "three"))
	w.wantIndexed()
}

func TestOldViewServesUntilTheNewOneIsBuilt(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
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
	w := newFixture(t)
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
	w := newFixture(t)
	v, err := w.CreateView(t.Context(), "v", TypeSearch, linking("x"))
	w.must(v, err)
	w.must(w.cfg.Fabric.DropIndex(t.Context(), "a", v.Links[0].Index))
	w.wantCode(errcode.ViewExists, w.createView("v", "x"))
	w.wantIndexed("x")
	w.must(w.cfg.Fabric.DropIndex(t.Context(), "a", v.Links[0].Index))
	w.must(w.UpdateView(t.Context(), "v", "", value.Object()))
	w.wantIndexed("x")
}

func TestRepairMakesIndexesFollowViews(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.must(nil, w.createView("dropped", "x"))
	w.must(nil, w.commit(t.Context(), removal(reserved.Views, "dropped"))) // as by a location that has not seen the index
	for location, field := range map[string]string{"fra": "crashed", "nyc": "building"} {
		v, err := ParseView("v", TypeSearch, linking(field), w.Resolver(t.Context()))
		w.must(v, errors.Join(err, fixtureAt(t, w.cfg.Fabric, location).buildLinks(t.Context(), v)))
	}
	var due map[mismatch]time.Duration
	repairAt := func(now time.Duration, indexed ...string) {
		t.Helper()
		var err error
		due, err = w.repair(t.Context(), due, now)
		w.must(nil, err)
		w.wantIndexed(indexed...)
	}
	repairAt(0, "building", "crashed", "x")
	repairAt(dropAfter-1, "building", "crashed", "x")
	repairAt(dropAfter, "building")
	v, err := ParseView("lost", TypeSearch, linking("x"), w.Resolver(t.Context()))
	w.must(v, errors.Join(err, w.commit(t.Context(), v.write()))) // as by a location that has not seen the drop
	repairAt(dropAfter, "building")
	repairAt(dropAfter+rebuildAfter, "building", "x")
	w.must(nil, w.commit(t.Context(), removal(reserved.Views, "lost")))
	repairAt(dropAfter+retryAfter, "building", "x") // the reservation of nyc is due again, but this index is not
	repairAt(2*dropAfter+retryAfter, "building")
}

func TestOldIndexServesUntilItsSuccessorIsBuilt(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	f, ctx := w.cfg.Fabric, t.Context()
	w.must(f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "a", "k", value.Lazy([]byte(`{"x":1,"y":2}`)))}}))
	specOf := func(field string) fabric.IndexSpec {
		spec, err := ParseIndex("inverted", value.Object().With("fields", value.Array(value.String(field))), w.Resolver(ctx))
		w.must(nil, err)
		spec.Name = "search"
		return spec
	}
	w.must(nil, w.cfg.Build(ctx, "a", specOf("x")))
	for _, failure := range []error{context.Canceled, nil} {
		var want uint32
		w.afterBuild = func(string) error {
			w.wantIndexed("x", "y")
			coll, _ := f.Collection("a")
			want = coll.Indexes[slices.IndexFunc(coll.Indexes, func(x fabric.Index) bool { return IsLink(x.Name) == (failure == nil) })].Number
			return failure
		}
		err := w.ReplaceIndex(ctx, "a", "search", specOf("y"))
		coll, _ := f.Collection("a")
		if x, _ := coll.IndexNamed("search"); !errors.Is(err, failure) || len(coll.Indexes) != 1 || !x.Ready || x.Number != want {
			t.Errorf("got %v and %+v, want %v and the index %d", err, coll.Indexes, failure, want)
		}
	}
	w.afterBuild = nil
	w.must(nil, w.cfg.Build(ctx, "a", fabric.IndexSpec{Name: "old", Type: "persistent", Fields: []string{"x"}}))
	renamed := specOf("x")
	renamed.Name = "new"
	w.must(nil, w.ReplaceIndex(ctx, "a", "old", renamed))
	before, _ := f.Collection("a")
	w.must(nil, f.Close())
	after, _ := openFabric(t, w.db).Collection("a")
	if !slices.EqualFunc(before.Indexes, after.Indexes, func(x, y fabric.Index) bool { return x.Number == y.Number && y.Ready }) {
		t.Errorf("a restart turns %+v into %+v", before.Indexes, after.Indexes)
	}
}

func TestConcurrentChangesAreAllKept(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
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
