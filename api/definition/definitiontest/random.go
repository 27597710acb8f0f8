// Package definitiontest generates random definitions for property tests. A definition declares an application's collections, streams,
// roles, functions and so on, and applying it changes a fabric to match. Tests can apply several in a row to cover creating, altering
// and removing each kind of object.
package definitiontest

import (
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/internal/invariant"
	"github.com/selvedge-db/selvedge/value"
)

// Source is a seeded generator of numbers, such as that of math/rand/v2.
type Source interface{ IntN(n int) int }

// Random returns a definition that can be applied to an empty fabric. Its names come from small sets, so two definitions overlap,
// and sometimes differ in what cannot be altered. It has no token issuers: see AddIssuers.
func Random(rng Source) *definition.Definition {
	g := generator{rng: rng}
	g.collections()
	g.graphs()
	g.streams()
	g.queries()
	g.pipelines()
	g.roles()
	g.functions()
	g.data()
	return &g.d
}

// AddIssuers adds random token issuers, the identity providers whose JWTs a fabric trusts. Storing one fetches its keys, so provider
// must be the URL of a server that the test runs.
func AddIssuers(rng Source, d *definition.Definition, provider string) {
	g := generator{rng: rng}
	for _, name := range g.subset("staff", "customers") {
		put(&d.Issuers, name, definition.Issuer{Issuer: provider + "/" + name, JWKSURI: provider + "/keys", Audience: pick(&g, "shop", "app"),
			Roles: append(g.subset(slices.Sorted(maps.Keys(d.Roles))...), "read"), Attributes: pick(&g, nil, map[string]string{"mail": "email"})})
	}
}

// Secrets returns values for the secrets of a definition.
func Secrets(d *definition.Definition) map[string]string {
	out := map[string]string{}
	for _, name := range d.Secrets {
		out[name] = "the value of " + name
	}
	return out
}

type generator struct {
	rng       Source
	d         definition.Definition
	documents []string // the ordinary collections; never empty
}

func pick[T any](g *generator, choices ...T) T { return choices[g.rng.IntN(len(choices))] }

func (g *generator) flip() bool { return g.rng.IntN(2) == 0 }

// rarely returns true once in 40 calls. It varies the options that an apply cannot alter, so that most pairs of definitions are compatible.
func (g *generator) rarely() bool { return g.rng.IntN(40) == 0 }

func (g *generator) subset(names ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(string) bool { return g.rng.IntN(3) == 0 })
}

func put[T any](m *map[string]T, name string, v T) {
	if *m == nil {
		*m = map[string]T{}
	}
	(*m)[name] = v
}

func (g *generator) pickJSON(choices ...string) value.Value {
	v, err := value.Parse([]byte(pick(g, choices...)), value.DefaultLimits)
	invariant.Check(err == nil, "a sample is not JSON: %v", err)
	return v
}

func (g *generator) collections() {
	g.documents = append(g.subset("orders", "items"), "people")
	for _, name := range g.documents {
		c := definition.Collection{Events: g.flip(), WaitForSync: g.flip(), Consistency: pick(g, "", "", "session"), Indexes: g.indexes(),
			Schema: g.pickJSON(`null`, `{"required":["n"]}`, `{"rule":{"type":"object"},"level":"new"}`, `{"rule":{"type":"object"},"level":"strict"}`)}
		c.Invariants = definition.Invariants{Unique: pick(g, nil, [][]string{{"email"}}, [][]string{{"z", "y"}, {"email"}}), Check: g.subset("n >= 0", "n < 99")}
		for _, parent := range g.subset(g.subset(g.documents...)...) {
			put(&c.Invariants.Reference, parent+"Key", g.pickJSON(`"`+parent+`"`, `{"collection":"`+parent+`","onConflict":"parent"}`))
		}
		if !g.rarely() {
			put(&c.CRDT, "stock", g.pickJSON(`{"type":"counter","min":0}`, `{"type":"counter","min":0,"scale":0}`))
		}
		if g.rarely() {
			c.KeyOptions.Type = "uuid"
		}
		put(&g.d.Collections, name, c)
	}
	special := map[string]definition.Collection{
		"links":    {Type: definition.Edge, Indexes: g.indexes()},
		"cache":    {Type: definition.KeyValue, Expiration: !g.rarely(), AllowAsync: g.flip()},
		"accounts": {Type: definition.Document, Strong: g.pickJSON(`true`, `false`, `{"home":"document"}`)},
		"metrics":  {TimeSeries: g.pickJSON(`{"series":["host"],"time":"at","values":["v"]}`)},
		"drafts": {Local: true, KeyOptions: definition.KeyOptions{Type: "autoincrement", Offset: 5}, Indexes: []definition.Index{
			{Fields: []string{"title"}, Unique: g.flip()}, {Type: "ttl", Fields: []string{"at"}, ExpireAfter: pick[int64](g, 60, 3600)}}},
	}
	for _, name := range g.subset(slices.Sorted(maps.Keys(special))...) {
		g.d.Collections[name] = special[name]
	}
}

