package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/changelog"
)

// The changelog has a deferred truncation twice: as a marker in its transaction, and as the removals of its documents in later
// transactions without a stamp. A feed whose reader reads a collection again after a drop delivers the marker as one. Other feeds deliver the removals.

// These keys make markers of changes of type Drop.
const (
	truncatedKey = "truncated"
	sweptKey     = "swept" // the removals of all earlier truncations are in the changelog
)

// unsweptRow is the origin of the row in which a token has Token.unswept. No location has it.
const unsweptRow = expiredRow - 1

func isMarker(ch *changelog.Change, key string) bool {
	return ch.Type == changelog.Drop && ch.Key == key
}

// isDeferredRemoval reports whether a transaction lists documents that an earlier truncation has removed.
func isDeferredRemoval(t *changelog.Transaction) bool {
	return t.Stamp.IsZero() && len(t.Changes) > 0 && t.Changes[0].Type == changelog.Remove
}

// passMarker keeps track of whether removals are yet to be delivered. A marker is the first change of its transaction.
func (f *Feed) passMarker(t *changelog.Transaction) {
	if len(t.Changes) == 0 || f.rereads {
		return
	}
	switch ch := &t.Changes[0]; {
	case isMarker(ch, sweptKey):
		f.unswept = 0
	case isMarker(ch, truncatedKey) && f.follows(ch) && (f.unswept == 0 || t.Stamp.Time < f.unswept):
		f.unswept = t.Stamp.Time
	}
}

// delivered returns the part of seen whose changes the reader has completely. Another location must repeat the rest.
func (t Token) delivered(seen clock.Vector) clock.Vector {
	if t.unswept == 0 {
		return seen
	}
	seen = seen.Clone()
	for i := range seen {
		seen[i].Time = min(seen[i].Time, t.unswept-1)
	}
	return seen
}
