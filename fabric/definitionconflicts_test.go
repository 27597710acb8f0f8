package fabric_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

func TestConflictingDefinitionsAreRecorded(t *testing.T) {
	t.Parallel()
	for _, extra := range []map[string]string{nil, {schema.ExtraPlacement: `{"by":"_key"}`}} {
		all := newPlanet(t, 1, 3).all
		all[0].mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "users", Type: 2, Extra: extra}, nil))
		exchange(all)
		for i, r := range all[:2] {
			r.wall += int64(100 * i)
			r.mustDeclare("users", []string{`true`, `{"home":"collection"}`}[i], `{"unique":[["email"]]}`)
			r.mustSchema(fabric.CreateIndex("users", fabric.IndexSpec{Name: "x", Type: schema.Persistent, Fields: []string{r.name}}, new(fabric.Index)))
			r.mustSchema(fabric.SetProperties("users", fabric.Properties{Events: new(true), WallMs: r.wall,
				CRDT: map[string]value.Value{[]string{"n.m", "n"}[i]: parse(t, `{"type":"counter"}`)}}))
		}
		exchange(all)
		for _, r := range all {
			records, _, err := r.core.Conflicts("users", "", 100)
			var got []string
			for _, c := range records {
				got = append(got, c.Path)
				if c.Key != "" || c.Lost.Stamp.Origin != all[0].self || c.Kept.Stamp.Origin != all[1].self {
					t.Errorf("%s: %+v", r.name, c)
				}
			}
			if want := []string{"promises/strong", "indexes/x", "crdt/n.m"}; err != nil || !slices.Equal(got, want) {
				t.Errorf("%s, options %v: conflicts %q, %v; want %q", r.name, extra, got, err, want)
			}
		}
	}
}

func TestIncompatiblePromisesStayPending(t *testing.T) {
	t.Parallel()
	all := newUserReplicas(t, 1).all
	all[0].mustDeclare("users", "false", `{"unique":[["email"]],"check":["a > b","level > least"]}`)
	all[1].mustDeclare("users", "false", `{"increasing":["level"]}`)
	all[2].mustSchema(fabric.CreateIndex("users", fabric.IndexSpec{Name: "gone", Type: schema.TTL, Fields: []string{"at"}}, new(fabric.Index)))
	healAndActivate(all)
	wantActivePromises(t, all, "users", "check(a > b)", "increasing(level)")
	for _, s := range all[2].definitionOf("users").States() {
		if s.Active == (s.ConflictsWith != "") {
			t.Errorf("%+v", s)
		}
	}
	all[1].mustDeclare("users", "false", `{"check":["a > b"]}`)
	all[1].mustSchema(fabric.DropIndex("users", "gone", new(fabric.Index)))
	healAndActivate(all)
	wantActivePromises(t, all, "users", "check(a > b)", "increasing(level)", "unique(email)")
}

// An older version reads and writes only the whole option, also after a newer one has written parts.
func TestPromisesAgreeWithAnOlderVersion(t *testing.T) {
	t.Parallel()
	all := newUserReplicas(t, 1).all
	for i, older := range []bool{true, false, true, false} {
		r := all[i%2]
		r.oldForms = older
		r.mustDeclare("users", "false", `null`)
		r.mustDeclare("users", "false", fmt.Sprintf(`{"unique":[["f%d"]]}`, i))
		r.oldForms = false
		healAndActivate(all)
		wantActivePromises(t, all, "users", fmt.Sprintf("unique(f%d)", i))
		c := all[2].definitionOf("users")
		whole := schema.PromisesOf(map[string]string{schema.ExtraPromises: c.Extra[schema.ExtraPromises]})
		if c.HasParts == older || whole.Text() != c.Promises.Text() {
			t.Fatalf("step %d: an older version reads %s from %v", i, whole.Text(), c.Extra)
		}
	}
}

func TestPromisesThatOlderVersionsOverwriteAreRecorded(t *testing.T) {
	t.Parallel()
	all := newUserReplicas(t, 1).all
	for i, invariants := range []string{`{"unique":[["email"]]}`, `{"check":["a > b"]}`} {
		r := all[i]
		r.wall += int64(100 * i)
		r.oldForms = true
		r.mustDeclare("users", "false", invariants)
		r.oldForms = false
	}
	exchange(all)
	for _, r := range all {
		records, _, err := r.core.Conflicts("users", "", 100)
		if err != nil || len(records) != 1 || records[0].Path != schema.ExtraPromises || !strings.Contains(records[0].Lost.Value.String(), "email") {
			t.Errorf("%s has the conflicts %+v, %v", r.name, records, err)
		}
	}
}

func TestClashingReferencesGetIndexesAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	for _, arrow := range []string{"->", "=>"} {
		all := newShopReplicas(t, 2, "a.b"+arrow+"customers")
		a, b := all[0], all[1]
		a.mustSchema(collectionOf("guests"))
		storeClashingPair(a, arrow)
		a.must(put(t, "guests", "1", `{}`), put(t, "guests", "2", `{}`), put(t, "orders", "x", `{"a_b":"1"}`))
		a.activate()
		// b has not heard of the new index, and refers to the document that a removes.
		for b.currentSchema().Newest("guests") == 0 || b.text("guests", "2") == "" {
			b.pull(a, a.self, 1)
		}
		b.must(put(t, "orders", "y", `{"a_b":"2"}`))
		a.expectRefusal(fabric.StillReferenced, "refer to it by orders.a_b", remove("guests", "1"))
		a.must(remove("guests", "2"))
		exchange(all)
		for _, r := range all {
			if stay := arrow == "->"; (r.text("guests", "2") != "") != stay || (r.text("orders", "y") != "") != stay {
				t.Errorf("%s, %s: the guest is %q and the order %q", arrow, r.name, r.text("guests", "2"), r.text("orders", "y"))
			}
		}
	}
}

func TestConcurrentPromisesHoldInARegion(t *testing.T) {
	t.Parallel()
	parents := newPlanet(t, 1, 2).all
	parents[0].mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "users", Type: 2, Extra: map[string]string{schema.ExtraPlacement: `{"by":"_key"}`}}, nil))
	exchange(parents)
	region := []*replica{newReplica(t, "r1", 1), newReplica(t, "r2", 2)}
	for _, r := range region {
		r.region = "eu"
		r.open()
	}
	region[0].found()
	region[0].join(region[1])
	copyDown := func(i int) {
		region[i].mustSchema(regionschema.ToRegion(parents[i].currentSchema(), region[i].currentSchema(), "eu"))
	}
	for i, invariants := range []string{`{"unique":[["email"]]}`, `{"check":["a > b"]}`} {
		parents[i].mustDeclare("users", "false", invariants)
		copyDown(i)
	}
	healAndActivate(region)
	wantActivePromises(t, region, "users", "check(a > b)", "unique(email)")

	// The parents are still cut off from each other, so the second one allows a ttl index.
	parents[1].mustSchema(fabric.CreateIndex("users", fabric.IndexSpec{Type: schema.TTL, Fields: []string{"at"}}, new(fabric.Index)))
	copyDown(1)
	healAndActivate(region)
	if region[1].definitionOf("users").Active("unique(email)") {
		t.Error("a unique key is active although documents expire")
	}
}

func TestDeclarationWithBaseKeepsLaterChanges(t *testing.T) {
	t.Parallel()
	current := schema.Promises{Unique: [][]string{{"kept"}, {"dropped"}, {"theirs"}}}
	next := current.WithDeclaration(schema.Declaration{Kinds: []string{schema.Unique},
		Base:       &schema.Promises{Unique: [][]string{{"kept"}, {"dropped"}, {"withdrawn"}}},
		Invariants: &schema.Promises{Unique: [][]string{{"kept"}, {"withdrawn"}, {"mine"}}}})
	if got := strings.Join(next.Names(), " "); got != "unique(kept) unique(mine) unique(theirs)" {
		t.Error(got)
	}
}

// The later declaration of an older version wins whole, and so can undo a withdrawal.
func TestReturningPromiseIsCheckedAgain(t *testing.T) {
	t.Parallel()
	all := newUserReplicas(t, 1).all
	all[1].oldForms = true
	all[1].mustDeclare("users", "false", `{"unique":[["email"]]}`)
	all[1].oldForms = false
	healAndActivate(all)
	all[0].mustDeclare("users", "false", `null`)
	all[0].must(put(t, "users", "ana", `{"email":"a"}`), put(t, "users", "bob", `{"email":"a"}`))
	all[1].wall += 120_000
	all[1].oldForms = true
	all[1].mustDeclare("users", "false", `{"check":["a > b"]}`)
	all[1].oldForms = false
	healAndActivate(all)
	for _, r := range all {
		if c := r.definitionOf("users"); len(c.Promises.Unique) != 1 || c.Active("unique(email)") {
			t.Errorf("%s: %+v, want a pending unique key", r.name, c.States())
		}
	}
}
