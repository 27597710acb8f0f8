package mqttstore

import (
	"bytes"
	"context"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/retained"
	"github.com/selvedge-db/selvedge/stream/subscription"
	"github.com/selvedge-db/selvedge/value"
)

// MQTT messages are stored in streams, the database's message logs. The topic sensors/a/b is the key a/b of the stream sensors, if that
// stream exists (the topic's own stream). All other topics share the catch-all stream api.TopicsStream. This file reads streams for
// subscribers, and keeps their positions valid.

// ErrGone means that a stream was dropped.
var ErrGone = delivery.ErrGone

// translate converts a storage error to an API error, except that it passes ErrGone through.
func translate(err error) error {
	if errors.Is(err, ErrGone) {
		return ErrGone
	}
	return stream.Translate(err)
}

// Stream is a handle on a stream. The messages of one commit form a batch, and each location numbers the batches in its own order of
// arrival. Installing a snapshot, a full state transfer from another location, renumbers them, after which the handle's methods fail.
type Stream struct {
	Name        string
	ID          string // unique even among streams that reuse a name
	Placed      bool   // the messages are in regions, and not in the store's fabric
	PlacedByKey bool   // the key of each message names its region
	log         stream.Log
	local       bool   // the stream is not replicated
	numbering   uint32 // the epoch of the batch numbers, which changes with each snapshot
}

// idSeparator is between the name and the identity in Stream.ID.
const idSeparator = "\x00"

func (s *Store) newStream(coll *fabric.Collection) Stream {
	name := streamname.Bare(coll.Name) // topics and sessions do not change when a collection takes the name
	l := stream.NewLog(s.fabric, name, coll.ID())
	placed := coll.Placement != nil && s.fabric.Scope.Region == ""
	return Stream{Name: name, ID: name + idSeparator + coll.Identity().Text(), Placed: placed, PlacedByKey: placed && coll.Placement.By != "",
		log: l, local: coll.Local, numbering: l.Core.Streams().NumberingEpoch(coll)}
}

// HasPlaced reports whether a stream may be Placed.
func (s *Store) HasPlaced() bool { return s.fabric.Scope.Region == "" && s.fabric.Schema().HasPlaced() }

// Stream finds a stream by its name. Of a local and a global stream of one name, topics reach only the one that the plain name means.
func (s *Store) Stream(name string) (Stream, bool) {
	coll, ok := s.fabric.FindStream(name)
	if !ok || coll.Stream == nil || reserved.Hidden(name) || !s.fabric.Schema().SameStream(name, streamname.Bare(name)) {
		return Stream{}, false
	}
	return s.newStream(coll), true
}

// StreamByID finds a stream by its ID.
func (s *Store) StreamByID(id string) (Stream, bool) {
	name, _, _ := strings.Cut(id, idSeparator)
	found, ok := s.Stream(name)
	return found, ok && found.ID == id
}

// StreamsForFilter lists the streams whose topics an MQTT filter can match. api.TopicsStream comes first; it holds the topics
// that have no stream of their own. A leading wildcard excludes derived streams, which the database fills with copies of other
// data.
func (s *Store) StreamsForFilter(filter string) (out []Stream) {
	if topics, ok := s.Stream(api.TopicsStream); ok {
		out = append(out, topics)
	}
	first, _, _ := strings.Cut(filter, "/")
	if first != "#" && first != "+" {
		own, ok := s.Stream(first)
		if name, _ := stream.SplitTopic(filter, func(string) bool { return ok }); name != api.TopicsStream {
			out = append(out, own)
		}
		return out
	}
	for _, coll := range s.fabric.Schema().Streams(0, math.MaxInt) {
		isDerived := coll.Publisher.Name != "" || len(stream.Sources(coll)) > 0 // Publisher is the collection whose changes it carries
		name := streamname.Bare(coll.Name)
		if name == api.TopicsStream || isDerived {
			continue
		}
		if found, ok := s.Stream(name); ok && found.ID == s.newStream(coll).ID { // an unreplicated stream can shadow a replicated one of the same name
			out = append(out, found)
		}
	}
	return out
}

// Version returns a comparable value that changes with the schema, and so whenever a stream is created or dropped.
func (s *Store) Version() any { return s.fabric.Schema() }

// WatchVersion signals a buffered channel after Version has changed, until stop is called.
func (s *Store) WatchVersion(changed chan<- struct{}) (stop func()) {
	return s.fabric.Observers().Watch(reserved.Schema, changed)
}

