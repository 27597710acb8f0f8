package fabric

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// streamKind implements collectionKind for streams: append-only collections of messages, which are read in order and never written by
// key. The messages that one transaction publishes to a stream form a batch. A batch has the commit's timestamp (Stamp), which is the
// same everywhere, and a Number and an arrival time (At), which are local: each location stores batches in order of arrival.
//
// Most of this file deletes messages in the background (upkeep). They go when they are older than the stream's retention, or when a
// user truncates the stream, which hides all messages with an earlier timestamp at once. The later deletion of those is called a
// sweep. A compacted stream, as in Kafka, keeps the last message of each key beyond the retention.
type streamKind struct{}

const (
	minRetention = time.Second
	maxRetention = 10 * 366 * 24 * time.Hour
)

func (streamKind) declare(spec *CollectionSpec) error {
	if spec.Type != DocumentCollection || spec.Model != "DOC" || spec.Expires {
		return failure(BadArgument, "a stream is a collection of its own kind: of type 2, and neither edges nor key-values").in(spec.Name, "")
	}
	return checkRetention(spec.Name, spec.Stream.Retention)
}

func checkRetention(name string, d time.Duration) error {
	if d != 0 && (d < minRetention || d > maxRetention) {
		return failure(BadArgument, "the retention of a stream is from %s to %d days, or 0 for %s", minRetention, maxRetention/24/time.Hour, schema.DefaultRetention).in(name, "")
	}
	return nil
}

// maxClockOffsetMs exceeds the offset between any two clocks, because a location stops writing when its clock is too far off.
const maxClockOffsetMs = 60_000

// StreamChange changes the declaration of a stream. A nil field leaves its setting unchanged.
type StreamChange struct {
	Retention *time.Duration
	Compact   *bool // keep the last message of each key beyond the retention
}

// SetStream returns the schema change for a StreamChange at the time wallMs. Deleted messages do not come back.
func SetStream(name string, change StreamChange, wallMs int64) SchemaChange {
	// The stream of a collection's change events has no declaration of its own. Its settings are an option of that collection, the publisher.
	publisher, isEvents := rows.PublisherOf(name)
	if !isEvents {
		publisher = name
	}
	return patchCollection(publisher, func(c *schema.Collection) (value.Value, error) {
		writer := c
		if isEvents && c.EventStream != nil {
			c = c.EventStream
		}
		if c.Stream == nil {
			return value.Null(), failure(BadArgument, "%s is not a stream", name).in(name, "")
		}
		retention, compact := c.Stream.Retention, c.Stream.Compact != 0
		if change.Retention != nil {
			retention = *change.Retention
		}
		if change.Compact != nil {
			compact = *change.Compact
		}
		if isEvents && compact {
			return value.Null(), failure(BadArgument, "the changes of %s are not compacted: read the collection for the latest state", publisher).in(name, "")
		}
		option, text := schema.ExtraStream, c.Stream.EncodeChanged(retention, compact, wallMs, maxClockOffsetMs)
		if isEvents {
			option, text = schema.ExtraEventSettings, writer.EventSettingsText(text)
		}
		return value.Object(value.Member{Name: "extra", Value: value.Object(value.Member{Name: option, Value: value.String(text)})}), checkRetention(name, retention)
	})
}

// Alter changes the declaration of a stream.
func (ss *Streams) Alter(ctx context.Context, name string, change StreamChange) error {
	f := ss.fabric
	return f.SchemaUpdate(ctx, SetStream(name, change, f.pipeline.wall()))
}

func (streamKind) checkSupports(coll *CollectionSpec, f capability) error {
	what := map[capability]string{ofSchema: "a schema", ofDeclarations: "declared fields", ofIndexes: "indexes", ofConstraints: "strong documents or invariants",
		ofReferrers: "references to its messages", ofTruncation: "a truncation within a transaction", ofEvents: "change events"}[f]
	return failure(BadArgument, "%s is a stream: it holds messages, not documents, and cannot have %s", coll.Name, what).in(coll.Name, "")
}

func noDocumentsError(coll *schema.Collection, key string) *Error {
	return failure(BadArgument, "%s is a stream: it holds messages, which are published and read in order, and no documents", coll.Name).in(coll.Name, key)
}

func (streamKind) prepare(_ *Core, _ *Prepared, coll *schema.Collection, w Write, _ int) *Error {
	return noDocumentsError(coll, w.Key)
}

