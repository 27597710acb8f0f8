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

// This file is the simulator's workload for references (foreign keys). Suppose that one location removes a parent document while
// another adds a child that refers to it. Both commits succeed, yet no reader may see a dangling reference. Each foreign key has one
// of two policies for that, and the workload has a chain of collections for each:
//
//   - orders -> customers -> regions: the removed parent stays visible while a child refers to it.
//   - visits -> guests -> hosts (HideChild): the child is hidden too, and is later removed as an orphan.
//
// Clients at all locations write and remove the same few keys, and what they read is compared with a model. A world is the
// simulation and a site is one of its locations. Delays are in microseconds of simulated time.

// foreignKeys returns the foreign keys of both chains, parents first.
func foreignKeys() []check.Link {
	return []check.Link{
		{From: "customers", Field: "region", To: "regions"}, {From: "orders", Field: "customer", To: "customers"},
		{From: "guests", Field: "host", To: "hosts", HideChild: true}, {From: "visits", Field: "guest", To: "guests", HideChild: true},
	}
}

// linkedNames lists the collections of both chains.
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
func addReferences(name string, constraints *schema.Promises) {
	for _, link := range foreignKeys() {
		if link.From == name {
			reference := schema.Reference{Field: link.Field, Collection: link.To, HideChild: link.HideChild}
			constraints.Reference = append(constraints.Reference, reference)
		}
	}
}

// planReferences schedules random writes and reads, and a scripted race. Both repeat until fault injection ends (w.healed).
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

// raceRemovalWithReference runs one step of a cycle at two random locations, a and b, and schedules the next:
//
//   - Step 0: a creates a customer.
//   - Step 1: a removes the customer, while b adds an order for it, which keeps it visible.
//   - Steps 2 to 4: a removes the only order, which hides the customer there, while b adds the next order.
//
// The customer must reappear when that order arrives, even if its own removal reached all locations long ago.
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

// writeLinked commits a random transaction on one foreign key. It upserts a parent or removes a document, writes a child, or both.
func (s *site) writeLinked(rng random) {
	c := &commit{done: func(ok bool, stamp clock.Stamp) {
		if ok && !stamp.IsZero() {
			s.w.count.Linked++
		}
	}}
	c.prepare = func() (*fabric.Prepared, error) {
		// Copy the generator, so that each retry prepares the same writes.
		rng := rng
		link := pick(&rng, foreignKeys())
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

// readLinked reads all documents of both chains from a snapshot. The ledger, the simulator's record of all commits, checks that
// no reference dangles, and that the documents follow from the commits in that snapshot.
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
	replicaName, applied := s.book(), s.w.ledger.Holding(v.Vector())
	s.w.ledger.CheckReferences(replicaName, foreignKeys(), visible, applied)
}

// removalWins is a deliberate bug, injected to show that the checks catch it. It alters stored records so that a removed parent
// is hidden although a child should keep it visible.
func removalWins(key, record []byte) ([]byte, bool) {
	isDocument := len(key) > layout.PrefixLen && key[layout.PrefixLen] == layout.Documents
	if isDocument && codec.RecordRetained(record) {
		record = append([]byte(nil), record...)
		codec.Overrule(record) // flips the record's visibility
	}
	return record, true
}

// forgetsParent selects the records that another deliberate bug deletes: tombstones of hidden documents whose writes all locations
// have. That is too early for a parent, because a child that revives it may still arrive.
func (s *site) forgetsParent(record []byte, doc *crdt.Document) bool {
	return codec.RecordHidden(record) && doc.Root().State == crdt.Absent && doc.Stable(s.core.Stable())
}
