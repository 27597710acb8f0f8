package apply

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/definition/definitiontest"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

func requestOf(d *definition.Definition) Request {
	return Request{Definition: valueOf(d), Secrets: definitiontest.Secrets(d), AllowDestructive: true}
}

// TestRandomProjects applies random definitions A and then B. Unless B is refused before any change, the fabric must then match
// B and equal a fabric to which only B was applied. Two of three runs first interrupt an apply, either of B or of a third
// definition.
func TestRandomProjects(t *testing.T) {
	t.Parallel()
	provider := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(provider.Close)
	runs, refused := testsize.Of(9, 150), 0
	for seed := range runs {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(uint64(seed), 0))
			project := func() *definition.Definition {
				d := definitiontest.Random(rng)
				definitiontest.AddIssuers(rng, d, provider.URL)
				definitiontest.AddRegions(rng, d, "fra", "lon", "nyc")
				return d
			}
			w, first, second := newThreeLocationFixture(t), project(), project()
			w.must(errorOf(w.apply(requestOf(first))))
			w.wantFabricMatches(first)
			b := requestOf(second)
			if seed%3 > 0 {
				w.interrupt([]Request{b, requestOf(project())}[seed%3-1], rng.IntN(25), rng.IntN(2) == 0)
			}
			if !w.applyOrRefuse(b) {
				refused++
				return
			}
			w.wantFabricMatches(second)
			w.wantUnchanged(b)
			if s := w.status(); s.State != "applied" || len(s.Drift) > 0 {
				t.Errorf("status: %s", encode(s))
			}
			fresh := newThreeLocationFixture(t)
			fresh.must(errorOf(fresh.apply(b)))
			if got, want := comparablePull(w), comparablePull(fresh); !equalJSON(got, want) {
				t.Errorf("after A and B: %s\nafter B alone: %s", encode(got), encode(want))
			}
			pulled := requestOf(w.pull())
			w.wantUnchanged(pulled)
			w.wantFabricMatches(second)
			if d := newThreeLocationFixture(t).diff(pulled); len(d.Problems) > 0 {
				t.Errorf("the pulled definition cannot be applied to an empty fabric: %v", d.Problems)
			}
		})
	}
	if refused > runs/2 {
		t.Errorf("%d of %d runs were refused", refused, runs)
	}
}

// interrupt lets an apply run the given number of API operations, and fails it at the next one. If after is set, that operation takes effect first.
func (w *fixture) interrupt(r Request, operations int, after bool) {
	_, err := w.apply(r, func(a *Application) {
		do := a.live.runOperation
		a.live.runOperation = func(id, resource string, verb func() error) (err error) {
			if operations--; operations >= 0 || after {
				err = do(id, resource, verb)
			}
			if err == nil && operations < 0 {
				return api.Fail(api.ShuttingDown, "")
			}
			return err
		}
	})
	switch {
	case err == nil || strings.Contains(err.Error(), "cannot be altered"):
	case api.AsError(err).Code != api.ShuttingDown || w.status().State != "interrupted":
		w.t.Fatalf("%v, in the state %s", err, w.status().State)
	}
}

// applyOrRefuse reports whether a definition was applied.
func (w *fixture) applyOrRefuse(r Request) bool {
	before, status := w.pull(), w.status()
	_, err := w.apply(r)
	if err != nil && (!strings.Contains(err.Error(), "cannot be altered") || !equalJSON(before, w.pull()) || !equalJSON(status, w.status())) {
		w.t.Fatalf("not a clean refusal: %v", err)
	}
	return err == nil
}

// comparablePull returns the fabric's current definition without the parts that depend on earlier applies: the outputs of
// removed pipelines and functions, unused shards, and the names of indexes.
func comparablePull(w *fixture) *definition.Definition {
	d := w.pull()
	maps.DeleteFunc(d.Regions, isGeneratedShard)
	maps.DeleteFunc(d.Streams, func(name string, _ definition.Stream) bool {
		return name == "copies" || name == "others" || strings.HasSuffix(name, "-schedule")
	})
	for _, name := range slices.Concat(sortedKeys(d.Collections), sortedKeys(d.Materialized)) {
		for _, list := range [][]definition.Index{d.Collections[name].Indexes, d.Materialized[name].Indexes} {
			for i := range list {
				list[i].Name = ""
			}
			slices.SortFunc(list, func(a, b definition.Index) int { return bytes.Compare(encode(a), encode(b)) })
		}
	}
	return d
}

// An apply that spans several requests plans again in each. A step that was not destructive in the first plan must not become
// destructive in a later one.
func TestOneStepPerRequest(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Of[uint64](1, 20) {
		w, r := newFixture(t), requestOf(definitiontest.Random(rand.New(rand.NewPCG(seed, 1))))
		r.AllowDestructive = false
		if done, err := w.apply(r, oneStepPerRequest); err != nil {
			t.Fatalf("seed %d: %v, after %v", seed, err, done)
		}
		w.wantUnchanged(r)
	}
}

func BenchmarkApply(b *testing.B) {
	for _, objects := range []int{50, 500} {
		w := newFixture(b)
		d := definition.Definition{Collections: map[string]definition.Collection{}, Functions: map[string]definition.Function{}, Roles: map[string]definition.Role{},
			Queries: map[string]definition.Query{}, Pipelines: map[string]definition.Pipeline{}}
		for i := range objects / 5 {
			name := "c" + strconv.Itoa(i)
			d.Collections[name] = definition.Collection{Schema: w.json(`{"required":["n"]}`), Indexes: []definition.Index{{Fields: []string{"n"}}},
				Invariants: definition.Invariants{Unique: [][]string{{"email"}}}, Events: true}
			d.Functions[name] = definition.Function{Code: "export default () => 1", Stream: name + ":events"}
			d.Roles[name] = definition.Role{Collections: map[string]value.Value{name: w.json(`["read"]`)}}
			d.Queries[name] = definition.Query{Query: "FOR d IN " + name + " RETURN d"}
			d.Pipelines["p"+name] = definition.Pipeline{Program: fmt.Sprintf("CREATE STREAM s%d (n INT); INSERT INTO t%[1]d SELECT n FROM s%[1]d;", i)}
		}
		r := requestOf(&d)
		w.must(errorOf(w.apply(r)))
		b.Run(fmt.Sprint("unchanged/", objects), func(b *testing.B) {
			for b.Loop() {
				w.wantUnchanged(r)
			}
		})
		b.Run(fmt.Sprint("oneFunction/", objects), func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				d.Functions["edited"] = definition.Function{Code: fmt.Sprint("export default () => ", i)}
				w.must(errorOf(w.apply(requestOf(&d))))
			}
		})
	}
}