func (streamKind) checkKeyed(coll *schema.Collection, key string) error {
	return noDocumentsError(coll, key)
}

// each visits messages as documents without a key, in order of arrival.
func (streamKind) each(v *View, coll *schema.Collection, _ string, reverse bool, visit func(Document) bool) error {
	if reverse {
		return failure(BadArgument, "%s is a stream, which is read in the order in which its messages arrived", coll.Name).in(coll.Name, "")
	}
	r, err := v.stream(coll)
	if err != nil {
		return err
	}
	return r.each(0, func(b *Batch) bool {
		messages, m, more := codec.ReadMessages(b.Data), codec.Message{}, true
		for more && messages.Next(&m) {
			more = visit(Document{Collection: coll.Name, Text: value.AppendJSON(nil, messageValue(&m))})
		}
		return more
	})
}

// count returns the number of messages. During a sweep it must scan them, because the stored count includes the truncated ones.
func (k streamKind) count(v *View, coll *schema.Collection) (n int64, err error) {
	r, err := v.stream(coll)
	if err != nil {
		return 0, err
	}
	if h, err := r.Head(r.Reader); err != nil || !h.Swept.Less(r.truncated) { // Swept is the last truncation whose messages are all deleted
		if err != nil {
			return 0, err
		}
		return k.estimate(v, coll)
	}
	err = r.each(0, func(b *Batch) bool { n += countMessages(b.Data); return true })
	return n, err
}

func countMessages(batch []byte) int64 {
	b := codec.ReadMessages(batch)
	return int64(b.Unread)
}

func (streamKind) estimate(v *View, coll *schema.Collection) (int64, error) {
	return v.stored(coll.Number)
}

// truncate deletes nothing at once. The messages become invisible, and upkeep deletes them in batches.
func (streamKind) truncate(t *truncationMerge) error {
	ss, coll := &t.core.streams, t.coll
	ss.pass.startedMs = 0 // the next pass is due at once
	// An unfinished sweep starts again, because this truncation may remove batches that it has kept.
	delete(ss.pass.truncationCursors, coll.Number)
	if coll.Stream == nil {
		return nil
	}
	tail, err := ss.tail(coll.Number)
	if err != nil {
		return err
	}
	ss.tails[coll.Number], ss.arrived = tail, append(ss.arrived, coll.Number) // the readers are woken when the commit is durable
	return nil
}

func (streamKind) drop(c *Core, dropped *schema.Collection, _ *sequencer.Prepared) {
	delete(c.streams.tails, dropped.Number)
	c.streams.counters.Delete(dropped.Number)
	space := c.keys.MessageSpace(dropped.Number)
	if found, err := c.take(space, layout.End(space), 1); dropped.Stream == nil && err == nil && len(found) == 0 {
		return // each range that is deleted makes reads slower until the store is flushed
	}
	c.deleteSpace(space)
	for _, letter := range []byte{layout.StatePositions, layout.StateSkipped} {
		c.deleteSpace(positionsPrefix(c.keys, letter, dropped.Identity()))
	}
	c.streams.arrived = append(c.streams.arrived, dropped.Number) // wakes the stream's readers after the commit
}

// digest returns the stream's part of the checksum by which locations compare their data. It hashes the messages within their
// retention, including those that this location has already deleted, whose tombstones keep their hashes.
func (streamKind) digest(ctx context.Context, v *View, coll *schema.Collection) (sum uint64, err error) {
	if coll.Stream == nil {
		return 0, nil
	}
	r, err := v.stream(coll)
	if err != nil {
		return 0, err
	}
	retentionMs := coll.Stream.EffectiveRetention().Milliseconds()
	var buffer []byte
	inRetention := func(stamp clock.Stamp) bool {
		at := stamp.Time.Millis()
		// Before CompleteFromMs, some locations may have deleted messages under an earlier, shorter retention.
		return at+retentionMs > v.wallMs && at >= coll.Stream.CompleteFromMs && !stamp.Less(r.truncated)
	}
	add := func(g messages.Tombstone) {
		buffer = codec.AppendStamp(append(append(buffer[:0], coll.StoredName()...), 0), g.Stamp)
		sum += xxhash.Sum64(layout.Long(buffer, g.Hash))
	}
	err = r.each(0, func(b *Batch) bool {
		// If the erasure of a person's messages has split a batch (Divided), the batch is counted through its tombstone below.
		if inRetention(b.Stamp) && !b.Divided() {
			add(messages.Tombstone{Stamp: b.Stamp, Hash: messages.HashOf(b.Data)})
		}
		return ctx.Err() == nil
	})
	if err == nil {
		err = r.EachTombstone(r.Reader, func(g messages.Tombstone) bool {
			if inRetention(g.Stamp) {
				add(g)
			}
			return ctx.Err() == nil
		})
	}
	if err == nil {
		err = ctx.Err()
	}
	return sum, err
}

