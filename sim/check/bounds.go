package check

import (
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
)

// lowerBound is the minimum of a counter, which must hold at every location at all times. The database enforces it with escrow:
// a location may subtract only what it has added itself (crdt.OpCount) or received from another (crdt.OpGive). This file
// recomputes the value and each location's share from the recorded commits. A clock.Origin is the replica ID of a location.
type lowerBound struct {
	collection, field string
	minimum           int64
}

// succession is an entry that names the successor of a member that has left or was evicted. The successor inherits its escrow:
// the amount by which that member could lower a counter without asking the others.
type succession struct {
	entry    *Entry
	from, to clock.Origin
}

// DeclareBound makes the ledger, the simulator's record of all commits, check that a counter field never falls below minimum,
// and that no location spends escrow that it does not hold.
func DeclareBound(l *Ledger, collection, field string, minimum int64) {
	l.bounds = append(l.bounds, lowerBound{collection, field, minimum})
}

// recordSuccession records the successor that a change names, if any. The key of such a change is "h:" and the former member's origin.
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

// CounterState returns the value of a bounded counter and each origin's escrow as of vector v. It counts all changes, including
// those made while the document was removed.
func CounterState(l *Ledger, name string, generation uint32, key, field string, v clock.Vector) (sum int64, escrow map[clock.Origin]int64) {
	direct := map[clock.Origin]int64{}
	// l.docs holds the recorded operations of each document. The empty site selects a replicated collection.
	for _, e := range l.docs[place{collection{"", name, generation}, key}] {
		o := e.entry.Stamp.Origin
		switch {
		case e.op.Kind != crdt.OpCount && e.op.Kind != crdt.OpGive:
		case e.entry.lost || !v.Covers(e.entry.Stamp) || len(e.op.Path) != 1 || e.op.Path[0] != field:
		case e.op.Kind == crdt.OpCount:
			sum, direct[o] = sum+e.op.Number, direct[o]+e.op.Number
		default:
			direct[o], direct[e.op.To] = direct[o]-e.op.Number, direct[e.op.To]+e.op.Number
		}
	}
	escrow = map[clock.Origin]int64{}
	for o, n := range direct {
		escrow[successorOf(l, o, v)] += n
	}
	return sum, escrow
}

// successorOf returns the origin that holds the escrow of o as of vector v.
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

// checkBounds checks the counters that an entry changes, after a location has applied it; h is that location's state. It skips
// a location for which hasDiscardedEntries holds, because that location is no longer a member.
func checkBounds(l *Ledger, site string, h *holding, e *Entry) {
	for i := range e.Changes {
		c := &e.Changes[i]
		if c.Kind != codec.Document || h.setBack { // setBack: its disk was rolled back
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

// hasDiscardedEntries reports whether v includes entries that an eviction has cut from the end of a log.
func hasDiscardedEntries(l *Ledger, v clock.Vector) bool {
	for _, row := range v {
		if end, closed := l.ends[row.Origin]; closed && row.Time > end {
			return true
		}
	}
	return false
}
