package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A bounded counter, such as a stock that must not fall below 0, uses escrow: each location holds a share of the distance to the bound, and
// spends it without asking the others. The location that declares the counter starts with all of it (see prepareBounds). But two locations may
// declare the same counter concurrently, so this initial escrow is pending, and unusable, until every location of the fabric has applied the
// declaration. By then all concurrent declarations have arrived, and no other location can hold the same escrow.

// confirmEscrow returns the schema change that makes this location's pending escrow usable, or nil if none is ready. The wait is kept in
// memory and begins again after a restart.
func (ps *Promises) confirmEscrow() (change SchemaChange) {
	c := ps.core
	// When a pending escrow is first seen, remember this location's version vector, which covers the declaration. Confirm it once
	// every location has applied that much (the stable vector). One call confirms the escrow of at most one collection.
	stillPending := map[schema.PendingEscrow]clock.Vector{}
	for _, coll := range c.pub.schema.WithUpkeep() { // the collections that need background maintenance
		var confirmed []schema.PendingEscrow
		for _, p := range coll.PendingEscrow {
			// Skip it unless this location declared the counter, or has taken over from a declaring location that left the fabric.
			if ps.owners.successor(p.From) != c.pub.self {
				continue
			}
			id := p
			id.Name = coll.Identity().Text() + " " + p.Name
			declaredAt, seen := ps.pendingEscrow[id]
			if !seen {
				declaredAt = c.pub.vector
			}
			if stillPending[id] = declaredAt; c.pub.stable.Dominates(declaredAt) {
				confirmed = append(confirmed, p)
			}
		}
		if len(confirmed) > 0 && change == nil {
			change = confirmEscrowChange(coll.Identity(), confirmed)
		}
	}
	ps.pendingEscrow = stillPending
	return change
}

// confirmEscrowChange returns the update of a collection's schema document that removes the pending mark from the given escrow
// entries. It skips an entry that has changed since it was read.
func confirmEscrowChange(id schema.Identity, confirmed []schema.PendingEscrow) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		current, ok := s.Identified(id)
		if !ok {
			return nil, nil
		}
		var extra []value.Member
		for i := range confirmed {
			if p := &confirmed[i]; current.Extra[p.Name] == p.Text {
				extra = append(extra, p.Confirmed())
			}
		}
		if len(extra) == 0 {
			return nil, nil
		}
		doc := value.Object(value.Member{Name: "extra", Value: value.Object(extra...)})
		// The function home returns the name of the collection that holds schema documents.
		return []Write{NewWrite(Update, home(current.Local), current.Key(), doc)}, nil
	}
}
