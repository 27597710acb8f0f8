package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// declare declares a collection's promises (constraints) at this replica. They stay pending until they are activated.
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

// activate advances the activation of pending constraints, and reports whether that produced a schema change.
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

// promiseStates returns the names of the active constraints, and the number of documents that violate the others.
func (r *replica) promiseStates(collection string) (active []string, broken int64) {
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

// TestActivationTakesTwoRounds declares a constraint while another location writes concurrently. The constraint becomes active
// only when all locations have that write, not as soon as they have the declaration.
func TestActivationTakesTwoRounds(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 1, 3)
	a, b, c := p.all[0], p.all[1], p.all[2]
	exchange(p.all)
	if err := a.declare("docs", "true", "{}"); err != nil {
		t.Fatal(err)
	}
	c.must(fabric.NewWrite(fabric.Insert, "docs", "k", value.Object()))
	wantPending := func(when string) {
		t.Helper()
		a.learn(p.all) // a learns which writes all locations have
		if a.activate() || b.activate() {
			t.Fatalf("active when %s", when)
		}
	}
	wantPending("nobody else knows the declaration")
	b.pull(a, a.self, 1<<30)
	c.pull(a, a.self, 1<<30)
	wantPending("others know it, but may have written before")
	a.pull(b, b.self, 1<<30)
	a.pull(c, c.self, 1<<30)
	wantPending("the declaration is everywhere")
	wantPending("the declaration is everywhere")
	exchange(p.all)
	if a.learn(p.all); !a.activate() {
		t.Error("not active although all locations have all writes")
	}
	exchange(p.all)
	for _, r := range p.all {
		if active, _ := r.promiseStates("docs"); len(active) != 1 {
			t.Errorf("%s: active: %v", r.name, active)
		}
	}
}

// The outcome of a scan belongs to one declaration. Another of the same constraint needs its own waits and its own scan.
func TestActivationRestartsForARedeclaredConstraint(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 1, 1)
	a := p.all[0]
	a.must(fabric.NewWrite(fabric.Insert, "docs", "k", value.Object(value.Member{Name: "end", Value: value.Int(1)}, value.Member{Name: "start", Value: value.Int(2)})))
	for round := range 2 {
		for _, invariants := range []string{`{"check":[]}`, `{"check":["end > start"]}`} {
			if err := a.declare("docs", "false", invariants); err != nil {
				t.Fatal(err)
			}
		}
		a.learn(p.all)
		a.activate()
		if active, broken := a.promiseStates("docs"); len(active) != 0 || broken != 1 {
			t.Fatalf("round %d: active %v, violations %d", round, active, broken)
		}
	}
}