func (g *generator) indexes() []definition.Index {
	return slices.DeleteFunc([]definition.Index{
		{Type: pick(g, "", "persistent", "hash"), Fields: []string{"n"}, Sparse: g.flip()},
		{Name: pick(g, "", "byPair"), Fields: []string{"a", pick(g, "b", "c")}, Deduplicate: pick(g, nil, new(true), new(false))},
		{Type: "geo", Fields: []string{"place"}, GeoJSON: g.flip()},
		{Type: "fulltext", Fields: []string{"text"}, MinLength: pick[int64](g, 0, 2, 3)},
	}, func(definition.Index) bool { return g.flip() })
}

func (g *generator) graphs() {
	links := definition.EdgeDefinition{Collection: "links", From: []string{pick(g, g.documents...)}, To: append(g.subset(g.documents...), "people")}
	for _, name := range g.subset("social", "trade") {
		graph := definition.Graph{Orphans: g.subset(g.documents...)}
		if _, ok := g.d.Collections["links"]; ok {
			graph.Edges = []definition.EdgeDefinition{links}
		}
		put(&g.d.Graphs, name, graph)
	}
}

func (g *generator) streams() {
	candidates := []string{"clicks", "mails"}
	if g.d.Collections["people"].Events {
		candidates = append(candidates, "people:events")
	}
	for _, name := range g.subset(candidates...) {
		s := definition.Stream{Retention: pick(g, "", "3d", "48h", "90m"), Compact: name == "mails" && g.flip()}
		for _, scope := range g.subset("local", "global") {
			put(&s.Subscriptions, scope+"Reader", definition.Subscription{Scope: scope, Type: "shared", Attempts: pick(g, 0, 3),
				AckTimeout: pick[int64](g, 0, 5000), Private: new(g.flip()), After: pick(g, "", "earliest")})
		}
		put(&g.d.Streams, name, s)
	}
}

func (g *generator) queries() {
	for _, name := range g.subset("top", "recent") {
		put(&g.d.Queries, name, definition.Query{Query: "FOR d IN " + pick(g, g.documents...) + " LIMIT @n RETURN d",
			Parameters: pick(g, nil, map[string]value.Value{"n": value.Int(3)})})
	}
	for _, name := range g.subset("totals") {
		put(&g.d.Materialized, name, definition.Materialized{Query: "FOR d IN " + pick(g, g.documents...) + " COLLECT n = d.n WITH COUNT INTO a RETURN {n, a}", Indexes: g.indexes()})
	}
}

func (g *generator) pipelines() {
	for _, input := range g.subset("clicks", "mails") {
		if _, ok := g.d.Streams[input]; ok {
			put(&g.d.Pipelines, "copy-"+input, definition.Pipeline{Active: pick(g, nil, new(true), new(false)),
				Program: fmt.Sprintf("CREATE STREAM %s (n INT);\nINSERT INTO %s SELECT n FROM %[1]s;\n", input, pick(g, "copies", "others"))})
		}
	}
}

func (g *generator) roles() {
	for _, name := range g.subset("guest", "clerk") {
		var r definition.Role
		for _, collection := range g.subset(g.documents...) {
			if put(&r.Collections, collection, g.pickJSON(`["read"]`, `["write","read"]`)); g.flip() {
				put(&r.Rows, collection, value.String("d.owner == @user"))
				put(&r.Fields, collection, g.pickJSON(`{"hide":["email"]}`))
			}
		}
		// Roles refer to saved queries as workers.
		for _, worker := range g.subset(slices.Sorted(maps.Keys(g.d.Queries))...) {
			put(&r.Workers, worker, g.pickJSON(`["run"]`))
		}
		put(&g.d.Roles, name, r)
	}
}

func (g *generator) functions() {
	g.d.Secrets = g.subset("signing", "payments")
	triggers := append(slices.Sorted(maps.Keys(g.d.Streams)), "", "")
	for _, name := range g.subset("greet", "notify") {
		f := definition.Function{Code: fmt.Sprintf("export default () => %d\n", g.rng.IntN(2)), Language: pick(g, "", "js", "ts"), Strict: new(g.flip()), Action: g.flip(),
			Roles: pick(g, nil, []string{}, slices.Sorted(maps.Keys(g.d.Roles))), Secrets: g.subset(g.d.Secrets...), Stream: pick(g, triggers...)}
		switch {
		case f.Stream != "":
			f.Attempts = pick(g, 0, 2, 5)
		case g.flip():
			f.Schedule = "0 3 1 1 *"
		default:
			f.Public, f.Limits.RequestsPerSecond = true, pick(g, 0, 10)
		}
		put(&g.d.Functions, name, f)
	}
}

func (g *generator) data() {
	for _, key := range g.subset("ada", "bob") {
		put(&g.d.Seed, "people", append(g.d.Seed["people"], g.pickJSON(fmt.Sprintf(`{"_key":%q,"email":%[1]q,"n":1}`, key))))
	}
	for i := range g.rng.IntN(3) {
		g.d.Migrations = append(g.d.Migrations, definition.Migration{Name: fmt.Sprintf("%03d-count", i+1), Language: "c8ql",
			Code: "FOR d IN people UPDATE d WITH {n: d.n + 1} IN people"})
	}
	for _, path := range g.subset("index.html", "img/logo.png") {
		put(&g.d.Files, path, []byte(pick(g, "", "hello", "\x00\xff")))
	}
	// How many feeds, cursors and the like each end user may keep open.
	g.d.SubjectLimits.Streams = pick(g, 0, 4, 8)
}
