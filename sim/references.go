package sim

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// This workload has two chains of references (foreign keys). If a parent is removed while a child is added, one chain keeps the
// parent and the other hides the child. Clients everywhere add and remove a few documents of both.

// links returns the foreign keys of both chains, parents first. The collections that they connect are called linked here.
func links() []check.Link {
	return []check.Link{
		{From: "customers", Field: "region", To: "regions"}, {From: "orders", Field: "customer", To: "customers"},
		{From: "guests", Field: "host", To: "hosts", HideChild: true}, {From: "visits", Field: "guest", To: "guests", HideChild: true},
	}
}

func linkedNames() []string {
	return []string{"regions", "customers", "orders", "hosts", "guests", "visits"}
}

func (w *world) linkedCollections() (out []fabric.CollectionSpec) {
	if !w.cfg.References {
		return nil
	}
	for _, name := range linkedNames() {
		out = append(out, fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection})
	}
	return out
}

// addReferences adds a collection's references to its declared constraints.
func addReferences(name string, p *schema.Promises) {
	for _, link := range links() {
		if link.From == name {
			p.Reference = append(p.Reference, schema.Reference{Field: link.Field, Collection: link.To, HideChild: link.HideChild})
		}
	}
}

// planReferences schedules writes of referring documents and removals of referenced ones, until fault injection ends (w.healed).
func (w *world) planReferences() {
	if !w.cfg.References {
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
			s.writeLinked(rng.split())
			if rng.chance(50) {
				s.readLinked()
			}
		}
		w.after(rng.between(50_000, 500_000), tick)
	}
	w.after(900_000, tick)
	raceRNG := rng.split()
	w.after(raceRNG.between(1_000_000, 3_000_000), func() { w.raceRemovalWithReference(&raceRNG, 0) })
}

// raceRemovalWithReference removes a customer at one location while another adds an order for it. It then repeatedly removes the only order while
// the other location adds the next. The customer must reappear after being hidden, although its own writes reached all locations
// long ago.
func (w *world) raceRemovalWithReference(rng *random, step int) {
	if w.healed {
		return
	}
	if list := w.writable(); len(list) > 1 {
		a := pick(rng, list)
		b := pick(rng, slices.DeleteFunc(list, func(s *site) bool { return s == a }))
		order := func(n int) string { return fmt.Sprint("relay", n) }
		if step == 0 {
			a.submitWrite(fabric.NewWrite(fabric.Upsert, "customers", "relay", parse(`{"n":1}`)))
		} else {
			removal := fabric.NewWrite(fabric.Remove, "orders", order(step-1), value.Value{})
			if step == 1 {
				removal.Collection, removal.Key = "customers", "relay"
			}
			a.submitWrite(removal)
			b.submitWrite(fabric.NewWrite(fabric.Upsert, "orders", order(step), parse(`{"customer":"relay"}`)))
		}
	}
	w.after(rng.between(2_000_000, 4_000_000), func() { w.raceRemovalWithReference(rng, (step+1)%5) })
}

// submitWrite commits one write; it may be refused.
func (s *site) submitWrite(write fabric.Write) {
	write.IgnoreAbsent = true
	s.submit(&commit{done: func(bool, clock.Stamp) {}, prepare: func() (*fabric.Prepared, error) {
		return s.core.Prepare(fabric.Transaction{Writes: []fabric.Write{write}}, s.wall())
	}})
}

// writeLinked writes or removes a document, and sometimes its parent.
func (s *site) writeLinked(rng random) {
	c := &commit{done: func(ok bool, stamp clock.Stamp) {
		if ok && !stamp.IsZero() {
			s.w.count.Linked++
		}
	}}
	c.prepare = func() (*fabric.Prepared, error) {
		// Copy the generator, so that each retry prepares the same writes.
		rng := rng
		link := pick(&rng, links())
		key, parent := fmt.Sprint("k", rng.below(4)), fmt.Sprint("k", rng.below(4))
		var writes []fabric.Write
		switch n := rng.below(100); {
		case n < 25:
			writes = append(writes, fabric.NewWrite(fabric.Upsert, link.To, parent, parse(fmt.Sprintf(`{"n":%d}`, rng.below(99)))))
		case n < 60:
			w := fabric.NewWrite(fabric.Remove, pick(&rng, []string{link.From, link.To, link.To}), key, value.Value{})
			w.IgnoreAbsent = true
			writes = append(writes, w)
		}
		if n := rng.below(100); len(writes) == 0 || n < 40 {
			text := fmt.Sprintf(`{%q:%q,"m":%d}`, link.Field, pick(&rng, []string{parent, link.To + "/" + parent}), rng.below(99))
			writes = append(writes, fabric.NewWrite(fabric.UpsertPatch, link.From, key, parse(text)))
		}
		return s.core.Prepare(fabric.Transaction{Writes: writes}, s.wall())
	}
	s.submit(c)
}

// removeOrphans removes the orphans (documents hidden with their parent) that this location is responsible for.
func (s *site) removeOrphans() {
	if !s.serves() || s.timing.bad { // the location takes no requests, or distrusts its clock
		return
	}
	writes, _, err := s.core.Promises().OrphanRemovals()
	if err != nil {
		s.broke("looking for orphans", err)
		return
	}
	s.w.count.Orphans += uint64(len(writes))
	s.submitRemovals(writes)
}

// submitRemovals commits the removals that background maintenance has found.
func (s *site) submitRemovals(writes []fabric.Write) {
	if len(writes) > 0 {
		s.submit(&commit{done: func(bool, clock.Stamp) {}, prepare: func() (*fabric.Prepared, error) {
			return s.core.Prepare(fabric.Transaction{Writes: writes}, s.wall())
		}})
	}
}

// readLinked compares all documents of these collections with the model in the ledger, the simulator's record of all commits.
func (s *site) readLinked() {
	if !s.up || !s.w.cfg.References {
		return // the write before may have broken its disk
	}
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	visible := map[string]string{}
	for _, name := range linkedNames() {
		if err := v.Each(name, "", false, func(d fabric.Document) bool {
			visible[d.ID()] = string(d.Text)
			return true
		}); err != nil {
			s.w.fail(check.References, s, "reading %s: %v", name, err)
			return
		}
	}
	s.w.report.Now = s.w.now
	s.w.count.LinkReads++
	s.w.ledger.CheckReferences(s.book(), links(), visible, s.w.ledger.Holding(v.Vector()))
}

// removalWins is a mutant (injected bug) that hides a removed document although references to it should keep it visible.
func removalWins(key, record []byte) ([]byte, bool) {
	if len(key) > 5 && key[5] == layout.Documents && codec.RecordRetained(record) { // 5 is layout.PrefixLen
		record = append([]byte(nil), record...)
		codec.Overrule(record) // flips the record's visibility
	}
	return record, true
}

// forgetsParent reports whether a mutant would discard a document's merge metadata too early. The document is removed and hidden,
// and all locations have its own writes, but a reference to it may still arrive.
func (s *site) forgetsParent(record []byte, doc *crdt.Document) bool {
	return codec.RecordHidden(record) && doc.Root().State == crdt.Absent && doc.Stable(s.core.Stable())
}