func (streamKind) spaces(keys layout.Keys, coll *schema.Collection) [][]byte {
	return [][]byte{keys.MessageSpace(coll.Number)}
}

const (
	streamPassIntervalMs = 30_000  // between two passes of upkeep over all streams
	streamsPerRound      = 64      // streams that one round visits
	streamRoundBytes     = 8 << 20 // approximate limit on what one round reads of a stream
)

// streamPass is the progress of one upkeep pass over all streams. The streams share it, so that an idle stream needs no state.
type streamPass struct {
	startedMs         int64             // wall ms
	next              uint32            // number of the next stream; 0 between passes
	truncationCursors map[uint32]uint64 // by stream number: the batch at which the deletion of truncated messages continues
	checkedUpTo       uint32            // repairHead has checked the streams up to this number since the core was opened
	awaitsWatermark   bool              // a batch is expired by the wall clock, but waits for replication (see maxWatermarkLagMs)
}

// maxWatermarkLagMs is how long retention waits for the watermark: the time up to which the log entries of all locations are applied
// here. The watermark stalls while a location is unreachable.
const maxWatermarkLagMs = 10_000

// upkeep deletes expired messages and those that a truncation removed.
func (streamKind) upkeep(c *Core, wallMs int64) (more bool, err error) {
	pass := &c.streams.pass
	commitInUse := c.streams.cleaned || len(c.openLog) > 0 // the current group commit already deletes batches or has log entries
	if commitInUse || pass.next == 0 && pass.startedMs != 0 && wallMs-pass.startedMs < streamPassIntervalMs {
		return false, nil
	}
	// Expiry also strips messages from the replication log by rewriting its entries, and must not bring a deleted entry back.
	if commitTruncatesLog := c.cut; commitTruncatesLog {
		return true, nil
	}
	if pass.next == 0 {
		pass.startedMs, pass.next = max(wallMs, 1), schema.FirstNumber
	}
	list := c.schema.Streams(pass.next, streamsPerRound)
	for _, coll := range list {
		pass.next = coll.Number
		// A round does not see the writes of an earlier one in the same group commit.
		if deleted, err := newRetentionRound(c, coll, wallMs).expireSpared(); deleted || err != nil {
			return deleted, err
		}
		k := newRetentionRound(c, coll, wallMs)
		more, err := k.run()
		if !more && err == nil {
			more, err = k.pruneTombstones()
		}
		if more || err != nil {
			return more, err
		}
		pass.next = coll.Number + 1
	}
	if len(list) < streamsPerRound {
		c.streams.awaitsWatermark.Store(pass.awaitsWatermark)
		pass.next, pass.awaitsWatermark = 0, false
	}
	return pass.next != 0, nil
}

// retentionRound deletes a bounded range of expired or truncated batches of one stream. Each location does this by itself, without
// replicating it. An expired batch stays until all readers have passed it, or until it is twice as old as the retention; its messages
// then count as skipped for the readers that are behind.
type retentionRound struct {
	core           *Core
	coll           *schema.Collection
	log            messages.Log
	wallMs         int64
	truncated      clock.Stamp // when the stream was last truncated
	cutoffMs       int64       // stamps up to this time are older than the retention
	globalCutoffMs int64       // the cutoff that holds at every location; 0 until it is computed
	retentionMs    int64       // of the stream
	readers        []storedReader
	firstNeeded    uint64 // every reader has passed the batches before this one
	subscriptions  []globalSubscription
	deleted        int64               // the messages that the round deletes because of their age
	edits          messages.Compaction // the changes of records by expiry and compaction
	countedBatch   uint64              // the number of the batch that countDeleted saw last
	batchNeeded    bool                // some reader needs that batch
	checks         int                 // see maxSkipChecks
	err            error
	work           sequencer.Prepared
}

