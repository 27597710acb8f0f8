package check

import (
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
)

// This file checks bounded counters in a simulation. Suppose that a stock of 10 must never fall below 0, and two locations sell from
// it without coordination. The database splits the 10 into shares, say 6 and 4, and each location may subtract only its own share,
// its escrow. A location gains escrow by adding to the counter (crdt.OpCount), or by a transfer from another (crdt.OpGive).
//
// The check recomputes the value and the shares independently, from the Ledger: the simulator's record of all commits. Each commit
// is an Entry in the log of one replica, whose ID is a clock.Origin.

// lowerBound is the minimum of a counter, which must hold at every location at all times.
type lowerBound struct {
	collection, field string
	minimum           int64
}

// succession records that entry has passed the escrow of a replica that has left, or was evicted, on to another.
type succession struct {
	entry    *Entry
	from, to clock.Origin
}

// DeclareBound makes the ledger check that a counter field never falls below minimum, and that no location spends escrow that it
// does not hold.
func DeclareBound(l *Ledger, collection, field string, minimum int64) {
	l.bounds = append(l.bounds, lowerBound{collection, field, minimum})
}

// recordSuccession records the successor that a change names, if any. The key of such a change is "h:" and the former replica's ID.
func recordSuccession(l *Ledger, e *Entry, c *codec.Change) {
	var from clock.Origin
	if _, err := fmt.Sscanf(strings.TrimPrefix(c.Key, "h:"), "%d", &from); err != nil || !strings.HasPrefix(c.Key, "h:") {
		return
	}
	for i := range c.Ops {
		if to, ok := c.Ops[i].Value.Get("to"); ok {
			n, _ := to.Int64()
			l.heirs = append(l.heirs, succession{e, from, clock.Origin(n)})
		}
	}
}

// CounterState returns the value of a bounded counter and each replica's escrow as of version vector v. It counts all changes,
// including those made while the document was removed. name and generation identify the collection, since a dropped name can be used
// again.
func CounterState(l *Ledger, name string, generation uint32, key, field string, v clock.Vector) (sum int64, escrow map[clock.Origin]int64) {
	direct := map[clock.Origin]int64{}             // the shares before any are passed on to successors
	replicated := collection{"", name, generation} // only an unreplicated collection names a location
	operations := l.docs[place{replicated, key}]
	for _, e := range operations {
		o := e.entry.Stamp.Origin
		switch {
		case e.op.Kind != crdt.OpCount && e.op.Kind != crdt.OpGive:
		case e.entry.lost || !v.Covers(e.entry.Stamp) || len(e.op.Path) != 1 || e.op.Path[0] != field:
			// Skip what a crash has lost, what v does not include, and other fields.
		case e.op.Kind == crdt.OpCount:
			sum, direct[o] = sum+e.op.Number, direct[o]+e.op.Number
		default: // a transfer
			direct[o], direct[e.op.To] = direct[o]-e.op.Number, direct[e.op.To]+e.op.Number
		}
	}
	escrow = map[clock.Origin]int64{}
	for o, n := range direct {
		escrow[successorOf(l, o, v)] += n
	}
	return sum, escrow
}

// successorOf returns the replica that holds the escrow of o as of v. A successor may have left too, so it follows the chain, which
// cannot be longer than the list of successions.
func successorOf(l *Ledger, o clock.Origin, v clock.Vector) clock.Origin {
	for range l.heirs {
		next := o
		for _, h := range l.heirs {
			if h.from == o && !h.entry.lost && v.Covers(h.entry.Stamp) {
				next = h.to
			}
		}
		if next == o {
			break
		}
		o = next
	}
	return o
}

// checkBounds checks the counters that e changes, after the location named site has applied it. h.vector is all that the location
// has applied. It skips a location whose disk was rolled back (h.setBack), and one that has entries which an eviction discarded,
// because that location is no longer a member.
func checkBounds(l *Ledger, site string, h *holding, e *Entry) {
	for i := range e.Changes {
		c := &e.Changes[i]
		if c.Kind != codec.Document || h.setBack {
			continue
		}
		for _, b := range l.bounds {
			if b.collection != c.Collection || hasDiscardedEntries(l, h.vector) {
				continue
			}
			sum, escrow := CounterState(l, c.Collection, c.Generation, c.Key, b.field, h.vector)
			if sum < b.minimum {
				l.Fail(Bounds, site, "%s.%s of %s is %d after %s", b.collection, b.field, c.Key, sum, e.Stamp)
			}
			for o, n := range escrow {
				if n < 0 {
					l.Fail(Bounds, site, "location %s has a negative escrow of %d for %s.%s of %s after %s", o, n, b.collection, b.field, c.Key, e.Stamp)
				}
			}
		}
	}
}

// hasDiscardedEntries reports whether v includes entries that an eviction has discarded. An eviction fixes where the evicted
// replica's log ends (l.ends), and later entries of that log do not count.
func hasDiscardedEntries(l *Ledger, v clock.Vector) bool {
	for _, row := range v {
		if end, closed := l.ends[row.Origin]; closed && row.Time > end {
			return true
		}
	}
	return false
}
