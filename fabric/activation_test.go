package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// declare declares promises in the name of a replica.
func (r *replica) declare(collection, strong, invariants string) error {
	r.t.Helper()
	s, in := parse(r.t, strong), parse(r.t, invariants)
	d, err := schema.Declare(&s, &in)
	if err != nil {
		r.t.Fatal(err)
	}
	d.By, d.Number = r.self, r.random.Uint64()>>12|1
	if err := fabric.RecordCheckFields(&d, compileCheck); err != nil {
		r.t.Fatal(err)
	}
	return r.schema(fabric.SetProperties(collection, fabric.Properties{Declaration: &d}))
}

// activate goes on with the activation of promises, and tells whether something was found out.
func (r *replica) activate() bool {
	r.t.Helper()
	for {
		change, more, err := r.core.Promises().Activate()
		if err != nil {
			r.t.Fatal(err)
		}
		if change != nil {
			r.mustSchema(change)
			return true
		}
		if !more {
			return false
		}
	}
}

// states gives the promises that are active, and the number of documents that break the others.
func (r *replica) states(collection string) (active []string, broken int64) {
	r.t.Helper()
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	c, ok := v.Collection(collection)
	if !ok {
		r.t.Fatalf("%s has no %s", r.name, collection)
	}
	for _, s := range c.States() {
		if broken += s.Broken.Count; s.Active {
			active = append(active, s.Name)
		}
	}
	return active, broken
}

// TestActivationTakesTwoRounds declares a promise while another location writes without knowing it. The promise is active
// when that write is everywhere, not when the declaration is.
func TestActivationTakesTwoRounds(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 1, 3)
	a, b, c := p.all[0], p.all[1], p.all[2]
	exchange(p.all)
	if err := a.declare("docs", "true", "{}"); err != nil {
		t.Fatal(err)
	}
	c.must(fabric.NewWrite(fabric.Insert, "docs", "k", value.Object()))
	early := func(when string) {
		t.Helper()
		a.learn(p.all)
		if a.activate() || b.activate() {
			t.Fatalf("active when %s", when)
		}
	}
	early("nobody else knows the declaration")
	b.pull(a, a.self, 1<<30)
	c.pull(a, a.self, 1<<30)
	early("others know it, but may have written before")
	a.pull(b, b.self, 1<<30)
	a.pull(c, c.self, 1<<30)
	early("the declaration is everywhere")
	early("the declaration is everywhere")
	exchange(p.all)
	if a.learn(p.all); !a.activate() {
		t.Error("not active when everything is everywhere")
	}
	exchange(p.all)
	for _, r := range p.all {
		if active, _ := r.states("docs"); len(active) != 1 {
			t.Errorf("%s: active: %v", r.name, active)
		}
	}
}
