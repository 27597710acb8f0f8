package sim

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// This workload adds a CHECK constraint while all locations keep writing. The constraint, a "promise" in the schema, says that
// a document's end is after its start, and clients write one or both fields. A location that has not received the declaration
// can still violate it, so it becomes active only once it is known to hold everywhere. From then on no read may find a
// violation. Some location then withdraws it, and the cycle repeats.
//
// The world is the simulated cluster, a site is one of its locations, and s.core is that location's database engine. Delays are in
// microseconds of virtual time. A run can enable a mutant, a deliberate bug that the simulator's checks must catch.

const (
	spansName  = "spans"
	spansCheck = "end > start"
)

func spansCheckName() string { return schema.NameOf(schema.Check, spansCheck) }

// declarationVector is a location's version vector when it first saw a declaration. Only mutants use it, as site.sighting.
type declarationVector struct {
	declaration uint64
	at          clock.Vector
}

// activate continues the activation of the constraints that this location is responsible for (Promises.Owner).
func (s *site) activate() {
	for more := s.serves(); more; {
		var change fabric.SchemaChange
		var err error
		if change, more, err = s.core.Promises().Activate(); err != nil {
			s.broke("activating", err)
			return
		}
		if change = s.tamperActivation(change); change != nil {
			s.submitSchema(change)
			return
		}
	}
}

// compileCheck compiles the predicate of a check for the core.
func (s *site) compileCheck(text string) (*fabric.Predicate, error) {
	p, err := predicate.Compile(text)
	if err != nil {
		return nil, err
	}
	out := &fabric.Predicate{Fields: p.Fields(), Holds: p.Holds}
	switch s.w.mutant {
	case "halves": // injected bug: start and end merge independently
		out.Fields = out.Fields[:1]
	case "obey-when-stable": // injected bug: enforce the check only once all locations know of it
		out.Holds = func(doc value.Value) bool { return !s.isDeclarationStable() || p.Holds(doc) }
	}
	return out, nil
}

// isDeclarationStable reports whether this location knows that all others have seen the declaration.
func (s *site) isDeclarationStable() bool {
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	coll, ok := v.Collection(spansName)
	if !ok || coll.Promises.Empty() {
		return false
	}
	if number := coll.Promises.Numbers[spansCheckName()]; s.sighting.declaration != number {
		s.sighting.declaration, s.sighting.at = number, v.Vector().Clone()
	}
	return s.core.Stable().Dominates(s.sighting.at)
}

// tamperActivation is a mutant that activates a check as soon as no local document violates it.
func (s *site) tamperActivation(change fabric.SchemaChange) fabric.SchemaChange {
	if s.w.mutant != "active-when-declared" {
		return change
	}
	coll, broken := s.scanSpans()
	if coll == nil || coll.Promises.Owner != s.self || coll.Active(spansCheckName()) || broken > 0 {
		return change
	}
	active := schema.Activation{Active: coll.Promises.Numbers}
	return fabric.SetProperties(spansName, fabric.Properties{Extra: map[string]string{schema.ExtraActive: active.Text()}})
}

// planSpans schedules writes of spans (documents with a start and an end), declarations of the check, and reads that verify it,
// until fault injection ends (w.healed).
func (w *world) planSpans() {
	if !w.cfg.Checks {
		return
	}
	rng := w.rng.split()
	var tick func()
	tick = func() {
		if w.healed {
			return
		}
		if list := w.writable(); len(list) > 0 {
			s := pick(&rng, list)
			s.writeSpan(rng.split())
			pick(&rng, list).scanSpans()
		}
		w.after(rng.between(20_000, 150_000), tick)
	}
	w.after(700_000, tick)
	w.after(500_000, func() { w.declareCheck(&rng) })
}

