package fabric

import (
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// maxSkipChecks ends a round that has compared this many messages with readers, because commits wait for it.
const maxSkipChecks = 1 << 18

// storedReader is a consumer's durable position in the stream.
type storedReader struct {
	Position
	missed  bool                       // the round deletes a message that the reader has not acknowledged
	upTo    messages.Position          // the messages up to here are acknowledged, except those in unacked
	unacked map[messages.Position]bool // nil until decode has run
}

// decode reads the acknowledgements from the data of a subscription (stream.Record). Data in another format acknowledges nothing.
func (r *storedReader) decode() {
	r.unacked = map[messages.Position]bool{}
	dec := codec.NewReader("subscription", r.Data)
	recordVersion := dec.Byte()
	dec.Bytes()
	dec.Vector()
	if positionVersion := dec.Byte(); recordVersion != 1 || positionVersion != 1 {
		return
	}
	upTo := messages.Position{Number: dec.Uvarint(), Index: uint32(dec.Uvarint())}
	var at messages.Position
	for range dec.Count(3) {
		at = messages.Position{Number: at.Number + dec.Uvarint(), Index: uint32(dec.Uvarint())}
		r.unacked[at] = true
		dec.Uvarint() // the failed attempts
	}
	if dec.Done() == nil {
		r.upTo = upTo
	}
}

// needsMessage reports whether the reader has yet to acknowledge a message. After a snapshot has renumbered the batches, its progress
// is unknown (FirstNeeded is 0) until it stores its position again. It then needs nothing, to avoid false alarms.
func (r *storedReader) needsMessage(at messages.Position) bool {
	if r.FirstNeeded == 0 || at.Number < r.FirstNeeded {
		return false
	}
	if r.unacked == nil {
		r.decode()
	}
	return at.Number > r.upTo.Number || at.Number == r.upTo.Number && at.Index > r.upTo.Index || r.unacked[at]
}

// countDeleted counts a message that is deleted because of its age, also as skipped for the readers that still need it.
func (k *retentionRound) countDeleted(b *Batch, index uint32, key []byte) {
	k.deleted++
	if b.Number != k.countedBatch {
		k.countedBatch, k.batchNeeded = b.Number, !b.Stamp.Less(k.truncated) && k.isNeeded(b)
	}
	if !k.batchNeeded {
		return
	}
	k.checks += len(k.readers) + len(k.subscriptions)
	for i := range k.readers {
		if r := &k.readers[i]; r.needsMessage(messages.Position{Number: b.Number, Index: index}) {
			r.Skipped, r.missed = r.Skipped+1, true
		}
	}
	for i := range k.subscriptions {
		if s := &k.subscriptions[i]; s.needsMessage(b.Stamp, index, key) {
			s.skipped, s.missed = s.skipped+1, true
		}
	}
}

// storeCounts adds what countDeleted has counted to the round's changes.
func (k *retentionRound) storeCounts() {
	if k.deleted == 0 {
		return
	}
	k.work.Counts = append(k.work.Counts, sequencer.Count{Collection: k.coll.Number, Delta: -k.deleted})
	for i := range k.readers {
		if r := &k.readers[i]; r.missed {
			key := append(positionsPrefix(k.core.keys, layout.StateSkipped, k.coll.Identity()), r.Name...)
			k.work.Puts = append(k.work.Puts, skippedPut(key, r.Skipped))
		}
	}
	for i := range k.subscriptions {
		if s := &k.subscriptions[i]; s.missed {
			k.work.Puts = append(k.work.Puts, skippedPut(skippedKey(k.core, k.coll, s.id), s.skipped))
		}
	}
}