// Position is a point between two messages of a stream.
type Position struct {
	after     subscription.ID
	numbering uint32
	seen      clock.Vector   // version vector of the batches wholly before the position; used to restore the position after a snapshot
	replayEnd uint64         // the batches before this number came with a snapshot, and are skipped if seen covers them
	inside    clock.Stamp    // of the batch after.Number; zero if it is unknown, or the stream is local and so never renumbered
	partial   partialBatches // as of the last load or snapshot
}

// Before reports whether a position comes before another.
func (p *Position) Before(other *Position) bool { return p.after.Less(other.after) }

// NextBatch returns the number of the first batch that can have a message after the position.
func (p *Position) NextBatch() uint64 {
	if p.after.Index == math.MaxUint32 {
		return p.after.Number + 1
	}
	return p.after.Number
}

// Ref identifies a message across restarts and snapshots, because stamp, the commit timestamp of its batch, never changes.
// It is comparable.
type Ref struct {
	Stream    string // Stream.ID
	stamp     clock.Stamp
	id        subscription.ID
	numbering uint32
	retained  bool
	key       string // the key of a retained message
	copy      string // the encoded content of a delayed message, which the stream may have deleted
}

// StreamName returns the name of the message's stream.
func (r *Ref) StreamName() string {
	name, _, _ := strings.Cut(r.Stream, idSeparator)
	return name
}

// Batch returns the number of the message's batch. It is 0 for a retained message whose batch is deleted.
func (r *Ref) Batch() uint64 { return r.id.Number }

// CopyBytes returns the size of the content that the Ref carries, which is 0 unless the message has outlived the stream's retention.
func (r *Ref) CopyBytes() int { return len(r.copy) }

// Message is a message of a stream. Key and Payload can share the memory of a whole batch.
type Message struct {
	Ref
	Key, Payload []byte
	Tag          api.MessageTag // MQTT metadata, such as the QoS
	Due          int64          // when a delayed message is to be delivered, in Unix milliseconds
	properties   []byte
	originals    []messages.ID // see discardedReads
	seen         clock.Vector
	replayEnd    uint64
	inside       clock.Stamp
	partial      partialBatches
	purges       uint64 // stream.Log.Purges before the message was read
}

// MayBePurged reports whether an erasure may have deleted a message since it was read. A Loader finds out.
func (s *Store) MayBePurged(m *Message) bool { return m.purges != s.fabric.Streams().Purges() }

// Properties returns an object of strings, or null.
func (m *Message) Properties() value.Value {
	if m.properties == nil {
		return value.Null()
	}
	properties, _ := value.Parse(m.properties, value.DefaultLimits) // publishing has validated them
	return properties
}

// Size estimates the memory of the message in bytes.
func (m *Message) Size() int { return messageOverhead + len(m.Payload) + len(m.properties) }

// Clone returns the message with its own copy of the payload. It keeps the key and the properties only for a delayed message,
// which may have to be stored outside the stream until it is due.
func (m *Message) Clone() Message {
	out := *m
	out.Key, out.Payload, out.properties = nil, bytes.Clone(m.Payload), nil
	if m.Due != 0 {
		out.Key, out.properties = bytes.Clone(m.Key), bytes.Clone(m.properties)
	}
	return out
}

// ScanKey returns the argument with which Retained continues after a retained message.
func (m *Message) ScanKey() string { return messages.RetainedKey(m.key) }

// Position returns the position after a message that Read has visited.
func (m *Message) Position() Position {
	return Position{after: m.id, numbering: m.numbering, seen: m.seen, replayEnd: m.replayEnd, inside: m.inside, partial: m.partial}
}

func (s *Stream) message(m *delivery.Message) Message {
	return Message{Ref: Ref{Stream: s.ID, stamp: m.Stamp, id: m.ID, numbering: s.numbering}, Key: m.Key, Payload: m.Payload, Tag: m.Tag, Due: m.Due,
		properties: m.Properties, originals: m.Originals}
}

// Beginning returns the position before all messages.
func (s *Stream) Beginning() Position { return Position{numbering: s.numbering} }

// End returns the position after the last message, once that message is durable.
func (s *Stream) End(ctx context.Context) (Position, error) {
	v, coll, err := s.log.Open()
	if err != nil {
		return Position{}, translate(err)
	}
	defer closeView(v)
	_, next, err := v.Bounds(coll)
	if err == nil {
		err = s.log.Fabric.Settle(ctx, v.Number()) // waits until the view is durable
	}
	end := Position{after: subscription.Before(next), numbering: s.numbering}
	if !s.local {
		end.seen = v.Vector()
	}
	return end, translate(err)
}

