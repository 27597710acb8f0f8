package check

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
)

// In a simulated auction, locations concurrently bid on one document: OpRaise raises a max register, and OpSeal closes the auction. A
// location must not report the result as final while a higher bid from before the seal is still replicating. The Ledger, the
// simulator's record of the commits at all locations, knows the true result.

// CheckAuctionResult checks an amount that a location reports as final. It must be the highest bid, committed at any location, with a
// timestamp up to that of the earliest seal.
func (l *Ledger) CheckAuctionResult(location, collection, key string, amount int64) {
	var bids []event
	var seal clock.Stamp
	for p, events := range l.docs {
		if p.name != collection || p.key != key {
			continue
		}
		for _, e := range events {
			switch {
			// Skip commits that a crash lost before they were durable, or that were discarded when their location was removed by
			// force.
			case e.entry.lost || l.Beyond(e.entry):
			case e.op.Kind == crdt.OpRaise:
				bids = append(bids, e)
			case e.op.Kind == crdt.OpSeal && (seal.IsZero() || e.entry.Stamp.Less(seal)):
				seal = e.entry.Stamp
			}
		}
	}
	highest, winner := int64(0), clock.Stamp{}
	for _, e := range bids {
		if n, _ := e.op.Value.Int64(); n > highest && !seal.Less(e.entry.Stamp) {
			highest, winner = n, e.entry.Stamp
		}
	}
	l.Reads++
	if seal.IsZero() || amount != highest {
		l.Fail(Finality, location, "reports %d as the final bid for %s/%s; want %d, bid at %s, sealed at %s",
			amount, collection, key, highest, winner, seal)
	}
}
