package fabric

import (
	"context"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/fabric/truncation"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// A stream is a message log to which each location can publish. The messages that one transaction publishes to one stream are a
// batch, which takes these steps:
//
//  1. Prepared.publish validates it and adds it to the transaction's log entry, which is replicated unless the stream is local.
//  2. The sequencer, the fabric's single writer at this location, gives it the stream's next number and adds it to the open group
//     commit. Batches from other locations enter here (merging.messages). Numbers follow arrival, so they differ between locations.
//  3. Once the group is durable, streamWatchers wakes the readers, which read the batch from a View, a snapshot of the store.

// Streams numbers the batches of a fabric's streams, wakes their readers, and tracks retention and the change streams of collections.
//
// Streams belongs to one Core, the state machine that a Fabric's goroutines drive. Both Streams and Core are replaced when the
// location installs a copy of the data from a peer, so callers do not keep it. Alter, DurableEnd and PublishedUpto need a running
// Fabric. The other methods also work on a bare Core, as in the simulator.
type Streams struct {
	core              *Core
	fabric            *Fabric // nil for a bare Core
	watchers          streamWatchers
	counters          sync.Map      // a *streamCounter by the number of its stream
	lastErasureCommit atomic.Uint64 // the number of the last commit that erased messages
	purges            atomic.Uint64 // see Purges
	// awaitsWatermark is set while the deletion of expired messages waits for the watermark, the time up to which the writes of all
	// locations are applied here (see maxWatermarkLagMs). The fabric is not idle then.
	awaitsWatermark atomic.Bool

	// The sequencer's lock guards the fields below.

	tails   map[uint32]messages.Tail // the ends of the streams that were published to or truncated since the start
	arrived []uint32                 // streams that the open group commit has published to, truncated or dropped
	cleaned bool                     // background maintenance has deleted batches in the open group
	pass    streamPass
	expiry  expiryScan
}

// Streams returns the streams of the core.
func (c *Core) Streams() *Streams { return &c.streams }

// Streams returns the streams of the current core.
func (f *Fabric) Streams() *Streams { return &f.Core().streams }

func (ss *Streams) init(c *Core) { ss.core, ss.tails = c, map[uint32]messages.Tail{} }

// StreamSpec declares a stream, as CollectionSpec.Stream.
type StreamSpec = schema.StreamSpec

// CompactAll is the StreamSpec.Compact of a new stream with compaction.
const CompactAll = schema.CompactAll

// Batch holds the messages that one transaction published to a stream. The commit timestamp (Stamp) and an index identify a
// message at every location; Number and index identify it at this one.
type Batch = messages.Batch

// MessagesWrite publishes messages to a stream, as part of a Transaction. A transaction has one batch for each stream.
type MessagesWrite struct {
	Stream string
	Batch  []byte // codec.AppendMessagesHead, then codec.AppendMessage for each
	Stored bool   // the messages were accepted before, so the size limit of a message does not apply

	causes causeRuns // for tracing: which span caused each message
}

// PositionWrite stores the position of a stream's reader as part of a Transaction. It is not logged, so other locations do not
// receive it. Backups include it.
type PositionWrite struct {
	Stream, Name string
	StreamID     string // unless empty, the stream must have this Collection.ID, because a later one may reuse the name
	// FirstNeeded is the number of the first batch that the reader still needs; earlier ones may be deleted after the retention. 0
	// is stored as 1, the first number.
	FirstNeeded uint64
	Data        []byte // nil removes the position
	// Partition is set for a subscription that all locations share by dividing it into partitions. It says which one advances.
	Partition *PartitionWrite
	// Cells change the reader's key-value state atomically with its position. They apply after the Cells of the Transaction.
	Cells []CellsWrite
}

// Position is the stored position of a reader.
type Position struct {
	Name        string
	FirstNeeded uint64 // 0 when the numbers of batches have changed since it was stored: find the batch by its stamp (View.BatchOf)
	Skipped     uint64 // messages deleted before the reader passed them: see retentionRound.deletable and streampayloads.go
	Data        []byte
}

const (
	maxPositions     = 1024 // per stream
	maxPositionBytes = 1 << 20
)

// pendingBatch is a batch of a transaction that is being prepared.
type pendingBatch struct {
	messages.PendingBatch
	stream uint32 // number of the collection
}

// FindStream is Collection for a name that means a stream; see schema.Schema.FindStream.
func (f *Fabric) FindStream(name string) (*Collection, bool) {
	c, ok := f.Schema().FindStream(name)
	return c, ok && c.Number >= schema.FirstNumber
}

// FindStream is Collection for a name that means a stream; see schema.Schema.FindStream.
func (v *View) FindStream(name string) (*Collection, bool) {
	c, ok := v.state.schema.FindStream(name)
	return c, ok && c.Number >= schema.FirstNumber
}

// streamOf finds a stream that a request names.
func streamOf(s *schema.Schema, name string) (*schema.Collection, *Error) {
	coll, ok := s.FindStream(name)
	if !ok || coll.Number < schema.FirstNumber {
		return nil, failure(CollectionNotFound, "stream %q does not exist", name).in(name, "")
	}
	if coll.Stream == nil {
		return nil, failure(BadArgument, "%s is not a stream, but another kind of collection", name).in(name, "")
	}
	return coll, nil
}

// publishableStream finds a stream to which a request publishes. It refuses a change stream, which only its collection (Publisher) writes.
func publishableStream(s *schema.Schema, name string) (*schema.Collection, *Error) {
	coll, err := streamOf(s, name)
	if err == nil && coll.Publisher.Name != "" {
		return nil, failure(BadArgument, "%s is the change stream of %s: write to the collection instead of publishing", name, coll.Publisher.Name).in(name, "")
	}
	return coll, err
}

// prepareMessages adds the parts of a transaction that are not documents: messages, positions of readers, local records
// and key-value tables. Some of these change only this location's store, and make no entry in the replicated log.
func (p *Prepared) prepareMessages(c *Core, t *Transaction) *Error {
	for i := range t.Messages {
		coll, err := publishableStream(p.schema, t.Messages[i].Stream)
		if err == nil {
			err = p.publish(c, coll, &t.Messages[i])
		}
		if err != nil {
			err.Index = len(t.Writes) + i
			return err
		}
	}
	if len(t.Positions) > maxPositions {
		return tooLarge(TransactionLimit, "the transaction stores %d positions, at most %d are allowed", len(t.Positions), maxPositions)
	}
	p.addRecords(c, t.Records)
	if err := c.tables.prepare(p, t); err != nil {
		return err
	}
	// A caller that stores such state must know whether that will survive a crash. p.Writers has the changes to key-value tables.
	storesState := len(t.Positions)+len(t.Records)+len(p.Writers) > 0
	p.certain = t.Certain || storesState // report the outcome even after the caller's deadline
	if p.certain {
		p.lasting = true // reply only after the disk sync
	}
	added := map[string]int{}
	for i := range t.Positions {
		if t.Positions[i].Partition != nil {
			continue // preparePartitions handles it
		}
		if err := p.addPosition(c, &t.Positions[i], added); err != nil {
			err.Index = i
			return err
		}
	}
	// A transaction that has only such writes needs no log entry (Quiet), and changes nothing that a query reads (Unseen).
	if len(p.Body)+len(p.Local) == 0 && storesState {
		p.Quiet, p.Unseen = true, true
	}
	return nil
}

// publish validates a batch for one stream and adds it to the transaction.
func (p *Prepared) publish(c *Core, coll *schema.Collection, m *MessagesWrite) *Error {
	for _, other := range p.batches {
		if other.stream == coll.Number {
			return failure(BadArgument, "the transaction has two batches for the stream %s: put all messages into one", coll.Name).in(coll.Name, "")
		}
	}
	count, bad := checkBatch(c, coll, m)
	if bad == nil {
		bad = placementCheck{c, p, coll}.messages(m.Batch) // refuses messages that belong in another geo-partition
	}
	if bad != nil {
		return bad
	}
	batch := p.spans.attachTraces(m.Batch, m.causes)
	// If this fabric is a geo-partition, a stream without a partitioning rule silently drops messages about persons whose data was erased.
	if c.region != "" && coll.Placement == nil {
		if batch, count, bad = p.subjectRecords(c).withoutErased(batch); bad != nil || count == 0 {
			return bad
		}
	}
	p.addBatch(c, coll, batch, count)
	return nil
}

// addBatch adds a batch of messages to the transaction's log entry: to its replicated part, p.Body, or for an unreplicated stream to p.Local.
// It also adds the batch to the stream's storage and message count. The reply waits for the disk sync unless the stream has AllowAsync.
func (p *Prepared) addBatch(c *Core, coll *schema.Collection, data []byte, count int) {
	change := codec.Change{Kind: codec.Messages, Collection: coll.StoredName(), Generation: coll.Generation, Data: data}
	if coll.Local {
		p.Local = codec.AppendChange(p.Local, change)
	} else {
		p.Body, p.Strippable = codec.AppendChange(p.Body, change), true
	}
	a := pendingBatch{logOf(c, coll).NewBatch(clock.Stamp{}, data), coll.Number}
	p.batches = append(p.batches, a)
	p.lasting = p.lasting || !coll.AllowAsync
	p.Puts = append(p.Puts, a.Puts()...)
	p.Counts = append(p.Counts, sequencer.Count{Collection: coll.Number, Delta: int64(count)})
}

// checkBatch counts the messages of a batch, and refuses one that cannot be published.
func checkBatch(c *Core, coll *schema.Collection, m *MessagesWrite) (int, *Error) {
	count, largest, err := codec.CheckMessages(m.Batch)
	switch {
	case err != nil:
		return 0, failure(BadArgument, "%v", err).in(coll.Name, "").from(err)
	case count == 0:
		return 0, failure(BadArgument, "there is no message to publish").in(coll.Name, "")
	case count > c.limits.Writes:
		return 0, tooLarge(TransactionLimit, "the transaction publishes %d messages, at most %d are allowed", count, c.limits.Writes).in(coll.Name, "")
	case largest > c.limits.DocumentBytes && !m.Stored:
		return 0, tooLarge(MessageLimit, "a message has %d bytes, at most %d are allowed", largest, c.limits.DocumentBytes).in(coll.Name, "")
	}
	return count, nil
}

func logOf(c *Core, coll *schema.Collection) messages.Log {
	return messages.Log{Keys: c.keys, Collection: coll.Number}
}

// tail returns the end of a stream: its next batch number and its last arrival time. It includes the open group commit.
func (ss *Streams) tail(stream uint32) (messages.Tail, error) {
	if t, ok := ss.tails[stream]; ok {
		return t, nil
	}
	return messages.Log{Keys: ss.core.keys, Collection: stream}.Tail(ss.core.db)
}

// numberBatch assigns a batch its number. The caller runs done once the batch is in the group commit; until then nothing has changed.
func (ss *Streams) numberBatch(a pendingBatch, wallMs int64) (done func(), err error) {
	t, err := ss.tail(a.stream)
	if err != nil {
		return nil, err
	}
	at := max(wallMs, t.At)
	a.SetNumber(t.Next, at)
	return func() {
		ss.tails[a.stream] = messages.Tail{Next: t.Next + 1, At: at}
		ss.arrived = append(ss.arrived, a.stream)
	}, nil
}

// numberBatches is numberBatch for all batches of a transaction.
func (ss *Streams) numberBatches(p *Prepared, wallMs int64) (done []func(), err error) {
	for _, a := range p.batches {
		apply, err := ss.numberBatch(a, wallMs)
		if err != nil {
			return nil, err
		}
		done = append(done, apply)
	}
	return done, nil
}

// messagesHash hashes the messages of a request for its idempotency record. It is zero without messages.
func messagesHash(t *Transaction) (hash uint64) {
	for _, m := range t.Messages {
		hash = xxhash.Sum64(codec.AppendBytes(codec.AppendBytes(codec.AppendUvarint(nil, hash), m.Stream), m.Batch))
	}
	return hash
}

// messages applies a batch from another location. It validates the whole batch first, so that the store holds only readable
// batches.
func (m *merging) messages(ch *codec.Change) error {
	c := m.core
	count, _, err := codec.CheckMessages(ch.Data)
	if err != nil {
		return err
	}
	coll, ok := c.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	if !ok {
		// The stream was dropped, so record the lost messages as a conflict. A change stream needs no such record, because the
		// changes that it reports are applied to their collection.
		if _, events := rows.PublisherOf(ch.Collection); !events {
			m.droppedMessages(ch, m.entry.Stamp)
		}
		return nil
	}
	if m.entry.Stamp.Less(c.truncated[coll.Number]) {
		return nil // a truncation that covers it arrived first
	}
	before, known := c.streams.tails[coll.Number]
	a := pendingBatch{logOf(c, coll).NewBatch(m.entry.Stamp, ch.Data), coll.Number}
	done, err := c.streams.numberBatch(a, m.wallMs)
	if err != nil {
		return err
	}
	done()
	m.undone = append(m.undone, func() { // the undo action, in case the entry fails
		if c.streams.tails[coll.Number] = before; !known {
			delete(c.streams.tails, coll.Number)
		}
	})
	m.out.Puts = append(m.out.Puts, a.Puts()...)
	m.out.Counts = append(m.out.Counts, sequencer.Count{Collection: coll.Number, Delta: int64(count)})
	c.counters.Merged++
	return nil
}

// droppedMessages records messages for a stream that was dropped, as one conflict.
func (m *merging) droppedMessages(ch *codec.Change, stamp clock.Stamp) {
	count := countPublished(ch)
	m.conflict(ConflictRecord{Collection: ch.Collection, Reason: "dropped", At: m.wallMs, Lost: ConflictSide{Present: true, Stamp: stamp,
		Value: value.Object(value.Member{Name: "messages", Value: value.Int(count)})}})
}

// streamReader reads one stream as a view shows it.
type streamReader struct {
	messages.Log
	kv.Reader
	truncated clock.Stamp
}

func (v *View) stream(coll *Collection) (r streamReader, err error) {
	if coll.Stream == nil {
		return r, failure(BadArgument, "%s is not a stream, but another kind of collection", coll.Name).in(coll.Name, "")
	}
	r = streamReader{Log: logOf(v.core, coll), Reader: v.reader}
	if v.tx != nil {
		// Reads of messages stay out of the read set: new ones arrive constantly and would fail every commit.
		r.Reader = v.tx.reader.Unnoted()
	}
	data, found, err := r.Get(layout.Number(v.core.keys.State(layout.StateTruncate), coll.Number))
	if err == nil && found {
		var stored truncation.State
		stored, err = truncation.Decode(data)
		r.truncated = stored.Stamp
	}
	return r, err
}

// each visits the batches that no truncation hides.
func (r *streamReader) each(from uint64, visit func(*Batch) bool) error {
	return r.Each(r.Reader, from, func(b *Batch) bool { return b.Stamp.Less(r.truncated) || visit(b) })
}

// Batches visits the batches of a stream in the order in which they arrived here, from a number on, until visit returns false.
func (v *View) Batches(stream *Collection, from uint64, visit func(Batch) bool) error {
	r, err := v.stream(stream)
	if err != nil {
		return err
	}
	return r.each(from, func(b *Batch) bool { return visit(*b) })
}

// Bounds returns the number of the first stored batch and that of the next one to arrive. They are equal in an empty stream.
func (v *View) Bounds(stream *Collection) (first, next uint64, err error) {
	r, err := v.stream(stream)
	if err != nil {
		return 0, 0, err
	}
	t, err := r.Tail(r.Reader)
	first = t.Next
	if err == nil {
		err = r.each(0, func(b *Batch) bool { first = b.Number; return false })
	}
	return first, t.Next, err
}

// FirstBatchSince returns the number of the first batch that arrived here at a time (Unix milliseconds) or later, or the next number.
func (v *View) FirstBatchSince(stream *Collection, wallMs int64) (uint64, error) {
	r, err := v.stream(stream)
	if err != nil {
		return 0, err
	}
	return r.FirstBatchSince(r.Reader, wallMs)
}

// LastAtOrBefore finds the last remaining message at or before the given batch number and index.
func (v *View) LastAtOrBefore(stream *Collection, number uint64, index uint32) (stamp clock.Stamp, at uint32, found bool, err error) {
	r, err := v.stream(stream)
	if err != nil {
		return stamp, 0, false, err
	}
	stamp, at, found, err = r.LastAtOrBefore(r.Reader, messages.Position{Number: number, Index: index})
	return stamp, at, found && !stamp.Less(r.truncated), err
}

// ResumeAfter returns the batch number from which a reader continues after a deleted message. Among the messages that outlive the
// retention it is estimated from the message's time, so some earlier ones may be read again.
func (v *View) ResumeAfter(stream *Collection, deleted clock.Stamp) (uint64, error) {
	from, err := v.FirstBatchSince(stream, deleted.Time.Millis()-maxClockOffsetMs)
	if err != nil || stream.Stream.Compact != 0 {
		return from, err
	}
	r, err := v.stream(stream)
	if err != nil {
		return 0, err
	}
	head, err := r.Head(r.Reader)
	if err != nil {
		return 0, err
	}
	from = min(from, head.First) // the unexpired messages all arrived later
	err = r.each(from, func(b *Batch) bool {
		earlier := b.Number < head.First && b.Stamp.Less(deleted)
		if earlier && b.Stamp.Origin == deleted.Origin { // the batches of one origin arrive in order
			from = b.Number + 1
		}
		return earlier
	})
	return from, err
}

// BatchOf finds the number that the batch of a transaction has here.
func (v *View) BatchOf(stream *Collection, stamp clock.Stamp) (uint64, bool, error) {
	r, err := v.stream(stream)
	if err != nil || stamp.Less(r.truncated) {
		return 0, false, err
	}
	return r.NumberOf(r.Reader, stamp)
}

// streamWatchers wakes the readers that wait for messages, and tracks how far they may read.
type streamWatchers struct {
	mu      sync.Mutex
	waiting map[uint32]chan struct{}
	ends    map[uint32]streamEnd // as of the last durable group, for the streams that have changed since the start
	closed  bool
}

// streamEnd is the end of a stream after a group commit.
type streamEnd struct {
	stream    uint32
	next      uint64      // number after its last batch; 0 when the stream was dropped
	truncated clock.Stamp // of its last truncation
}

// groupEnds returns the ends of the streams that the open group has published to, truncated or dropped.
func (ss *Streams) groupEnds() []streamEnd {
	var out []streamEnd
	for _, n := range ss.arrived {
		if len(out) == 0 || out[len(out)-1].stream != n {
			out = append(out, streamEnd{n, ss.tails[n].Next, ss.core.truncated[n]})
		}
	}
	return out
}

// DurableEnd returns a batch number below which all of the stream's batches in v are durable. A reader stops there instead of waiting
// for the sync of later batches, which Watch announces.
func (ss *Streams) DurableEnd(ctx context.Context, v *View, stream *Collection) (uint64, error) {
	if v.number <= v.core.DurableNumber() {
		return math.MaxUint64, nil
	}
	w := &v.core.streams.watchers
	w.mu.Lock()
	end, known := w.ends[stream.Number]
	w.mu.Unlock()
	if known {
		return end.next, nil
	}
	return math.MaxUint64, ss.fabric.Settle(ctx, v.number) // waits until all of v is durable
}

// RecentTruncation returns the stamp of a stream's last durable truncation without reading the store. It serves readers that cache
// messages, so it may return zero for a truncation from before the core was opened.
func (ss *Streams) RecentTruncation(stream *Collection) clock.Stamp {
	w := &ss.watchers
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ends[stream.Number].truncated
}

// Purges returns a number that rises when a pass of an erasure has deleted its messages. A reader that keeps messages in memory calls it
// before it reads them, and reads them again once it has changed. It also rises if the pass found none, because a message may have
// expired after it was read.
func (ss *Streams) Purges() uint64 { return ss.purges.Load() }

// Watch returns a channel that is closed when more messages of a stream are durable, the stream is truncated or dropped, or the
// fabric is closed or replaced by a snapshot. A reader that calls it before reading misses no message.
func (ss *Streams) Watch(stream *Collection) <-chan struct{} {
	w := &ss.watchers
	w.mu.Lock()
	defer w.mu.Unlock()
	ch := w.waiting[stream.Number]
	if ch == nil {
		ch = make(chan struct{})
		if w.closed {
			close(ch)
			return ch
		}
		if w.waiting == nil {
			w.waiting = map[uint32]chan struct{}{}
		}
		w.waiting[stream.Number] = ch
	}
	return ch
}

// wake wakes the readers of the streams that a durable group has changed.
func (w *streamWatchers) wake(streams []streamEnd) {
	if len(streams) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ends == nil {
		w.ends = map[uint32]streamEnd{}
	}
	for _, s := range streams {
		if w.ends[s.stream] = s; s.next == 0 {
			delete(w.ends, s.stream)
		}
		if ch := w.waiting[s.stream]; ch != nil {
			close(ch)
			delete(w.waiting, s.stream)
		}
	}
}

// close wakes all readers, including those that come later.
func (w *streamWatchers) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, ch := range w.waiting {
		close(ch)
	}
	w.waiting, w.closed = nil, true
}
