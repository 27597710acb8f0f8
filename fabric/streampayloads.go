package fabric

import (
	"errors"
	"math"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// A stream's messages are stored twice: in the stream, and in the replication log, which is kept for locations that lag. If a stream
// retains messages for an hour and a location is down for a day, the log would hold a day of them. So when a batch (the messages that
// one transaction published to a stream) expires, it is also stripped from its log entry. The returning location receives the entry
// without the messages, and tells its readers how many they missed.
//
// Locations delete at different times, but compare checksums of their data to detect divergence. A tombstone therefore keeps the hash of
// a deleted batch until the batch has expired everywhere.

// hashBody computes the hash of the body that goes into the log's hash chain. For a strippable entry it is the same with and without the messages.
func (p *Prepared) hashBody() (err error) {
	if !p.Strippable {
		p.BodyHash = codec.BodyHash(p.Body)
		return nil
	}
	p.BodyHash, err = codec.StrippedHash(p.Body)
	return err
}

// stripped applies a replicated batch that arrived without its messages, because they had expired at the sender. They count as
// skipped for all local readers.
func (m *merging) stripped(ch *codec.Change) error {
	c := m.core
	payload, err := codec.DecodePayload(ch.Data)
	if err != nil {
		return err
	}
	if payload.Kind == codec.Cells { // the state of a stream processor, which cannot be skipped like messages
		return errors.New("the sender has already stripped the entry's state table cells from its log")
	}
	coll, ok := c.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	if !ok {
		m.droppedMessages(ch, m.entry.Stamp) // the stream was dropped, which is recorded as a conflict
		return nil
	}
	if m.entry.Stamp.Less(c.truncated[coll.Number]) { // the stream was emptied after this batch
		return nil
	}
	// Store a tombstone in place of the batch, and add its number of messages to the skipped count of each reader of the stream.
	m.out.Puts = append(m.out.Puts, logOf(c, coll).PutTombstone(messages.Tombstone{Stamp: m.entry.Stamp, Hash: payload.Hash}))
	c.counters.Stripped += uint64(payload.Items)
	space := positionsPrefix(c.keys, layout.StateSkipped, coll.Identity())
	var readErr error
	err = eachPosition(c.db, c, coll, func(reader Position) bool {
		key := append(space[:len(space):len(space)], reader.Name...)
		var skipped uint64
		if skipped, readErr = currentSkippedCount(c, key); readErr == nil {
			put := skippedPut(key, skipped+uint64(payload.Items))
			m.out.Puts = append(m.out.Puts, put)
			m.overlay(key, put.Value) // lets later changes of the entry read the new count
		}
		return readErr == nil
	})
	if err == nil {
		err = readErr
	}
	return err
}

// countPublished counts the messages that a change published.
func countPublished(ch *codec.Change) int64 {
	if ch.Kind == codec.Stripped {
		payload, _ := codec.DecodePayload(ch.Data)
		return int64(payload.Items)
	}
	count, _, _ := codec.CheckMessages(ch.Data)
	return int64(count)
}

// currentSkippedCount reads how many messages a reader has missed, including the writes of the open group commit.
func currentSkippedCount(c *Core, key []byte) (uint64, error) {
	data, err := c.current(key)
	if err != nil || data == nil {
		return 0, err
	}
	r := codec.NewReader("skipped messages", data)
	n := r.Uvarint()
	return n, r.Done()
}

func skippedPut(key []byte, n uint64) sequencer.Put {
	return sequencer.Put{Key: key, Value: codec.AppendUvarint(nil, n), Guard: guard(key)}
}

// expiredEverywhere reports whether a batch with this stamp has expired at every location, so that no checksum includes it.
func (k *retentionRound) expiredEverywhere(at clock.Stamp) bool {
	c := k.core
	// Compute the cutoff once per round. If no other location has the stream, there is nothing to wait for. Otherwise the retention
	// counts back from the watermark, the time up to which the entries of all locations are applied here.
	if k.globalCutoffMs == 0 {
		retentionKnownToAll, err := c.ruleStable(k.coll)
		switch {
		case k.coll.Local || len(c.members.Counted()) < 2:
			k.globalCutoffMs = math.MaxInt64
		case err != nil || !retentionKnownToAll: // a location with an older setting may keep messages for longer
			k.globalCutoffMs, k.err = math.MinInt64, err
		default:
			k.globalCutoffMs = c.watermark.Millis() - k.retentionMs
		}
	}
	return at.Time.Millis() <= k.globalCutoffMs
}

// expire deletes an expired record from the stream and from the log. The log keeps a batch with a spared message until all locations have it.
func (k *retentionRound) expire(b *Batch) error {
	// A batch that was split, by compaction or by the erasure of a person's data, gets no tombstone.
	if !k.expiredEverywhere(b.Stamp) && !b.Divided() {
		k.work.Puts = append(k.work.Puts, k.log.PutTombstone(messages.Tombstone{Stamp: b.Stamp, Hash: messages.HashOf(b.Data)}))
	}
	spared, err := k.edits.Expire(b)
	if err != nil || spared || b.Divided() { // another record of a divided batch may be spared
		return err
	}
	return k.stripFromLog(b)
}

// stripFromLog removes the messages of a batch from the log.
func (k *retentionRound) stripFromLog(b *Batch) error {
	key := k.core.keys.LogRecord(nil, b.Stamp.Origin, b.Stamp.Time)
	data, err := k.core.current(key) // the open group commit may have stripped it of the messages of another stream
	if err != nil || data == nil {
		return err
	}
	id := k.coll.Identity()
	record, stripped, err := codec.StripRecord(b.Stamp.Time, data, id.Name, id.Generation)
	if err != nil {
		return corrupt(key, err)
	}
	if stripped {
		k.work.Puts = append(k.work.Puts, sequencer.Put{Key: key, Value: record, Guard: guard(key)})
	}
	return nil
}

// pruneTombstones deletes the tombstones that checksums no longer need, and reports whether more may remain.
func (k *retentionRound) pruneTombstones() (more bool, err error) {
	c := k.core
	work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	err = k.log.EachTombstone(c.db, func(tombstone messages.Tombstone) bool {
		if more = len(work.Deletes) == upkeepChunk; more {
			return false
		}
		if stillNeeded := !tombstone.Stamp.Less(k.truncated) && !k.expiredEverywhere(tombstone.Stamp); stillNeeded {
			return false
		}
		work.Deletes = append(work.Deletes, sequencer.Put{Key: k.log.PutTombstone(tombstone).Key})
		return true
	})
	if err = errors.Join(err, k.err); err != nil || len(work.Deletes) == 0 {
		return false, err
	}
	// Persist the watermark that allowed these deletions, so that it does not fall back after a restart.
	work.Puts = []sequencer.Put{{Key: c.keys.State(layout.StateWatermark), Value: layout.Long(nil, uint64(c.watermark))}}
	return more, c.quietly(&work)
}
