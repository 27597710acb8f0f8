package apply

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/definition/definitiontest"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

const csvAnalyzer = `"analyzers":{"csv":{"type":"delimiter","properties":{"delimiter":","}}}`

func TestSearchDefinitionsRoundTrip(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Of[uint64](3, 60) {
		w, rng := newFixture(t), rand.New(rand.NewPCG(seed, 1))
		var first *definition.Definition
		for range 3 {
			r := Request{Definition: valueOf(definitiontest.RandomSearch(rng))}
			w.must(errorOf(w.apply(r, oneStepPerRequest)))
			w.wantUnchanged(r)
			pulled := w.pull()
			w.wantText(w.status(), `"drift":[]`, `"unmanaged":[]`)
			w.wantText(w.diff(Request{Definition: valueOf(pulled)}), `"changes":[]`, `"problems":[]`)
			first = cmp.Or(first, pulled)
		}
		if w.must(errorOf(w.apply(Request{Rollback: 1}))); !equalJSON(w.pull(), first) {
			t.Errorf("seed %d: the rollback gives %s, want %s", seed, encode(w.pull()), encode(first))
		}
	}
}

func TestPullReturnsSearchAsDeclared(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	const collections = `"collections":{"a":{"indexes":[{"name":"i","type":"inverted","fields":["tags[*]"],"analyzer":"csv"},` +
		`{"type":"vector","fields":["e"],"params":{"dimension":3,"metric":"l2"}}],"search":["name^3","description"]}}`
	const declared = collections + `,` + csvAnalyzer + `,"views":{"v":{"links":{"a":{"includeAllFields":true}}}}`
	w.deploy(``)
	w.deploy(declared)
	w.wantText(w.pull(), collections, csvAnalyzer, `"includeAllFields":true`)
	coll, _ := w.fabric.Collection("a")
	w.must(errorOf(w.fabric.DropIndex(t.Context(), "a", coll.Indexes[0].Name))) // the link, as after a race with another location
	w.wantText(w.status(), `"kind":"view"`)
	w.deploy(declared)
	w.wantText(w.status(), `"drift":[]`)
	w.wantText(w.diff(Request{Rollback: 1}), "an index of a needs it", `"problems":[]`)
}

func TestSearchDefinitionsAreReplacedAfterMigrations(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	const declared = `"collections":{"a":{"search":[%q],"indexes":[{"type":"vector","fields":["e%[1]s"],"params":{"dimension":2,"metric":"l2"}}]}},` +
		`"views":{"v":{"links":{"a":{"fields":{%[1]q:{}}}}}}`
	w.deploy(fmt.Sprintf(declared, "x"))
	r := w.declare("{" + fmt.Sprintf(declared, "y") + `,"migrations":[{"name":"m","language":"c8ql","code":"INSERT {y: 'a'} INTO a"}]}`)
	changes, err := w.apply(r, oneStepPerRequest)
	w.must(err)
	var order string
	for _, c := range changes {
		order += ", " + c.Action + " " + c.Kind
	}
	if !strings.HasSuffix(order, "migration, update index, update index, update view") || strings.Contains(order, definition.Remove) {
		t.Errorf("the steps are%s", order)
	}
	w.wantUnchanged(r)
}

func TestSearchDefinitionProblems(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	const indexed = `"collections":{"a":{"indexes":[{"type":"inverted","fields":["x"],"analyzer":"csv"}]}}`
	w.deploy(indexed + "," + csvAnalyzer)
	for declared, want := range map[string]string{
		indexed: "uses the analyzer",
		`"collections":{"a":{"invariants":{"check":["'a' IN tokens(x, y ? 'text_en' : 'csv')"]}}}`:                      "no built-in analyzer",
		`"collections":{"a":{"invariants":{"check":["HIGHLIGHT(x, 'a', {analyzer: 'csv'}) != x"]}}}`:                    "no built-in analyzer",
		`"pipelines":{"p":{"program":"CREATE STREAM s (k STRING); INSERT INTO o SELECT TOKENS(k, 'csv') AS v FROM s"}}`: "unknown function",
		`"analyzers":{"csv":{"type":"identity"}}`:                                                                       "cannot be altered",
		`"analyzers":{"text":{"type":"identity"}}`:                                                                      "built-in",
		`"views":{"v":{"links":{"a":{}}}}`:                                                                              "not declared",
		`"views":{"v":{"links":{"a":null}}}`:                                                                            "empty",
		`"collections":{"b":{}},"views":{"b":{}}`:                                                                       "is a collection",
		`"collections":{"a":{"searchLanguage":"en"}}`:                                                                   "need search",
		`"collections":{"a":{"search":["x"],"searchLanguage":"english"}}`:                                               "not supported",
		`"collections":{"a":{"search":["x"],"searchSynonyms":[["a","b"]]}}`:                                             "need searchLanguage",
		`"collections":{"a":{"search":["x^0"]}}`:                                                                        "boost",
		`"collections":{"a":{"indexes":[{"fields":["x"],"analyzer":"text"}]}}`:                                          "need the type inverted",
		`"collections":{"a":{"search":["x"],"indexes":[{"name":"search","fields":["x"]}]}}`:                             "keep one",
		`"collections":{"a":{},"b":{"placement":{"shardBy":"k","shards":2}}},"views":{"v":{"links":{"a":{},"b":{}}}}`:   "different placements",
	} {
		if got := string(encode(w.diff(w.declare("{" + declared + "}")).Problems)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q", declared, got, want)
		}
	}
}
