package fabric

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/changelog"
)

// A client can read a change feed at location A and resume it at B, with a token that holds the version vector of what it has seen. B
// may have applied the same transactions in another order, and expired documents (TTL) at other times: foreignCursor handles that. B may
// also lack some of the transactions: aheadOfLocation handles that.

// foreignCursor is the progress that a reader made at another location. A transaction that the reader has seen there is skipped only
// while no other change of its documents was delivered here; otherwise the reader would keep an intermediate state.
type foreignCursor struct {
	seen          clock.Vector
	expiredUpToMs int64               // Unix ms up to which expiries were delivered
	delivered     map[uint64]struct{} // documents and collections of which a change was delivered here
}

const (
	// expiryOverlapMs exceeds the offset between the clocks of two locations.
	expiryOverlapMs = 60_000
	// maxDelivered bounds foreignCursor.delivered. Beyond it the reader gets every transaction.
	maxDelivered = 4096
)

func newForeignCursor(seen clock.Vector, expired int64) *foreignCursor {
	if expired == 0 { // tokens of earlier versions lack this time
		expired = seen.Newest().Millis()
	}
	return &foreignCursor{seen: seen, expiredUpToMs: expired - expiryOverlapMs, delivered: map[uint64]struct{}{}}
}

// deliveredKey returns the hash that identifies a document in foreignCursor.delivered, or the collection if key is empty.
func deliveredKey(collection, key string) uint64 { return guard([]byte(collection + "\x00" + key)) }

// canSkip reports whether the reader already has a transaction that this location recorded at recordedAt, in Unix milliseconds.
// A stamp is the hybrid timestamp of a write; a transaction that reports expiries has none. If a document has a stamp that the
// reader has not seen, the transaction merged differently here and must be delivered.
func (e *foreignCursor) canSkip(t *changelog.Transaction, recordedAt int64) bool {
	if t.Stamp.IsZero() && recordedAt > e.expiredUpToMs || !e.seen.Covers(t.Stamp) {
		return false
	}
	return !slices.ContainsFunc(t.Changes, func(ch changelog.Change) bool {
		if isMarker(&ch, truncatedKey) {
			ch.Key = "" // it stands for all documents
		}
		_, alreadyDelivered := e.delivered[deliveredKey(ch.Name, ch.Key)]
		return ch.Type != changelog.Points && (alreadyDelivered || !e.seen.Covers(ch.Stamp))
	})
}

// recordDelivery records the documents of a delivered transaction. It returns false if nothing may be skipped from then on.
func (e *foreignCursor) recordDelivery(t *changelog.Transaction) bool {
	for i := range t.Changes {
		switch ch := &t.Changes[i]; ch.Type {
		case changelog.Drop:
			return false
		case changelog.Points: // points of a time series change no document
		default:
			e.delivered[deliveredKey(ch.Name, ch.Key)], e.delivered[deliveredKey(ch.Name, "")] = struct{}{}, struct{}{}
		}
	}
	return len(e.delivered) <= maxDelivered
}

// aheadOfLocation describes a reader that may have seen transactions which this location lacks. They are lost if the location that wrote
// them is evicted (removed from the fabric by force) before it has sent them.
type aheadOfLocation struct {
	seen    clock.Vector
	changed *signal // fires when this location's replication progress or the fabric's membership changes
}

// checkAhead fails if entries that the reader has seen elsewhere are lost. While that is undecided, it returns a channel that is
// closed when the next check is due.
func (f *Feed) checkAhead() (changed <-chan struct{}, err error) {
	if f.ahead == nil {
		return nil, nil
	}
	changed = f.ahead.changed.wait()
	r := f.core.Recall(f.ahead.seen)
	if err := checkNotLost(f.ahead.seen, r); err != nil {
		return nil, err
	}
	if r.missing.Origin == 0 { // this location now has everything that the reader has seen
		f.ahead = nil
	}
	return changed, nil
}

// Lacks reports whether the reader of a token has seen transactions that have yet to arrive here. It fails if they are lost.
func (f *Fabric) Lacks(t Token) (bool, error) {
	r := f.Core().Recall(t.vector)
	return r.missing.Origin != 0, checkNotLost(t.vector, r)
}

// WithClosed returns a vector with the rows of the former members whose whole logs it implies.
func (f *Fabric) WithClosed(v clock.Vector) clock.Vector {
	_, members := f.Membership()
	return withClosed(v, members, false)
}

// checkNotLost fails if some writes in the reader's version vector no longer exist. r is the result of Core.Recall, which
// reports the part of a vector that still exists.
func checkNotLost(seen clock.Vector, r RecallResult) error {
	if len(r.Lost) == 0 && len(r.Seen) >= len(seen) {
		return nil
	}
	return failure(HistoryGone, "the reader has seen changes that are permanently lost, because a location was evicted before it had sent them "+
		"or the fabric was created again: read the collections again, then follow from now")
}