func newRetentionRound(c *Core, coll *schema.Collection, wallMs int64) *retentionRound {
	retentionMs := coll.Stream.EffectiveRetention().Milliseconds()
	k := &retentionRound{core: c, coll: coll, log: logOf(c, coll), wallMs: c.deletionTime(wallMs, 2*retentionMs), truncated: c.truncated[coll.Number],
		retentionMs: retentionMs, work: sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}}
	k.edits = messages.Compaction{Log: k.log, Reader: c.db, Since: coll.Stream.Compact, OnDelete: k.countDeleted, Spares: k.spares}
	return k
}

// run deletes a bounded range of batches, and reports whether more can be deleted. It keeps its progress in the stream's head, a
// record with the number of the first remaining batch (First) and the last truncation that is completely deleted (Swept).
//
// Expiry deletes only a prefix of the stream, so it stops at the first batch that must stay. A sweep goes on past that batch: batches
// are in order of arrival, so truncated ones can follow newer ones. A sweep resumes where the last round stopped. When no sweep is
// pending, a stream with compaction is compacted instead.
func (k *retentionRound) run() (more bool, err error) {
	c := k.core
	head, err := k.log.Head(c.db)
	if err != nil {
		return false, err
	}
	if repaired, err := k.repairHead(head); repaired || err != nil {
		return repaired, err
	}
	sweeping, compacted, from := head.Swept.Less(k.truncated), head.Since != 0, head.First
	switch {
	case head.Since != k.coll.Stream.Compact: // the compaction setting has changed
		return true, k.resetCompaction(head)
	case sweeping:
		from = c.streams.pass.truncationCursors[k.coll.Number] // spared messages lie before head.First
	case compacted:
		return k.compact(head)
	}
	if err := k.computeCutoff(max(from, head.First)); err != nil {
		return false, err
	}
	before, size, next := head, 0, from
	keptEarlier := from > head.First // this round or a previous one of the truncation has kept a batch
	err = k.log.Each(c.db, from, func(b *Batch) bool {
		if more = b.Number >= next && (size > streamRoundBytes || len(k.work.Deletes) >= 2*upkeepChunk || k.edits.Full() || k.checks > maxSkipChecks); more {
			return false // a batch is deleted whole
		}
		if k.err != nil {
			return false
		}
		spared := b.Number < before.First
		deletes := b.Stamp.Less(k.truncated) || !spared && !keptEarlier && !compacted && k.deletable(b)
		if keptEarlier = keptEarlier || !deletes && !spared; keptEarlier && !sweeping {
			return false
		}
		size += len(b.Data)
		next = b.Number + 1
		if !deletes {
			return true
		}
		if b.Stamp.Less(k.truncated) {
			k.work.Deletes = append(k.work.Deletes, k.log.Deletes(b)...)
			k.work.Counts = append(k.work.Counts, sequencer.Count{Collection: k.coll.Number, Delta: -countMessages(b.Data)})
		} else if err := k.expire(b); err != nil { // it may also set k.err and return nil
			k.err = err
		}
		if head.Next = max(head.Next, next); !keptEarlier {
			head.First = max(head.First, next)
		}
		return true
	})
	if err = errors.Join(err, k.err); err != nil {
		return false, err
	}
	if sweeping {
		k.recordTruncationProgress(&head, next, more)
	}
	if sweeping && !more && compacted {
		return true, k.resetCompaction(head) // compaction state refers to deleted messages
	}
	if head != before {
		k.work.Puts = append(k.work.Puts, k.log.SetHead(head))
	}
	return more, k.finish()
}

// repairHead lowers head.First to the first stored batch. Earlier versions could move it past a batch that a long truncation had kept,
// which then never expired. Each stream is checked once after the core is opened.
func (k *retentionRound) repairHead(head messages.Head) (repaired bool, err error) {
	pass := &k.core.streams.pass
	if k.truncated.IsZero() || k.coll.Number <= pass.checkedUpTo {
		return false, nil
	}
	first := head.First
	err = k.log.Each(k.core.db, 0, func(b *Batch) bool {
		_, spared := b.AsSpared()
		if !spared {
			first = b.Number
		}
		return spared
	})
	if err != nil {
		return false, err
	}
	if pass.checkedUpTo = k.coll.Number; first >= head.First {
		return false, nil
	}
	head.First, head.Swept = first, clock.Stamp{} // a later truncation has missed the batch too, so its sweep is repeated
	k.work.Puts = append(k.work.Puts, k.log.SetHead(head))
	return true, k.finish()
}