// At returns the position before the messages that have arrived since a time, in Unix milliseconds.
func (s *Stream) At(ctx context.Context, ms int64) (Position, error) {
	return s.seek(ctx, "", time.UnixMilli(ms).UTC().Format(time.RFC3339Nano))
}

// seek returns a position, which is given as for api.Streams.Read.
func (s *Stream) seek(ctx context.Context, session, to string) (Position, error) {
	v, coll, err := s.log.Open()
	if err != nil {
		return Position{}, translate(err)
	}
	defer closeView(v)
	target := s.log.Cursor(session)
	if err = s.log.Fabric.Settle(ctx, v.Number()); err == nil { // waits until the view is durable
		err = target.Seek(v, coll, to)
	}
	return Position{after: target.Position.Upto, numbering: s.numbering, seen: target.Done, partial: target.Begun}, translate(err)
}

// Renumber adapts a stored cursor if a snapshot has renumbered the batches. end is the result of End.
func (s *Stream) Renumber(c *Cursor, end *Position) {
	if c.numbering != s.numbering {
		c.Position, c.Starts = Position{numbering: s.numbering, seen: c.seen, replayEnd: end.NextBatch(), partial: c.allPartial()}, nil
	}
}

// IsStale reports whether a snapshot was installed since the handle was made.
func (s *Stream) IsStale() bool { return s.log.IsStale() }

// Changed returns a channel that is closed when Read may find more, or may fail.
func (s *Stream) Changed() <-chan struct{} { return s.log.Changed() }

// maxReadBytes limits the bytes that one Read scans. Each message counts as its payload plus messageOverhead.
const (
	maxReadBytes    = 2 << 20
	messageOverhead = 256
)

// Read visits durable messages after a position, until visit returns false. visit must not keep its argument. Read returns the position after the
// last visited message, and whether it has stopped before the end of the stream.
func (s *Stream) Read(from Position, visit func(*Message) bool) (end Position, more bool, err error) {
	if err := s.log.Fabric.WritesRefused(); fabric.CodeOf(err) == fabric.Closed {
		return from, false, translate(err)
	}
	end, size, purges := from, 0, s.log.Purges()
	var m Message
	err = s.log.Read(from.NextBatch(), func(number uint64, batch []delivery.Message) bool {
		if len(batch) == 0 {
			return true
		}
		stamp := batch[0].Stamp
		alreadySeen := number < end.replayEnd && end.seen.Covers(stamp)
		lastRead, begun := from.partial[stamp]
		if !s.local {
			end.inside = stamp
		}
		for i := range batch {
			if size += messageOverhead + len(batch[i].Payload); alreadySeen || !from.after.Less(batch[i].ID) || begun && batch[i].ID.Index <= lastRead {
				continue
			}
			m = s.message(&batch[i])
			m.seen, m.replayEnd, m.inside, m.partial, m.purges = end.seen, end.replayEnd, end.inside, end.partial, purges
			if more = !visit(&m); more && i < len(batch)-1 {
				end.after = m.id
				return false
			}
		}
		if end.after = subscription.Before(number + 1); !s.local && !end.seen.Covers(stamp) {
			end.seen = end.seen.With(stamp.Origin, stamp.Time)
		}
		more = more || size >= maxReadBytes
		return !more
	})
	return end, more, translate(err)
}

// Loader loads messages by their Ref. It keeps the last batch, because the next message is usually in the same one.
type Loader struct {
	Store    *Store
	batchRef Ref // any message of the batch
	batch    []delivery.Message
	purges   uint64 // stream.Log.Purges before the batch was read
}

// Load returns a message and the name of its stream. It returns nil if the message was deleted, or is a retained message that has been replaced.
func (l *Loader) Load(r *Ref) (m *Message, streamName string, err error) {
	s, ok := l.Store.StreamByID(r.Stream)
	if !ok {
		return nil, "", nil
	}
	purges := s.log.Purges()
	if r.retained {
		m, err = s.loadRetained(r)
	} else {
		m, err = l.load(&s, r, purges)
	}
	if m != nil {
		m.purges = purges
	}
	if errors.Is(err, ErrGone) {
		return nil, "", nil
	}
	return m, s.Name, translate(err)
}

