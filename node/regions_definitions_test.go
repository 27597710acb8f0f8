package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

// regionsDefinitions declares constraints at nyc, which does not store the region (geo-partition) eu. They must be checked
// against the documents of eu, without revealing those.
func regionsDefinitions(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "definitions", euAndUS("refuse")...)
	f.expectStatus(200, "nyc", "POST", "/collection", `{"name":"people","placement":{"by":"_key"}}`)
	f.awaitReplication()
	write := func(op fabric.WriteOp, key string) error {
		doc := value.Object().With("email", value.String("canary")).With("credit", value.Int(1))
		_, err := f.open("fra", "eu").Commit(p.Ctx(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(op, "people", key, doc)}})
		f.awaitReplication()
		return err
	}
	f.must(write(fabric.Insert, "eu:canary1"))
	f.must(write(fabric.Insert, "eu:canary2"))
	const properties, unique = "/collection/people/properties", `{"invariants":{"unique":[["email"]]}}`
	for change, status := range map[string]int{unique: 409, `{"invariants":{"check":["credit > 1"]}}`: 409, `{"crdt":{"credit":{"type":"counter","min":0}}}`: 400} {
		if r := f.expectStatus(status, "nyc", "PUT", properties, change); !strings.Contains(r.body, "region eu") || strings.Contains(r.body, "canary") {
			t.Errorf("%s: %s", change, r.body)
		}
	}

	// Simulate a declaration that was concurrent with the writes, and so was never checked against them.
	parent := p.Fabric("nyc", f.name)
	d, err := parent.Promises().Declare(nil, new(value.Lazy([]byte(`{"unique":[["email"]]}`))))
	f.must(err)
	f.must(parent.SchemaUpdate(p.Ctx(), fabric.SetProperties("people", fabric.Properties{Declaration: &d})))
	propertiesContain := func(text string) func() bool {
		return func() bool { return strings.Contains(f.expectStatus(200, "nyc", "GET", properties, "").body, text) }
	}
	p.Await("eu alone keeps the constraint pending", propertiesContain(`"regions":{"broken":["eu"],"pending":["eu"]},"state":"pending"`))
	f.must(write(fabric.Remove, "eu:canary2"))
	p.Await("the constraint is active", propertiesContain(`"state":"active"`))
	if err := write(fabric.Insert, "eu:canary3"); fabric.CodeOf(err) != fabric.UniqueViolated {
		t.Error(err)
	}

	f.expectStatus(201, "fra", "POST", "/index?collection=people", `{"type":"persistent","name":"credit","fields":["credit"]}`)
	people, _ := f.open("fra", "eu").Collection("people")
	if x, _ := people.IndexNamed("credit"); !x.Ready {
		t.Error("the index was reported before the region had filled it")
	}
}

// regionsUnplaced lists and removes unplaced rows, which are left outside all regions when a collection is created concurrently
// with and without a placement.
func regionsUnplaced(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "unplaced")
	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"people"}`)
	f.send("fra", "POST", "/document/people", `{"_key":"ana"}`)
	const path = "/collection/people/unplaced"
	f.expectStatus(200, "fra", "DELETE", path, "") // the rows of a global collection stay

	// The definition arrives as it would from a location that has created the collection concurrently.
	spec := fabric.CollectionSpec{Name: "people", Type: fabric.DocumentCollection, Events: true, Extra: map[string]string{schema.ExtraPlacement: `{"by":"_key"}`}}
	parent := p.Fabric("fra", f.name)
	placed := schema.ReadDefinition(new(schema.Definition).VersionedPatch(schema.DocumentOf(spec, 1, nil), parent.Status().Members.Created()))
	f.must(parent.SchemaUpdate(p.Ctx(), fabric.CopyDefinitions([]*schema.Definition{placed})))
	if r := f.expectStatus(200, "fra", "GET", path, ""); !strings.Contains(r.body, `[{"_key":"ana"}]`) || !strings.Contains(strings.Join(p.Node("fra").Health().Reasons, ""), "unplaced") {
		t.Errorf("%s; health %v", r.body, p.Node("fra").Health())
	}
	if r := f.expectStatus(200, "fra", "GET", path+"?offset=1", ""); r.field("result").Len() > 0 {
		t.Error(r.body)
	}
	expectContains(t, f.expectStatus(200, "fra", "GET", path+"?offset=1", "").body, `"result":[]`)
	if f.expectStatus(200, "fra", "DELETE", path, ""); regionschema.HasUnplaced(parent) {
		t.Error("the rows are still there")
	}
}
