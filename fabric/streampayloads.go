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
	"github.com/selvedge-db/selvedge/internal/feature"
)

// A message is stored twice: in its stream and in the replication log. When it expires here, it is also stripped from the log
// entry, even if another location still needs that entry, so that an outage does not keep expired messages on disk. That
// location receives the entry without the messages and tells its readers how many they missed. Locations delete at different
// times, but compare their data by checksums, called digests. A tombstone therefore keeps the hash of a deleted batch until the
// batch has expired everywhere.

// learnStrippable records permanently that all members can read strippable log entries, once their feature level shows it. A
// strippable entry is one whose messages can be removed without breaking the log's hash chain. New members must then support
// such entries too. Until then, messages are logged in the older form and stay in the log until all locations have them.
func learnStrippable(f *Fabric) {
	core := f.Core()
	if core.streams.strippable.Load() || !hasReplicatedStreams(f) || f.FeatureLevel() < feature.Strippable {
		return
	}
	_ = f.pipeline.group(func(core *Core, _ int64) []ack {
		if core.usable() != nil {
			return nil
		}
		known := sequencer.Put{Key: core.keys.State(layout.StateStrippable), Value: []byte{}}
		if core.quietly(&sequencer.Prepared{Quiet: true, Snapshot: core.seq.Number(), Puts: []sequencer.Put{known}}) == nil { // commits without a log entry
			core.streams.strippable.Store(true)
		}
		return nil
	})
}

// hasReplicatedStreams reports whether the fabric has a stream that is not local.
func hasReplicatedStreams(f *Fabric) bool {
	for _, c := range f.Core().state.Load().schema.Streams(schema.FirstNumber, math.MaxInt) {
		if !c.Local {
			return true
		}
	}
	return false
}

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
	if payload.Kind == codec.Cells {
		return errors.New("the sender has already stripped the entry's state table cells from its log")
	}
	coll, ok := c.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	if !ok {
		m.droppedMessages(ch, m.entry.Stamp) // the stream was dropped, which is recorded as a conflict
		return nil
	}
	if m.entry.Stamp.Less(c.truncated[coll.Number]) {
		return nil
	}
	// Store a tombstone in place of the batch, and add its number of messages to the skipped count of each reader of the stream.
	m.out.Puts = append(m.out.Puts, logOf(c, coll).PutTombstone(messages.Tombstone{Stamp: m.entry.Stamp, Hash: payload.Hash}))
	c.counters.Stripped += uint64(payload.Items)
	space := positionsPrefix(c.keys, layout.StateSkipped, coll.Identity())
	var readErr error
	err = eachPosition(c.db, c, coll, func(p Position) bool {
		key := append(space[:len(space):len(space)], p.Name...)
		var skipped uint64
		if skipped, readErr = currentSkippedCount(c, key); readErr == nil {
			put := skippedPut(key, skipped+uint64(payload.Items))
			m.out.Puts = append(m.out.Puts, put)
			m.overlay(key, put.Value)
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

// expiredEverywhere reports whether a batch with this stamp has expired at every location, so that no digest counts it.
func (k *retentionRound) expiredEverywhere(at clock.Stamp) bool {
	c := k.core
	// Compute the cutoff once per round. If no other location has the stream, there is nothing to wait for. Otherwise the retention
	// counts back from the watermark, the time up to which the entries of all locations are applied here.
	if k.globalCutoffMs == 0 {
		known, err := c.ruleStable(k.coll)
		switch {
		case k.coll.Local || len(c.members.Counted()) < 2:
			k.globalCutoffMs = math.MaxInt64
		case err != nil || !known: // a location that lacks the stream's current retention setting may keep messages for longer
			k.globalCutoffMs, k.err = math.MinInt64, err
		default:
			k.globalCutoffMs = c.watermark.Millis() - k.retentionMs
		}
	}
	return at.Time.Millis() <= k.globalCutoffMs
}

// stripFromLog removes the messages of an expired batch from the log.
func (k *retentionRound) stripFromLog(b *Batch) error {
	if !k.expiredEverywhere(b.Stamp) && !b.Divided() { // Divided: compaction or an erasure has split the batch
		k.work.Puts = append(k.work.Puts, k.log.PutTombstone(messages.Tombstone{Stamp: b.Stamp, Hash: messages.HashOf(b.Data)}))
	}
	key := k.core.keys.LogRecord(nil, b.Stamp.Origin, b.Stamp.Time)
	data, err := k.core.current(key) // the group may have stripped it of the messages of another stream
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

// pruneTombstones deletes the records of deleted batches that digests no longer need, and reports whether more may remain.
func (k *retentionRound) pruneTombstones() (more bool, err error) {
	c := k.core
	work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	err = k.log.EachTombstone(c.db, func(g messages.Tombstone) bool {
		if more = len(work.Deletes) == upkeepChunk; more || !g.Stamp.Less(k.truncated) && !k.expiredEverywhere(g.Stamp) {
			return false
		}
		work.Deletes = append(work.Deletes, sequencer.Put{Key: k.log.PutTombstone(g).Key})
		return true
	})
	if err = errors.Join(err, k.err); err != nil || len(work.Deletes) == 0 {
		return false, err
	}
	// Persist the watermark that allowed these deletions, so that it does not fall back after a restart.
	work.Puts = []sequencer.Put{{Key: c.keys.State(layout.StateWatermark), Value: layout.Long(nil, uint64(c.watermark))}}
	return more, c.quietly(&work)
}