// recordTruncationProgress marks the sweep as complete in head, or remembers in memory where the next round continues it.
func (k *retentionRound) recordTruncationProgress(head *messages.Head, next uint64, more bool) {
	pass := &k.core.streams.pass
	if !more {
		head.Swept = k.truncated
		delete(pass.truncationCursors, k.coll.Number)
		return
	}
	if pass.truncationCursors == nil {
		pass.truncationCursors = map[uint32]uint64{}
	}
	pass.truncationCursors[k.coll.Number] = next
}

// nowMs returns the time by which the stream measures age. A replicated stream uses the watermark. If that stalls, the wall clock
// takes over, unless it may be wrong or the stream is compacted: there an unreachable location must still receive the last message of
// each key.
func (k *retentionRound) nowMs() int64 {
	switch {
	case k.coll.Local:
		return k.wallMs
	case k.coll.Stream.Compact == 0 && !k.core.distrusted:
		return max(k.core.watermark.Millis(), k.wallMs-maxWatermarkLagMs)
	}
	return k.core.watermark.Millis()
}

// computeCutoff determines which batches are old enough to delete.
func (k *retentionRound) computeCutoff(from uint64) error {
	c := k.core
	k.cutoffMs, k.firstNeeded = k.nowMs()-k.retentionMs, math.MaxUint64
	firstExpired := false
	err := k.log.Each(c.db, from, func(b *Batch) bool {
		firstExpired = k.olderThan(b, 1)
		pass := &c.streams.pass
		pass.awaitsWatermark = pass.awaitsWatermark || !firstExpired && max(b.At, b.Stamp.Time.Millis())+k.retentionMs <= k.wallMs
		return false
	})
	if err != nil || !firstExpired {
		k.cutoffMs = math.MinInt64 // nothing has expired, so the readers need not be loaded
		return err
	}
	if k.coll.Stream.Compact != 0 {
		if known, err := c.ruleStable(k.coll); !known || err != nil { // whether every location knows the stream's declaration
			k.cutoffMs = math.MinInt64
			return err
		}
	}
	return k.loadReaders()
}

// loadReaders loads what delays the deletion of expired batches: records that pin a batch, and the positions of all consumers. Those
// are the subscriptions that all locations share, stream-processing jobs (pipelines), and local readers.
func (k *retentionRound) loadReaders() error {
	var err error
	k.readers = nil
	if k.firstNeeded, err = k.core.streams.firstHeld(k.coll); err != nil {
		return err
	}
	if k.subscriptions, err = k.core.streams.globalSubscriptions(k.coll); err != nil {
		return err
	}
	if err = k.loadPipelines(); err != nil {
		return err
	}
	return eachPosition(k.core.db, k.core, k.coll, func(p Position) bool {
		k.readers, k.firstNeeded = append(k.readers, storedReader{Position: p}), min(k.firstNeeded, p.FirstNeeded)
		return true
	})
}

// olderThan reports whether a batch is older than a multiple of the retention. Its arrival counts too, so that a late batch can
// still be read.
func (k *retentionRound) olderThan(b *Batch, times int64) bool {
	return k.cutoffMs != math.MinInt64 && b.Stamp.Time.Millis()+(times-1)*k.retentionMs <= k.cutoffMs && b.At+times*k.retentionMs <= k.wallMs
}

// deletable reports whether a batch has expired and has either been read by all readers or is twice as old as the retention.
func (k *retentionRound) deletable(b *Batch) bool {
	return k.olderThan(b, 1) && (k.olderThan(b, 2) || !k.isNeeded(b))
}

// isNeeded reports whether some reader has not passed a batch.
func (k *retentionRound) isNeeded(b *Batch) bool {
	return b.Number >= k.firstNeeded || slices.ContainsFunc(k.subscriptions, func(s globalSubscription) bool { return s.needsBatch(b.Stamp) })
}

// finish adds the edited records and the new counts to the round's changes, and commits them locally, without a log entry.
func (k *retentionRound) finish() error {
	c := k.core
	if err := k.edits.AddWrites(&k.work); err != nil {
		return err
	}
	k.storeCounts()
	if k.deleted > 0 && !k.coll.Local {
		k.work.Puts = append(k.work.Puts, sequencer.Put{Key: c.keys.State(layout.StateWatermark), Value: layout.Long(nil, uint64(c.watermark))})
	}
	if len(k.work.Puts)+len(k.work.Deletes) == 0 {
		return nil
	}
	c.streams.cleaned = true
	return c.quietly(&k.work)
}
