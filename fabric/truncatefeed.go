package fabric

import (
	"bytes"
	"math"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// The changelog has a deferred truncation as a marker in its transaction. The removals follow in transactions without a stamp, as the
// records are replaced. A feed stops at the marker and reads ahead, so that it delivers them in the truncation's place.
// If its reader reads a collection again after a drop, it delivers the marker as one instead.

// A marker is the first change of its transaction. It has the type Drop and one of these keys.
const (
	// Stamp is that of the collection's previous truncation, if there was one. Removals of up to Hash stored bytes make one message.
	truncatedKey = "truncated"
	// Removals follow, each with the stamp that its record had. Hash counts their stored bytes.
	removalsKey = "removals"
	// The changelog has all removals of the collection's truncations up to Stamp.
	sweptKey = "swept"
)

// partsRow is the origin of the row in which a token has Token.parts. No location has it.
const partsRow = expiredRow - 1

func isMarker(ch *changelog.Change, key string) bool {
	return ch.Type == changelog.Drop && ch.Key == key
}

func hasMarker(t *changelog.Transaction, key string) bool {
	return len(t.Changes) > 0 && isMarker(&t.Changes[0], key)
}

// removalList collects the removals of masked records for the changelog.
type removalList struct {
	changes []changelog.Change
	bytes   int64
}

// add skips tombstones. It keeps neither dkey nor record.
func (l *removalList) add(coll *schema.Collection, dkey, record []byte) {
	if codec.RecordHidden(record) {
		return
	}
	if l.changes == nil {
		l.changes = []changelog.Change{{Type: changelog.Drop, Collection: coll.Number, Key: removalsKey}}
	}
	stamp, hash := codec.RecordRev(record)
	l.bytes += int64(len(record))
	l.changes = append(l.changes, changelog.Change{Type: changelog.Remove, Collection: coll.Number, Name: coll.Name, Key: string(dkey[documentKeyOffset:]),
		Stamp: stamp, Hash: hash, Before: bytes.Clone(codec.RecordText(record))})
}

func (l *removalList) record(seq *sequencer.Machine) {
	if l.changes != nil {
		l.changes[0].Hash = uint32(min(l.bytes, math.MaxUint32))
		seq.Record(l.changes)
	}
}

// removalReader finds the removals of one deferred truncation in the changelog.
type removalReader struct {
	core       *Core
	truncation *changelog.Transaction
	order      uint64 // the records up to this one are read
	bytes      int64  // stored by the documents found so far
	done       bool
	measured   bool // a first pass has decided inParts
	inParts    bool
}

// appendNext appends the removals in the next record, if there is one yet.
func (r *removalReader) appendNext(list []changelog.Change) (_ []changelog.Change, found bool, err error) {
	record, found, err := recordAfter(r.core, r.order)
	if !found {
		return list, false, err
	}
	r.order = record.Order
	marker, stamp := &r.truncation.Changes[0], r.truncation.Stamp
	for i := range record.Transactions {
		switch t := &record.Transactions[i]; {
		case hasMarker(t, sweptKey):
			r.done = r.done || t.Changes[0].Collection == marker.Collection && !t.Changes[0].Stamp.Less(stamp)
		case hasMarker(t, removalsKey):
			for _, ch := range t.Changes[1:] {
				// One sweep can serve several truncations. A document belongs to the first one after its last write.
				if ch.Collection == marker.Collection && ch.Stamp.Less(stamp) && (marker.Stamp == stamp || marker.Stamp.Less(ch.Stamp)) {
					ch.Stamp, ch.Name = stamp, marker.Name // after a drop, the sweep knows no name
					list = append(list, ch)
					r.bytes += int64(t.Changes[0].Hash) / int64(len(t.Changes)-1)
				}
			}
		}
	}
	return list, true, nil
}

// takeRemovals returns the next removals of t, the feed's next transaction, if that is a deferred truncation. f.removals is set
// while more are to come.
func (f *Feed) takeRemovals(t *changelog.Transaction) (list []changelog.Change, err error) {
	if f.removals == nil {
		if f.rereads || !hasMarker(t, truncatedKey) || !f.wantsAny(t) || f.elsewhere != nil && f.elsewhere.canSkip(t, f.record.At) {
			return nil, nil
		}
		f.removals = &removalReader{core: f.core, truncation: t, order: max(f.order-1, f.parts), measured: f.parts > 0, inParts: f.parts > 0}
	}
	r, found := f.removals, false
	for !r.measured { // keeps nothing, because the collection may have any size
		if list, found, err = r.appendNext(list[:0]); !found {
			return nil, err
		}
		if r.inParts = r.bytes > int64(t.Changes[0].Hash); r.inParts || r.done {
			r.measured, r.done, r.order, list = true, false, f.order-1, nil
		}
	}
	for from := r.order; !r.done; {
		if r.inParts && len(list) > 0 {
			f.parts = r.order
			return list, nil
		}
		if list, found, err = r.appendNext(list); err != nil {
			r.order = from // another call must not pass over the list
		}
		if !found {
			return nil, err
		}
	}
	f.removals, f.parts = nil, 0
	return list, nil
}

// part returns a message with some removals of a truncation. Its token is before the truncation, so another location repeats them.
func (f *Feed) part(removals []changelog.Change, stamp clock.Stamp) (Message, bool, error) {
	if len(removals) == 0 {
		return Message{}, false, nil
	}
	changes, err := f.appendChanges(nil, removals, stamp)
	return Message{Token: f.ResumeToken(), Changes: changes}, err == nil, err
}

// AwaitsSweep reports whether the feed stands before a deferred truncation. It then has changes left even if it has no message.
func (f *Feed) AwaitsSweep() bool { return f.removals != nil }
