package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// regionsDefinitions declares at nyc what the documents of eu decide.
func regionsDefinitions(t *testing.T, p *regionPlanet) {
	f := p.fabric(t, "definitions", euAndUS("refuse")...)
	f.want(200, "nyc", "POST", "/collection", `{"name":"people","placement":{"by":"_key"}}`)
	f.settle()
	write := func(op fabric.WriteOp, key string) error {
		doc := value.Object().With("email", value.String("canary")).With("credit", value.Int(1))
		_, err := f.open("fra", "eu").Commit(within(t), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(op, "people", key, doc)}})
		f.settle()
		return err
	}
	f.must(write(fabric.Insert, "eu:canary1"))
	f.must(write(fabric.Insert, "eu:canary2"))
	const properties, unique = "/collection/people/properties", `{"invariants":{"unique":[["email"]]}}`
	for change, status := range map[string]int{unique: 409, `{"invariants":{"check":["credit > 1"]}}`: 409, `{"crdt":{"credit":{"type":"counter","min":0}}}`: 400} {
		if r := f.want(status, "nyc", "PUT", properties, change); !strings.Contains(r.body, "region eu") || strings.Contains(r.body, "canary") {
			t.Errorf("%s: %s", change, r.body)
		}
	}

	// A declaration that was concurrent with the writes has met no check.
	parent := at(t, p.Dev, "nyc", f.name)
	d, err := parent.Promises().Declare(nil, new(value.Lazy([]byte(`{"unique":[["email"]]}`))))
	f.must(err)
	f.must(parent.SchemaUpdate(within(t), fabric.SetProperties("people", fabric.Properties{Declaration: &d})))
	describes := func(text string) func() bool {
		return func() bool { return strings.Contains(f.want(200, "nyc", "GET", properties, "").body, text) }
	}
	eventually(t, "eu alone keeps the promise pending", describes(`"regions":{"broken":["eu"],"pending":["eu"]},"state":"pending"`))
	f.must(write(fabric.Remove, "eu:canary2"))
	eventually(t, "the promise is active", describes(`"state":"active"`))
	if err := write(fabric.Insert, "eu:canary3"); fabric.CodeOf(err) != fabric.UniqueViolated {
		t.Error(err)
	}

	f.want(201, "fra", "POST", "/index?collection=people", `{"type":"persistent","name":"credit","fields":["credit"]}`)
	people, _ := f.open("fra", "eu").Collection("people")
	if x, _ := people.IndexNamed("credit"); !x.Ready {
		t.Error("the index was reported before the region had filled it")
	}
}

func regionsUnplaced(t *testing.T, p *regionPlanet) {
	f := p.fabric(t, "unplaced")
	f.want(200, "fra", "POST", "/collection", `{"name":"people"}`)
	f.send("fra", "POST", "/document/people", `{"_key":"ana"}`)
	const path = "/collection/people/unplaced"
	f.want(200, "fra", "DELETE", path, "") // the rows of a global collection stay

	// The definition arrives as it would from a location that has created the collection concurrently.
	spec := fabric.CollectionSpec{Name: "people", Type: fabric.DocumentCollection, Events: true, Extra: map[string]string{schema.ExtraPlacement: `{"by":"_key"}`}}
	parent := at(t, p.Dev, "fra", f.name)
	placed := schema.ReadDefinition(new(schema.Definition).Stamp(schema.DocumentOf(spec, 1, nil), parent.Status().Members.Created()))
	f.must(parent.SchemaUpdate(within(t), fabric.CopyDefinitions([]*schema.Definition{placed})))
	if r := f.want(200, "fra", "GET", path, ""); !strings.Contains(r.body, `[{"_key":"ana"}]`) || !strings.Contains(strings.Join(p.Node("fra").Health().Reasons, ""), "unplaced") {
		t.Errorf("%s; health %v", r.body, p.Node("fra").Health())
	}
	if r := f.want(200, "fra", "GET", path+"?offset=1", ""); r.field("result").Len() > 0 {
		t.Error(r.body)
	}
	if f.want(200, "fra", "DELETE", path, ""); regionschema.HasUnplaced(parent) {
		t.Error("the rows are still there")
	}
}
