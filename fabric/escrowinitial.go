package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// confirmEscrow returns the schema change that confirms this location's pending initial escrow, or nil. The initial escrow is
// the whole distance from a new bounded counter to its bounds, which the declaring location gets (see prepareBounds).
// Confirmation waits until every member has applied the declaration: then all concurrent declarations have arrived, and no
// other location can hold the same escrow. The wait is kept in memory and begins again after a restart.
func (ps *Promises) confirmEscrow() (change SchemaChange) {
	c := ps.core
	// When a pending escrow is first seen, remember this location's version vector, which covers the declaration. Confirm it once
	// every member has applied that much (the stable vector). One call confirms the escrow of at most one collection.
	stillPending := map[schema.PendingEscrow]clock.Vector{}
	for _, coll := range c.pub.schema.WithUpkeep() {
		var confirmed []schema.PendingEscrow
		for _, p := range coll.PendingEscrow {
			if ps.owners.successor(p.From) != c.pub.self { // this location neither declared the counter nor inherited it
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
