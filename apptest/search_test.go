package apptest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/query/querytest"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// searchedPlanet has the collection books with both kinds of index, the view library of it, and the view coded with a custom analyzer.
type searchedPlanet struct {
	*planetOfProcesses
	generator *querytest.Searches
	written   int
}

func TestSearchesEqualNaiveThroughFaults(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m, wan := newDistantMesh(t, []string{"SELVEDGE_TEST_DISK=strict"})
	p := &searchedPlanet{planetOfProcesses: m, generator: querytest.NewSearches(1)}
	p.launchBinary(built)
	p.post(0, "/collection", `{"name":"books"}`)
	p.write(0)
	p.post(0, "/index?collection=books", querytest.SearchIndex)
	p.post(0, "/index?collection=books", querytest.SearchVectorIndex)
	p.post(0, "/analyzer", `{"name":"dashes","type":"delimiter","properties":{"delimiter":"-"}}`)
	p.post(0, "/view", `{"name":"library","type":"search-alias","indexes":[{"collection":"books","index":"search"}]}`)
	p.post(0, "/view", `{"name":"coded","type":"arangosearch","links":{"books":{"fields":{"isbn":{"analyzers":["dashes"]}}}}}`)
	p.post(0, "/document/books", `{"_key":"coded","n":0,"isbn":"3-16"}`)
	p.compareAll()
	for round := range testsize.Of(1, 6) {
		wan.setCut(true)
		for i := range p.names {
			p.write(i)
			p.compare(i)
		}
		victim := (round + 1) % len(p.names)
		p.write(victim)
		p.processes[victim].kill()
		wan.setCut(false)
		p.launch(victim)
		p.processes[victim].waitReady()
		p.compareAll()
	}
	p.write(0) // the backup has pending entries
	p.restoreFromBackup()
	p.write(1)
	p.compareAll()
}

func (p *searchedPlanet) post(location int, path string, body any) value.Value {
	p.t.Helper()
	r := restClient{port: p.port + location}.send("POST", path, body)
	parsed, err := value.Parse([]byte(r.body), value.DefaultLimits)
	if !r.ok() || err != nil {
		p.t.Fatalf("%s %v at %s: %s", path, body, p.names[location], r)
	}
	result, _ := parsed.Get("result")
	return result
}

// write patches and removes documents that the other locations write too.
func (p *searchedPlanet) write(location int) {
	documents := make([]value.Value, 25)
	for i := range documents {
		p.written++
		documents[i] = p.generator.Document().With("_key", value.String(fmt.Sprint("k", p.written%40)))
	}
	p.post(location, "/document/books?overwriteMode=update", value.Array(documents...).String())
	p.post(location, "/cursor", object{"query": `FOR d IN books FILTER d.n == 17 + @i REMOVE d IN books`, "bindVars": object{"i": location}})
}

func (p *searchedPlanet) compareAll() {
	p.sameDigests()
	for i := range p.names {
		until(p.t, "the builds at "+p.names[i], func() string {
			r := restClient{port: p.port + i}.send("POST", "/cursor", object{"query": `FOR d IN coded SEARCH ANALYZER(d.isbn IN TOKENS("16-9", "dashes"), "dashes")
				RETURN [d._key, LENGTH(SIMILAR(books, [1, 1, 1], 1)), LENGTH(FOR b IN library LIMIT 1 RETURN b)]`})
			if strings.Contains(r.body, `[["coded",1,1]]`) {
				return ""
			}
			return r.String()
		})
		p.compare(i)
	}
}

// compare runs random searches at a location, and with the naive evaluator over a copy of its documents.
func (p *searchedPlanet) compare(location int) {
	copied := storeOfBooks(p.t, p.post(location, "/cursor", object{"query": `FOR d IN books RETURN UNSET(d, "_id", "_rev")`}))
	for i := range testsize.Of(30, 300) {
		q := []querytest.SearchCase{p.generator.Text("books"), p.generator.Text("library"), p.generator.Vector("books")}[i%3]
		if start, ok := strings.CutSuffix(q.Text, "RETURN d"); ok {
			q.Text = start + `RETURN UNSET(d, "_rev")`
		}
		bind := value.Object()
		for name, v := range q.Bind {
			bind = bind.With(name, v)
		}
		got := p.post(location, "/cursor", fmt.Sprintf(`{"query":%s,"bindVars":%s}`, value.String(q.Text), bind))
		want := querytest.Naive(p.t.Context(), copied, strings.ReplaceAll(q.Text, "library", "books"), q.Bind)
		if want.Err != nil || !slices.EqualFunc(got.Items(), want.Rows, value.Equal) {
			p.t.Fatalf("%s %s at %s\n got %s\nwant %v %v", q.Text, bind, p.names[location], got, want.Rows, want.Err)
		}
	}
}

func storeOfBooks(t *testing.T, documents value.Value) rows.Store {
	f, err := fabric.Open(fabric.Config{Name: "copy", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	must(t, err)
	t.Cleanup(func() { must(t, f.Close()) })
	must(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "copy", Name: "here", Address: "a:1"}))
	_, err = f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "books", Type: fabric.DocumentCollection}, nil)
	must(t, err)
	words, err := search.DecodeIndex(`{"index":` + querytest.SearchIndex + `}`)
	must(t, err)
	definition, err := value.Parse([]byte(querytest.SearchVectorIndex), value.DefaultLimits)
	must(t, err)
	vectors, err := search.ParseVectorIndex(definition)
	must(t, err)
	for _, spec := range []fabric.IndexSpec{
		{Name: "search", Type: rows.Inverted, Fields: words.Paths(), Search: words.Encode()},
		{Name: "vectors", Type: rows.Vector, Fields: vectors.Paths(), Search: vectors.Encode()},
	} {
		_, _, err := f.CreateIndex(t.Context(), "books", spec)
		must(t, err)
	}
	store := rowset.New(f, rowset.Options{})
	must(t, querytest.Naive(t.Context(), store, `FOR d IN @all INSERT d INTO books`, map[string]value.Value{"all": documents}).Err)
	return store
}
