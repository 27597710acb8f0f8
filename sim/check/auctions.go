package check

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
)

// CheckAuctionResult checks an auction result that a location reports as final. It must be the highest bid, committed at any location, with a
// stamp up to that of the earliest seal, the operation that closes the auction.
func (l *Ledger) CheckAuctionResult(site, collection, key string, amount int64) {
	var bids []event
	var seal clock.Stamp
	for p, events := range l.docs {
		if p.name != collection || p.key != key {
			continue
		}
		for _, e := range events {
			switch {
			case e.entry.lost || l.Beyond(e.entry): // the commit was lost, or discarded by an eviction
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
		l.Fail(Finality, site, "reports %d as the final bid for %s/%s; want %d, bid at %s, sealed at %s", amount, collection, key, highest, winner, seal)
	}
}
