package regionschema

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func parse(t *testing.T, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	must(t, err)
	return v
}

// open returns a single-member fabric: a region (geo-partition) of parent, or a top-level fabric if parent is nil.
func open(t *testing.T, origin clock.Origin, region string, parent *fabric.Fabric) *fabric.Fabric {
	t.Helper()
	cfg := fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}}
	if parent != nil {
		cfg.Scope = fabric.Scope{Region: region, Parent: func() *fabric.Fabric { return parent }}
	}
	f, err := fabric.Open(cfg)
	must(t, err)
	t.Cleanup(func() { must(t, f.Close()) })
	must(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: origin, Fabric: "shop", Name: "fra"}))
	return f
}

func create(t *testing.T, f *fabric.Fabric, name, placement string) {
	t.Helper()
	_, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPlacement: placement}}, nil)
	must(t, err)
}

func declare(t *testing.T, f *fabric.Fabric, name, invariants string) error {
	t.Helper()
	d, err := f.Promises().Declare(nil, new(parse(t, invariants)))
	must(t, err)
	return f.SchemaUpdate(t.Context(), fabric.SetProperties(name, fabric.Properties{Declaration: &d}))
}

func insert(t *testing.T, f *fabric.Fabric, collection, key, doc string) error {
	t.Helper()
	_, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, collection, key, parse(t, doc))}})
	return err
}

// syncDefinitions copies the parent's definitions of geo-partitioned collections to a region.
func syncDefinitions(t *testing.T, region *fabric.Fabric) {
	t.Helper()
	must(t, New(region, env.Real().Clock).Sync(t.Context()))
}

// byKey is the placement rule under which a row's key names its region, as in "eu:ana". The rule "here" lists the regions that
// may store a collection. A collection without a rule stays in the parent.
const byKey = `{"by":"_key"}`

// A constraint (promise) declared in the parent becomes active separately in each region, depending on that region's rows.
func TestPromisesAreActivatedPerRegion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		parent := open(t, 1, "", nil)
		eu, us := open(t, 7, "eu", parent), open(t, 8, "us", parent)
		create(t, parent, "people", byKey)
		syncDefinitions(t, eu)
		must(t, insert(t, eu, "people", "eu:ana", `{"email":"a"}`))
		must(t, insert(t, eu, "people", "eu:bea", `{"email":"a"}`))
		must(t, declare(t, parent, "people", `{"unique":[["email"]]}`))
		syncDefinitions(t, eu)
		syncDefinitions(t, us)
		for _, f := range []*fabric.Fabric{parent, eu, us} {
			f.SetStable(f.Seen())
			f.Promises().AwaitActive(t.Context(), "people")
			c, _ := f.Collection("people")
			self, _ := f.Membership()
			if state := c.States()[0]; state.Active != (f == us) || (state.Broken.Count > 0) != (f == eu) || c.Promises.Owner != self {
				t.Errorf("scope %q: %+v, owner %s", f.Scope.Region, state, c.Promises.Owner)
			}
		}
		fresh := open(t, 1, "", nil)
		must(t, fresh.SchemaUpdate(t.Context(), ToParent(fresh.Schema(), eu.Schema())))
		if c, _ := fresh.Collection("people"); !c.DefinitionOnly() || len(c.Promises.Unique) != 1 {
			t.Errorf("copied back: %+v", c)
		}
		if log, _, _ := fresh.ReadLog(1, 0, 1<<20); strings.Contains(string(log), "eu:") || !strings.Contains(string(log), "people") {
			t.Errorf("the log of the parent: %q", log)
		}
	})
}

func TestRunFollowsChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		parent := open(t, 1, "", nil)
		eu := open(t, 7, "eu", parent)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go New(eu, env.Real().Clock).Run(ctx, func(err error) { t.Error(err) })
		create(t, parent, "global", "")
		create(t, parent, "american", `{"here":["us"]}`)
		for generation := uint32(1); generation <= 2; generation++ {
			create(t, parent, "people", byKey)
			for _, name := range []string{"a", "b"} {
				_, _, err := parent.CreateIndex(ctx, "people", fabric.IndexSpec{Name: name, Type: schema.Persistent, Fields: []string{name}})
				must(t, err)
			}
			_, err := parent.DropIndex(ctx, "people", "a")
			must(t, err)
			synctest.Wait()
			if c, ok := eu.Collection("people"); !ok || c.Generation != generation || len(c.Indexes) != 1 || c.Indexes[0].Name != "b" {
				t.Fatalf("generation %d: %+v", generation, c)
			}
			must(t, insert(t, eu, "people", "eu:ana", `{}`))
			must(t, parent.SchemaUpdate(ctx, fabric.DropCollection("people")))
		}
		synctest.Wait()
		if names := eu.Schema().Names(); len(names) > 0 {
			t.Errorf("the region has %v", names)
		}
	})
}

// A foreign key that removes children is refused if a row's target could not be stored with it, in the parent or in the same region.
func TestChildRuleStaysInOneScope(t *testing.T) {
	t.Parallel()
	parent := open(t, 1, "", nil)
	for name, placement := range map[string]string{"global": "", "people": byKey, "orders": byKey, "european": `{"here":["eu"]}`, "sharded": `{"shardBy":"a","shards":2}`} {
		create(t, parent, name, placement)
	}
	for _, pair := range [][2]string{{"global", "people"}, {"people", "global"}, {"people", "european"}, {"people", "sharded"}} {
		if err := declare(t, parent, pair[0], `{"reference":{"to":{"collection":"`+pair[1]+`","onConflict":"child"}}}`); fabric.CodeOf(err) != fabric.WrongScope {
			t.Errorf("%v: %v", pair, err)
		}
	}
	must(t, declare(t, parent, "orders", `{"reference":{"to":"people"}}`))
	must(t, declare(t, parent, "european", `{"reference":{"to":"people"}}`))
	eu := open(t, 7, "eu", parent)
	syncDefinitions(t, eu)
	if err := insert(t, eu, "orders", "eu:ana:1", `{"to":"eu:ana"}`); fabric.CodeOf(err) != fabric.ReferenceMissing {
		t.Error(err)
	}
}

// The document is a sample of a collection's stored definition, in which each setting is prefixed with its version. The newer
// value of a setting wins. But the collection was created twice concurrently, so the regions of both placement rules stay
// valid.
func TestStoredDefinition(t *testing.T) {
	t.Parallel()
	const older, newer = "0000000000000001000000010000000000000000 ", "0000000000000002000000010000000000000000 "
	d := schema.ReadDefinition(parse(t, `{"name":"readings","generation":1,"settings":{"`+older+`type":"2",
		"`+older+`waitForSync":"false","`+newer+`waitForSync":"true","`+older+`indexes/a":"[\"persistent\",[\"a\"],false,false,false,0]",
		"`+older+`placement/{\"here\":[\"eu\"]}":"true","`+newer+`placement/{\"here\":[\"us\"]}":"true"}}`))
	parent := open(t, 1, "", nil)
	must(t, parent.SchemaUpdate(t.Context(), fabric.CopyDefinitions([]*schema.Definition{d})))
	c, _ := parent.Collection("readings")
	if !c.WaitForSync || len(c.Indexes) != 1 || c.Placement.String() != `{"here":["us"]}` || !c.Placement.Includes("eu") || c.Placement.Includes("ap") {
		t.Errorf("%+v", c)
	}
}
