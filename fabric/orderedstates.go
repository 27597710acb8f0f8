package fabric

import (
	"maps"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/changelog"
)

// An OrderedReader is a change feed in commit timestamp order. It reads the replication logs, which have operations rather than the
// resulting documents. Before and after images come from the changelog, this location's record of what it applied. That is in order
// of arrival, so finding a transaction in it needs an index.

// IncludeStates makes the reader fill in FeedChange.Before and After, as long as the changelog still has the transaction in
// memory. They are the document before and after this location applied the transaction, and both are empty if it changed
// nothing here.
func (f *OrderedReader) IncludeStates() { f.states = &tailIndex{} }

// tailIndex finds transactions by commit timestamp (stamp) in the tail, the part of the changelog that is in memory. Stamps must
// be requested in ascending order.
type tailIndex struct {
	tail        *changelog.Tail
	indexedUpTo uint64 // the records up to this Record.Order are indexed
	positions   map[clock.Stamp]tailPosition
	pruneAt     int // the size of positions at which stale entries are removed
}

// tailPosition is the position of a transaction in the changelog.
type tailPosition struct {
	order uint64 // the sequence number of the record, which holds one group commit
	index int    // in Record.Transactions
}

// minTailPositions is the size up to which a tailIndex is not pruned.
const minTailPositions = 1024

// find returns the transaction with a stamp, or nil if the tail does not have it.
func (x *tailIndex) find(tail *changelog.Tail, stamp clock.Stamp) *changelog.Transaction {
	if x.tail != tail { // the first call, or a snapshot from another location has replaced the changelog
		*x = tailIndex{tail: tail, positions: map[clock.Stamp]tailPosition{}}
	}
	if len(x.positions) > x.pruneAt {
		oldest := tail.Oldest()
		maps.DeleteFunc(x.positions, func(s clock.Stamp, p tailPosition) bool { return s.Less(stamp) || p.order < oldest })
		x.pruneAt = 2*len(x.positions) + minTailPositions
	}
	for {
		if p, ok := x.positions[stamp]; ok {
			if r, found, _, _ := tail.After(p.order - 1); found {
				return &r.Transactions[p.index]
			}
			return nil
		}
		if !x.indexNext(stamp) {
			return nil
		}
	}
}

// indexNext indexes the transactions of the next record that are not older than from. It returns false at the end of the tail.
func (x *tailIndex) indexNext(from clock.Stamp) bool {
	x.indexedUpTo = max(x.indexedUpTo, x.tail.Oldest()-1)
	r, found, newest, _ := x.tail.After(x.indexedUpTo)
	if !found {
		return x.indexedUpTo < newest && x.indexedUpTo < x.tail.Oldest()-1 // the record has just left the tail
	}
	x.indexedUpTo = r.Order
	for i := range r.Transactions {
		if stamp := r.Transactions[i].Stamp; !stamp.Less(from) {
			x.positions[stamp] = tailPosition{r.Order, i}
		}
	}
	return true
}

// addStates fills in Before and After of the changes of a transaction.
func (x *tailIndex) addStates(c *Core, stamp clock.Stamp, changes []FeedChange) {
	t := x.find(c.tail, stamp)
	if t == nil {
		return
	}
	type transition struct{ before, after []byte }
	transitions := make(map[[2]string]transition, len(t.Changes))
	for i := range t.Changes {
		ch := &t.Changes[i]
		id := [2]string{ch.Name, ch.Key}
		states, seen := transitions[id]
		if !seen {
			states.before = ch.Before
		}
		if states.after = ch.Text; ch.Type != changelog.Write {
			states.after = []byte{}
		}
		transitions[id] = states
	}
	schema := c.state.Load().schema
	for i := range changes {
		ch := &changes[i]
		if coll, ok := schema.Collection(ch.Collection); ok && coll.Local {
			// An unreplicated collection shadows the replicated one of the same name, whose changes the changelog then omits.
			continue
		}
		ch.Before, ch.After = []byte{}, []byte{}
		if states, ok := transitions[[2]string{ch.Collection, ch.Key}]; ok {
			ch.Before, ch.After = states.before, states.after
		}
	}
}