func (l *Loader) load(s *Stream, r *Ref, purges uint64) (*Message, error) {
	if r.copy != "" {
		decoded, err := delivery.DecodeCopy([]byte(r.copy))
		if erased := l.Store.erased; err == nil && erased != nil && erased(string(decoded.Key)) {
			return nil, nil
		}
		m := s.message(&decoded)
		m.Ref = *r
		return &m, err
	}
	if l.batchRef.Stream != r.Stream || l.batchRef.stamp != r.stamp || l.purges != purges {
		v, coll, err := s.log.Open()
		if err != nil {
			return nil, err
		}
		defer closeView(v)
		l.batchRef, l.batch = Ref{}, nil // a failed read must not be cached as a deleted batch
		number, found, err := v.BatchOf(coll, r.stamp)
		if err == nil && found {
			err = stream.EachBatch(v, coll, number, number+1, func(_ uint64, batch []delivery.Message) bool { l.batch = batch; return false })
		}
		if err != nil {
			return nil, err
		}
		l.batchRef, l.purges = *r, purges
	}
	for i := min(int(r.id.Index), len(l.batch)-1); i >= 0; i-- { // compaction leaves gaps
		if l.batch[i].ID.Index == r.id.Index {
			m := s.message(&l.batch[i])
			return &m, nil
		}
	}
	return nil, nil
}

func (s *Stream) loadRetained(r *Ref) (*Message, error) {
	v, _, err := s.log.Open()
	if err != nil {
		return nil, err
	}
	defer closeView(v)
	stored, found, err := retained.Get(v, s.Name, r.key)
	if err != nil || !found || stored.Stamp != r.stamp {
		return nil, err
	}
	m := s.retainedMessage(&stored)
	return &m, nil
}

// retainedMessage converts a retained message. One without MQTT metadata (Tag) was stored by an earlier version, and is
// delivered with the subscription's QoS. In api.TopicsStream it is marked Shadowed (untrusted), because its publisher may have
// lacked access to the topic's own stream.
func (s *Stream) retainedMessage(stored *retained.Message) Message {
	m := Message{Ref: Ref{Stream: s.ID, stamp: stored.Stamp, retained: true, key: stored.Key}, Key: []byte(stored.Key), Payload: stored.Payload, Tag: stored.Tag}
	if !m.Tag.MQTT {
		m.Tag = api.MessageTag{MQTT: true, QoS: 2, Retain: true, Shadowed: s.Name == api.TopicsStream}
	}
	if stored.Properties.Kind() == value.KindObject {
		m.properties = value.AppendJSON(nil, stored.Properties)
	}
	return m
}

// Retained returns a page of the retained messages whose keys begin with a prefix. Pass next as after for the following page; it is empty after the
// last. A topic can have a retained message in its own stream and in api.TopicsStream; only the newer one is returned.
func (s *Stream) Retained(ctx context.Context, prefix, after string) (out []Message, next string, err error) {
	purges := s.log.Purges()
	v, coll, err := s.log.Open()
	if err != nil {
		return nil, "", translate(err)
	}
	defer closeView(v)
	page, next, err := retained.Page(v, s.Name, prefix, after)
	for i := 0; err == nil && i < len(page); i++ {
		var replaced bool
		if replaced, err = s.hasNewerInOtherStream(v, &page[i]); err == nil && !replaced {
			m := s.retainedMessage(&page[i])
			m.purges = purges
			m.id.Number, _, err = v.BatchOf(coll, m.stamp)
			out = append(out, m)
		}
	}
	if err == nil {
		err = s.log.Fabric.Settle(ctx, v.Number()) // waits until the view is durable
	}
	return out, next, translate(err)
}

func (s *Stream) hasNewerInOtherStream(v *fabric.View, m *retained.Message) (bool, error) {
	other, key := api.TopicsStream, stream.TopicOf(s.Name, m.Key)
	if s.Name == api.TopicsStream {
		other, key = stream.SplitTopic(m.Key, func(name string) bool { coll, ok := v.FindStream(name); return ok && coll.Stream != nil })
	}
	if other == s.Name {
		return false, nil
	}
	twin, found, err := retained.Get(v, other, key)
	// A message in api.TopicsStream counts only if its publisher is known to have had access to the topic's own stream.
	trusted := other != api.TopicsStream || twin.Tag.MQTT && !twin.Tag.Shadowed
	return found && trusted && m.Stamp.Less(twin.Stamp), err
}