// declareCheck declares the check at some location, or withdraws it if it is active.
func (w *world) declareCheck(rng *random) {
	if w.healed {
		return
	}
	w.after(rng.between(500_000, 3_000_000), func() { w.declareCheck(rng) })
	list := w.writable()
	if len(list) == 0 {
		return
	}
	s := pick(rng, list)
	coll, _ := s.scanSpans()
	if coll == nil {
		s.submitSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: spansName, Type: fabric.DocumentCollection}, nil))
		return
	}
	if !coll.Promises.Empty() && !coll.Active(spansCheckName()) {
		return
	}
	declaration := parse(`{"check":["` + spansCheck + `"]}`)
	if !coll.Promises.Empty() {
		declaration = parse(`{"check":null}`)
	}
	d, err := schema.Declare(nil, &declaration)
	if err == nil {
		d.By, d.Number = s.self, rng.next()>>12|1 // nonzero, and exact as a JSON number
		err = fabric.RecordCheckFields(&d, s.compileCheck)
	}
	if err != nil {
		w.fail(check.Invariants, s, "declaring: %v", err)
		return
	}
	s.submitSchema(fabric.SetProperties(spansName, fabric.Properties{Declaration: &d}))
	if len(list) > 3 && slices.Contains(w.cfg.faults(), "cut") && rng.chance(40) {
		w.delayDeclaration(rng, list)
	}
}

// delayDeclaration isolates one location before it learns of a declaration, and another one shortly after it has.
func (w *world) delayDeclaration(rng *random, list []*site) {
	a := rng.below(len(list))
	late, early := list[a], list[(a+1)%len(list)]
	w.isolate(late, rng.between(1_000_000, 2_000_000))
	w.after(rng.between(300_000, 800_000), func() {
		if early.up {
			w.isolate(early, rng.between(2_000_000, 4_000_000))
		}
	})
}

// writeSpan writes the start, the end or both of a document, or removes it.
func (s *site) writeSpan(rng random) {
	c := &commit{done: func(bool, clock.Stamp) {}}
	key, from, to := fmt.Sprint("s", rng.below(5)), rng.below(20), rng.below(20)
	text := [...]string{fmt.Sprintf(`{"start":%d}`, from), fmt.Sprintf(`{"end":%d}`, to), fmt.Sprintf(`{"start":%d,"end":%d}`, from, to), `{"note":1}`}[rng.below(4)]
	op := [...]fabric.WriteOp{fabric.UpsertPatch, fabric.UpsertPatch, fabric.UpsertPatch, fabric.Upsert, fabric.Remove}[rng.below(5)]
	c.prepare = func() (*fabric.Prepared, error) {
		w := fabric.NewWrite(op, spansName, key, parse(text))
		w.IgnoreAbsent = true
		c.writes = []fabric.Write{w}
		return s.core.Prepare(fabric.Transaction{Writes: c.writes}, s.wall())
	}
	s.submit(c)
}

// scanSpans returns this location's collection, or nil, and the number of documents that violate the check. It reports each
// violation if the check is active there.
func (s *site) scanSpans() (coll *fabric.Collection, violations int) {
	if !s.up {
		return nil, 0
	}
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	coll, ok := v.Collection(spansName)
	if !ok {
		return nil, 0
	}
	active := coll.Active(spansCheckName()) && !coll.Promises.Empty()
	if active {
		s.w.count.Checked++
	}
	err := v.Each(spansName, "", false, func(d fabric.Document) bool {
		if !check.EndsAfterStart(d.Text) {
			if violations++; active {
				s.w.fail(check.Invariants, s, "%s is active, and %s shows %s", spansCheck, d.Key, d.Text)
			}
		}
		return true
	})
	if err != nil {
		s.w.fail(check.Invariants, s, "reading spans: %v", err)
	}
	return coll, violations
}

// checkSpans requires the check to be active at the end, unless older documents violate it.
func (w *world) checkSpans() {
	for _, s := range w.live() {
		coll, broken := s.scanSpans()
		if coll == nil || coll.Promises.Empty() {
			continue
		}
		if state := coll.States()[0]; state.Active != (broken == 0) || state.Broken.Count != int64(broken) {
			w.fail(check.Invariants, s, "%d documents break %s, and its state is %+v", broken, spansCheck, state)
		}
	}
}
