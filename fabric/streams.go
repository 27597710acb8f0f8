package fabric

import (
	"context"
	"math"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// StreamSpec declares a stream, as CollectionSpec.Stream.
type StreamSpec = schema.StreamSpec

// CompactAll is the StreamSpec.Compact of a new stream with compaction.
const CompactAll = schema.CompactAll

// Batch is what one transaction published to a stream. Its messages are identified by its Stamp and their index in it, at every
// location; by its Number and their index at this one.
type Batch = messages.Batch

// MessagesWrite publishes messages to a stream, as part of a Transaction. A transaction has one batch for each stream.
type MessagesWrite struct {
	Stream string
	Batch  []byte // codec.AppendMessagesHead, then codec.AppendMessage for each
	Stored bool   // the messages come from the store: the limit for the size of one does not hold for what was added to them
}

// PositionWrite stores how far a reader of a stream has come, as part of a Transaction. It stays at this location and is not logged:
// no other location gets it, and backups keep it.
type PositionWrite struct {
	Stream, Name string
	// Passed is the number of the first batch that the reader still needs: earlier ones may go when their retention is over. 0 is
	// stored as 1, the first there is.
	Passed uint64
	Data   []byte // nil removes the position
	// Slice, unless nil, advances a global subscription in place of the rest: all locations share it.
	Slice *SliceWrite
}

// Position is how far a reader has come.
type Position struct {
	Name    string
	Passed  uint64 // 0 when the numbers of batches have changed since it was stored: find the batch by its stamp (View.BatchOf)
	Skipped uint64 // messages that went before the reader had passed them: see cleaning.over and merging.stripped
	Data    []byte
}

const (
	mostPositions     = 1024 // of one stream
	mostPositionBytes = 1 << 20
)

// arriving is a batch of a transaction that is being prepared.
type arriving struct {
	messages.Arriving
	stream uint32 // number of the collection
}

// streams is what the sequencing side knows of streams.
type streams struct {
	tails   map[uint32]messages.Tail // of those that something was published to since the start
	arrived []uint32                 // in the open group, and streams that were dropped in it
	cleaned bool                     // upkeep deleted batches in the open group
	pass    streamPass
}

// streamOf finds a stream that a request names.
func streamOf(s *schema.Schema, name string) (*schema.Collection, *Error) {
	in, ok := s.Collection(name)
	if !ok || in.Number < schema.FirstNumber {
		return nil, failure(CollectionNotFound, "stream %q does not exist", name).in(name, "")
	}
	if in.Stream == nil {
		return nil, failure(BadArgument, "%s is no stream, but another kind of collection", name).in(name, "")
	}
	return in, nil
}

// publishable finds a stream to which a request publishes.
func publishable(s *schema.Schema, name string) (*schema.Collection, *Error) {
	in, err := streamOf(s, name)
	if err == nil && in.Publisher.Name != "" {
		return nil, failure(BadArgument, "%s has the changes of %s: write to the collection, and they are published", name, in.Publisher.Name).in(name, "")
	}
	return in, err
}

// prepareMessages adds the messages and positions of a transaction.
func (p *Prepared) prepareMessages(c *Core, t *Transaction) *Error {
	for i := range t.Messages {
		in, err := publishable(p.schema, t.Messages[i].Stream)
		if err == nil {
			err = p.publish(c, in, &t.Messages[i])
		}
		if err != nil {
			err.Index = len(t.Writes) + i
			return err
		}
	}
	if len(t.Positions) > mostPositions {
		return failure(TooLarge, "the transaction stores %d positions, at most %d are allowed", len(t.Positions), mostPositions)
	}
	if p.certain = t.Certain || len(t.Positions) > 0; p.certain {
		p.lasting = true // what is done is told to nobody before it is on disk
	}
	for i := range t.Positions {
		if t.Positions[i].Slice != nil {
			continue // prepareSlices
		}
		if err := p.position(c, &t.Positions[i]); err != nil {
			err.Index = i
			return err
		}
	}
	if len(p.Body)+len(p.Local) == 0 && len(t.Positions) > 0 {
		p.Quiet, p.Unseen = true, true
	}
	return nil
}

func (p *Prepared) publish(c *Core, in *schema.Collection, m *MessagesWrite) *Error {
	for _, other := range p.arriving {
		if other.stream == in.Number {
			return failure(BadArgument, "the transaction has two batches for the stream %s: put all messages into one", in.Name).in(in.Name, "")
		}
	}
	count, bad := checkBatch(c, in, m)
	if bad != nil {
		return bad
	}
	p.deliver(c, in, m.Batch, count)
	return nil
}

// deliver adds a batch of messages to the transaction.
func (p *Prepared) deliver(c *Core, in *schema.Collection, data []byte, count int) {
	change := codec.Change{Kind: codec.Messages, Collection: in.Name, Generation: in.Generation, Data: data}
	if in.Local {
		p.Local = codec.AppendChange(p.Local, change)
	} else {
		p.Body, p.Strippable = codec.AppendChange(p.Body, change), c.strippable.Load()
	}
	a := arriving{logOf(c, in).Arrive(clock.Stamp{}, data), in.Number}
	p.arriving = append(p.arriving, a)
	p.lasting = p.lasting || !in.AllowAsync
	p.Puts = append(p.Puts, a.Puts()...)
	p.Counts = append(p.Counts, sequencer.Count{Collection: in.Number, Delta: int64(count)})
}

// checkBatch counts the messages of a batch, and refuses one that cannot be published.
func checkBatch(c *Core, in *schema.Collection, m *MessagesWrite) (int, *Error) {
	count, largest, err := codec.CheckMessages(m.Batch)
	switch {
	case err != nil:
		return 0, failure(BadArgument, "%v", err).in(in.Name, "").from(err)
	case count == 0:
		return 0, failure(BadArgument, "there is no message to publish").in(in.Name, "")
	case count > c.limits.Writes:
		return 0, failure(TooLarge, "the transaction publishes %d messages, at most %d are allowed", count, c.limits.Writes).in(in.Name, "")
	case largest > c.limits.DocumentBytes && !m.Stored:
		return 0, failure(TooLarge, "a message has %d bytes, at most %d are allowed", largest, c.limits.DocumentBytes).in(in.Name, "")
	}
	return count, nil
}

func logOf(c *Core, in *schema.Collection) messages.Log {
	return messages.Log{Keys: c.keys, Collection: in.Number}
}

// tailOf finds the end of a stream as sequenced.
func tailOf(c *Core, stream uint32) (messages.Tail, error) {
	if t, ok := c.streams.tails[stream]; ok {
		return t, nil
	}
	return messages.Log{Keys: c.keys, Collection: stream}.Tail(c.db)
}

// arrive gives a batch its number. Nothing has happened until what it returns is called, when the batch is sequenced.
func arrive(c *Core, a arriving, wallMs int64) (done func(), err error) {
	t, err := tailOf(c, a.stream)
	if err != nil {
		return nil, err
	}
	at := max(wallMs, t.At)
	a.Number(t.Next, at)
	return func() {
		c.streams.tails[a.stream] = messages.Tail{Next: t.Next + 1, At: at}
		c.streams.arrived = append(c.streams.arrived, a.stream)
	}, nil
}

// arriveAll is arrive for what a transaction publishes.
func arriveAll(c *Core, p *Prepared, wallMs int64) (done []func(), err error) {
	for _, a := range p.arriving {
		one, err := arrive(c, a, wallMs)
		if err != nil {
			return nil, err
		}
		done = append(done, one)
	}
	return done, nil
}

// messagesHash says what messages a request brings, zero for none.
func messagesHash(t *Transaction) (hash uint64) {
	for _, m := range t.Messages {
		hash = xxhash.Sum64(codec.AppendBytes(codec.AppendBytes(codec.AppendUvarint(nil, hash), m.Stream), m.Batch))
	}
	return hash
}

// messages takes in a batch of another location. It is read to its end first: what is in the store can be read.
func (m *merging) messages(ch *codec.Change) error {
	c := m.core
	count, _, err := codec.CheckMessages(ch.Data)
	if err != nil {
		return err
	}
	in, ok := c.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	if !ok {
		if _, events := rows.PublisherOf(ch.Collection); !events { // the changes themselves are there
			m.droppedMessages(ch, m.entry.Stamp)
		}
		return nil
	}
	if m.entry.Stamp.Less(c.truncated[in.Number]) {
		return nil // removed before it came
	}
	before, known := c.streams.tails[in.Number]
	a := arriving{logOf(c, in).Arrive(m.entry.Stamp, ch.Data), in.Number}
	done, err := arrive(c, a, m.wallMs)
	if err != nil {
		return err
	}
	done()
	m.undone = append(m.undone, func() {
		if c.streams.tails[in.Number] = before; !known {
			delete(c.streams.tails, in.Number)
		}
	})
	m.out.Puts = append(m.out.Puts, a.Puts()...)
	m.out.Counts = append(m.out.Counts, sequencer.Count{Collection: in.Number, Delta: int64(count)})
	c.counters.Merged++
	return nil
}

// droppedMessages records messages for a stream that has ended, as one conflict.
func (m *merging) droppedMessages(ch *codec.Change, stamp clock.Stamp) {
	count := messagesOf(ch)
	m.conflict(ConflictRecord{Collection: ch.Collection, Reason: "dropped", At: m.wallMs, Lost: ConflictSide{Present: true, Stamp: stamp,
		Value: value.Object(value.Member{Name: "messages", Value: value.Int(count)})}})
}

// streamReader reads one stream as a view shows it.
type streamReader struct {
	messages.Log
	kv.Reader
	truncated clock.Stamp
}

func (v *View) stream(in *Collection) (r streamReader, err error) {
	if in.Stream == nil {
		return r, failure(BadArgument, "%s is no stream, but another kind of collection", in.Name).in(in.Name, "")
	}
	r = streamReader{Log: logOf(v.core, in), Reader: v.reader}
	if v.tx != nil {
		// What is read of messages is not compared at the commit: they come all the time, and would never let one through.
		r.Reader = v.tx.reader.Unnoted()
	}
	data, found, err := r.Get(layout.Number(v.core.keys.State(layout.StateTruncate), in.Number))
	if err == nil && found {
		r.truncated, err = codec.DecodeStamp(data)
	}
	return r, err
}

// each visits the batches that show.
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

// Bounds gives the number of the first batch that is kept and that of the one that will come next. They are equal when there is none.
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

// ArrivedAt gives the number of the first batch that arrived here at a time (Unix milliseconds) or later, or the next number.
func (v *View) ArrivedAt(stream *Collection, wallMs int64) (uint64, error) {
	r, err := v.stream(stream)
	if err != nil {
		return 0, err
	}
	return r.ArrivedAt(r.Reader, wallMs)
}

// LastUpto finds the last message that is left up to a place: that of a batch with a number, and an index in it.
func (v *View) LastUpto(stream *Collection, number uint64, index uint32) (stamp clock.Stamp, at uint32, found bool, err error) {
	r, err := v.stream(stream)
	if err != nil {
		return stamp, 0, false, err
	}
	stamp, at, found, err = r.Upto(r.Reader, messages.Place{Number: number, Index: index})
	return stamp, at, found && !stamp.Less(r.truncated), err
}

// Behind gives the number of a batch here that comes after a message which is gone, and after those before it as far as that is known.
func (v *View) Behind(stream *Collection, gone clock.Stamp) (uint64, error) {
	if stream.Stream.Compact == 0 {
		return 0, nil // all that are left came later
	}
	return v.ArrivedAt(stream, gone.Time.Millis()-mostAheadMs)
}

// BatchOf finds the number that the batch of a transaction has here.
func (v *View) BatchOf(stream *Collection, stamp clock.Stamp) (uint64, bool, error) {
	r, err := v.stream(stream)
	if err != nil || stamp.Less(r.truncated) {
		return 0, false, err
	}
	return r.Of(r.Reader, stamp)
}

// followers wakes those who wait for messages, and knows how far they may read.
type followers struct {
	mu      sync.Mutex
	waiting map[uint32]chan struct{}
	ends    map[uint32]uint64 // number after the last durable batch, of streams that something was published to since the start
	over    bool
}

// streamEnd is what a group did to a stream.
type streamEnd struct {
	stream uint32
	next   uint64 // number after its last batch; 0 when the stream was dropped
}

// endsOf gives the ends of the streams that have more messages, or were dropped, in the open group.
func endsOf(c *Core) []streamEnd {
	var out []streamEnd
	for _, n := range c.streams.arrived {
		if len(out) == 0 || out[len(out)-1].stream != n {
			out = append(out, streamEnd{n, c.streams.tails[n].Next})
		}
	}
	return out
}

// DurableMessages gives the number before which all batches are durable that a view shows of a stream. Others follow with the next
// MoreMessages. So a reader need not wait for what was published after the messages that it was woken for.
func DurableMessages(ctx context.Context, f *Fabric, v *View, stream *Collection) (uint64, error) {
	if v.number <= v.core.DurableNumber() {
		return math.MaxUint64, nil
	}
	w := &v.core.followers
	w.mu.Lock()
	end, known := w.ends[stream.Number]
	w.mu.Unlock()
	if known {
		return end, nil
	}
	return math.MaxUint64, f.Settle(ctx, v.number)
}

// MoreMessages gives a channel that is closed when more messages of a stream are durable, when the stream was dropped, and when the fabric
// was closed or replaced by a snapshot. Ask for it before you look for messages, and you miss none.
func MoreMessages(f *Fabric, stream *Collection) <-chan struct{} {
	w := &f.Core().followers
	w.mu.Lock()
	defer w.mu.Unlock()
	ch := w.waiting[stream.Number]
	if ch == nil {
		ch = make(chan struct{})
		if w.over {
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

// wake tells that a group is durable.
func (w *followers) wake(streams []streamEnd) {
	if len(streams) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ends == nil {
		w.ends = map[uint32]uint64{}
	}
	for _, s := range streams {
		if w.ends[s.stream] = s.next; s.next == 0 {
			delete(w.ends, s.stream)
		}
		if ch := w.waiting[s.stream]; ch != nil {
			close(ch)
			delete(w.waiting, s.stream)
		}
	}
}

// shut wakes all, for good.
func (w *followers) shut() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, ch := range w.waiting {
		close(ch)
	}
	w.waiting, w.over = nil, true
}
