package fabric

import (
	"bytes"
	"context"
	"math"
	"strconv"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// This file implements change data capture. A collection can have an event stream, which gets a message for each changed document, in
// the transaction that changes it. Only the committing location publishes, and the others receive the message by replication, so each
// change appears exactly once. A message is
//
//	{"type": "update", "key": KEY, "before": DOCUMENT, "after": DOCUMENT}
//
// and has the key of the document. An insert has no before; remove and expire have no after.
//
// Expiry (TTL) is the hard case: each location hides an expired document by itself, so there is no transaction to carry the event. One
// location therefore commits a removal:
//   - in a single-writer ("strong") collection, the location that may write the document;
//   - otherwise the location that wrote it last;
//   - if that one has left the fabric, the location that coordinates membership.
//
// The removal waits until no concurrent write can extend the document's life, and it spares what another location has inserted since.

// The types of events.
const (
	eventInsert = "insert"
	eventUpdate = "update"
	eventRemove = "remove"
	eventExpire = "expire"
)

// eventBatch is what a transaction publishes to the stream of one collection.
type eventBatch struct {
	stream *schema.Collection
	count  int
	data   []byte    // the encoded messages, without the batch header
	causes causeRuns // for tracing: the write that caused each message

	migratedAt int64 // the value of MigratedProperty; 0 for none
}

func (b *eventBatch) add(typ string, d *writing, before, after []byte) {
	key := d.key
	text := value.AppendQuoted(append(value.AppendQuoted([]byte(`{"type":`), typ), `,"key":`...), key)
	for _, side := range []struct {
		name string
		text []byte
	}{{`,"before":`, before}, {`,"after":`, after}} {
		if side.text == nil {
			continue
		}
		text = value.AppendQuoted(append(append(text, side.name...), `{"_key":`...), key)
		if rest := side.text[1:]; rest[0] != '}' {
			text = append(text, ',')
		}
		text = append(text, side.text[1:]...)
	}
	b.data = codec.AppendMessage(b.data, &codec.Message{Key: []byte(key), Properties: b.properties(d.depth), Payload: append(text, '}'), JSON: true})
	b.causes = b.causes.add(b.count, d.cause)
	b.count++
}

// depthProperties returns the message properties that carry Write.Depth, or nil for depth 0. An event can trigger a write, which
// publishes another event; the depth counts these rounds, so that a loop can be stopped.
func depthProperties(depth int) []byte {
	if depth <= 0 {
		return nil
	}
	return value.AppendJSON(nil, value.Object(value.Member{Name: rows.DepthProperty, Value: value.String(strconv.Itoa(depth))}))
}

// publishChanges adds the events of the transaction. originals is nil unless Recommit replays it.
func (p *Prepared) publishChanges(c *Core, originals originalEvents) {
	var batches []*eventBatch
	for _, d := range p.docs {
		if d.collection.EventStream == nil || !d.changed || p.author.Repeats {
			continue
		}
		var to *eventBatch
		for _, b := range batches {
			if b.stream == d.collection.EventStream {
				to = b
			}
		}
		if to == nil {
			to = &eventBatch{stream: d.collection.EventStream, migratedAt: p.formOfEvents(c, d.collection)}
			batches = append(batches, to)
		}
		d.appendEvents(p, to)
	}
	for _, b := range batches {
		if b.count > 0 {
			batch := append(codec.AppendMessagesHead(nil, codec.Producer{}, b.count), b.data...)
			p.addBatch(c, b.stream, p.spans.attachTraces(originals.attach(b.stream, batch), b.causes), b.count)
		}
	}
}

// appendEvents adds the events of one document that transaction p writes. d.old is its stored record before p; d.exists and d.text
// describe it after p.
func (d *writing) appendEvents(p *Prepared, to *eventBatch) {
	// A write over an expired document is an insert. The expiry is published first if this commit removes the document, or if this location
	// is responsible for that event. An orphan (hidden because the target of its foreign key is gone) gets an ordinary remove event when it
	// is removed.
	var before []byte
	switch expired := d.expired(p.judgedMs); {
	case expired && (!d.exists || publishesExpiry(p.seen, d.collection, d.old)):
		to.add(eventExpire, d, codec.RecordText(d.old), nil)
	case d.stored && !expired, !d.exists && codec.RecordOrphaned(d.old):
		before = codec.RecordText(d.old)
	}
	switch {
	case before == nil && d.exists:
		to.add(eventInsert, d, nil, d.text)
	case before != nil && !d.exists:
		to.add(eventRemove, d, before, nil)
	case before != nil && !bytes.Equal(before, d.text):
		to.add(eventUpdate, d, before, d.text)
	}
}

// expired reports whether the document is stored and has expired.
func (d *writing) expired(nowMs int64) bool { return d.stored && d.oldExpiry <= nowMs }

// removeExpired removes the document if it has expired.
func (d *writing) removeExpired(nowMs int64) {
	if d.expired(nowMs) {
		d.existed, d.exists, d.dirty, d.lapsed = true, false, true, true // lapsed records that expiry caused the removal
	}
}

// publishesExpiry reports whether this location publishes the expiry of a document that it may write.
func publishesExpiry(state *published, coll *schema.Collection, record []byte) bool {
	if coll.Local || coll.Promises.Strong() {
		return true // no other location may write the document, so its last writer does not matter
	}
	writer, _ := codec.RecordRev(record)
	writerHasLeft := state.members.StateOf(writer.Origin) == member.Closed
	if writerHasLeft {
		coordinator := state.members.Anchor()
		return coordinator == state.self // an earlier coordinator may already have published it
	}
	return writer.Origin == state.self
}

// isEventStream reports whether a stream carries the events of a collection.
func isEventStream(stream string) bool {
	_, events := rows.PublisherOf(stream)
	return events
}

// dropEventStream deletes a collection's event stream when it is replaced or turned off.
func (ss *Streams) dropEventStream(before, after *schema.Collection, work *sequencer.Prepared) {
	if before.EventStream == nil || after != nil && after.EventStream != nil && after.EventStream.Generation == before.EventStream.Generation {
		return
	}
	ss.core.endCollection(before.EventStream, work)
}

// removalBatchDivisor limits the documents of an automatic removal to this fraction of Limits.BatchBytes, because the events
// repeat them.
const removalBatchDivisor = 4

const (
	expiryBatch    = 256    // expired documents that one round examines
	expiryRescanMs = 30_000 // how often a scan returns to documents that other locations must remove
)

// expiryScan is the position of the scan for expired documents, by collection number. New entries sort after it.
type expiryScan struct {
	began int64 // wall ms
	after map[uint32][]byte
}

// ExpiryRemovals returns the next batch of removals of expired documents whose events this location publishes. It runs between
// group commits. more is true until the scan has ended.
func (ss *Streams) ExpiryRemovals(wallMs int64) (writes []Write, more bool, err error) {
	c := ss.core
	if c.usable() != nil || c.pub.self == clock.Origin(0) { // self is 0 until this location has the fabric's data
		return nil, false, nil
	}
	scan := &ss.expiry
	left, size := expiryBatch, 0
	for _, coll := range c.pub.schema.WithUpkeep() {
		if coll.EventStream == nil || !coll.Expiring() {
			continue
		}
		if scan.after == nil || wallMs-scan.began >= expiryRescanMs {
			scan.began, scan.after = wallMs, map[uint32][]byte{}
		}
		keys, err := ss.expiredAfter(coll, scan.after[coll.Number], left)
		if err != nil {
			return nil, false, err
		}
		for _, expiryKey := range keys {
			if size >= c.limits.BatchBytes/removalBatchDivisor {
				return writes, true, nil
			}
			key, removalBytes, fullyReplicated, err := ss.expiryCandidate(coll, expiryKey)
			if err != nil {
				return nil, false, err
			}
			if !fullyReplicated {
				keys = nil // a later round begins with this one
				break
			}
			if removalBytes > 0 {
				writes, size = append(writes, NewWrite(removeExpiredOp, coll.Name, key, value.Value{})), size+removalBytes
			}
			scan.after[coll.Number] = expiryKey
		}
		if left -= len(keys); left == 0 {
			return writes, true, nil
		}
	}
	return writes, false, nil
}

// expiredAfter scans the expiry index for documents that have expired at every location, so that no location will update them.
func (ss *Streams) expiredAfter(coll *schema.Collection, after []byte, limit int) ([][]byte, error) {
	c := ss.core
	space := layout.Number(c.keys.Space(nil, layout.Expired), coll.Number)
	beforeMs := int64(math.MaxInt64)
	if !coll.Local {
		// Stop at the time up to which the writes of all locations are applied here.
		beforeMs = c.watermark.Millis()
	}
	lower, upper := space, layout.Long(bytes.Clone(space), uint64(c.deletionTime(beforeMs, unknownLifetime)))
	if after != nil {
		lower = append(after, 0)
	}
	keys, err := c.take(lower, upper, limit)
	if err != nil || len(keys) == 0 {
		return nil, err
	}
	if known, err := c.ruleStable(coll); !known || err != nil { // whether every location knows the collection's expiry rule
		return nil, err
	}
	return keys, nil
}

// expiryCandidate returns the key of an expired document, and its size if this location publishes the expiry, else 0. The removal must
// wait while fullyReplicated is false: some location may still lack a write of the document.
func (ss *Streams) expiryCandidate(coll *schema.Collection, expiryKey []byte) (key string, size int, fullyReplicated bool, err error) {
	c := ss.core
	_, tail, _ := layout.Tail(expiryKey, 12) // after the collection number (4 bytes) and the expiry time (8)
	key = string(tail)
	record, _, err := c.db.Get(c.keys.Document(nil, coll.Number, key))
	if err != nil || record == nil || !publishesExpiry(&c.pub, coll, record) {
		return key, 0, true, err
	}
	if coll.Promises.Strong() {
		if soleWriter, err := c.promises.Home(coll.Name, key); soleWriter != c.pub.self || err != nil {
			return key, 0, true, err
		}
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return key, 0, false, corrupt(expiryKey, err)
	}
	appliedByAllCopies := c.pub.foldable(coll)
	return key, len(record), doc.Stable(appliedByAllCopies), nil
}

// expiryEventsRound commits one batch of removals of expired documents. A later round retries a failure.
func expiryEventsRound(ctx context.Context, f *Fabric, failures *upkeepFailures) (more bool) {
	if f.Failure() != nil {
		return false
	}
	var writes []Write
	var err error
	f.pipeline.betweenGroups(func(core *Core) { writes, more, err = core.streams.ExpiryRemovals(f.pipeline.wall()) })
	if err == nil && len(writes) > 0 {
		_, err = f.Commit(ctx, Transaction{Writes: writes})
	}
	failures.report(ctx, "removing expired documents", err)
	return more && f.pipeline.latch(err) == nil // latch stops all writes if the store has failed
}
