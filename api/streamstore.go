package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/compute/subscription"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// storedStream is a stream of a fabric as the consumers of one subscription need it.
type storedStream struct {
	fabric *fabric.Fabric
	core   *fabric.Core // another one after a snapshot was installed, which gives batches other numbers
	name   string
	id     string // of the collection: another one may have the name later

	subscription string
	record       subscriptionRecord
	passed       uint64 // batches before this one are done, and in record.Done
}

// subscriptionRecord is what a location stores of a subscription:
//
//	version | declaration as JSON, with its length | vector | position
//
// Positions consist of numbers that batches have at this location. A snapshot that is installed gives batches other numbers, and
// then the vector tells which ones are done: of each origin, those up to this time.
type subscriptionRecord struct {
	SubscriptionSpec
	Done     clock.Vector
	Position subscription.Position
}

const subscriptionVersion = 1

func (r *subscriptionRecord) append(dst []byte) ([]byte, error) {
	declared, err := json.Marshal(&r.SubscriptionSpec)
	if err != nil {
		return nil, fmt.Errorf("writing a subscription: %w", err)
	}
	dst = codec.AppendBytes(append(dst, subscriptionVersion), declared)
	return r.Position.Append(codec.AppendVector(dst, r.Done)), nil
}

func readSubscription(data []byte) (r subscriptionRecord, err error) {
	in := codec.NewReader("subscription", data)
	if in.Byte() != subscriptionVersion {
		in.FailNewer("unknown version of a subscription")
	}
	declared := in.Bytes()
	r.Done = in.Vector()
	rest := data[len(data)-in.Len():]
	if err = in.Err(); err == nil {
		err = json.Unmarshal(declared, &r.SubscriptionSpec)
	}
	if err == nil {
		r.Position, err = subscription.DecodePosition(rest)
	}
	if err != nil {
		return r, fmt.Errorf("reading a subscription: %w", err)
	}
	return r, nil
}

// open gives a view of the stream. The caller closes it.
func (s *storedStream) open() (*fabric.View, *fabric.Collection, error) {
	if s.core != s.fabric.Core() {
		return nil, nil, streaming.ErrMoved
	}
	v := s.fabric.View()
	in, ok := v.Collection(s.name)
	if !ok || in.Stream == nil || s.id != "" && in.ID() != s.id {
		shut(v)
		return nil, nil, streaming.ErrGone
	}
	return v, in, nil
}

// settleWithin is how long a reader waits for what it reads to be on disk.
const settleWithin = 30 * time.Second

// Read is for package streaming.
func (s *storedStream) Read(from uint64, visit func(number uint64, messages []streaming.Message) bool) error {
	v, in, err := s.open()
	if err != nil {
		return err
	}
	defer shut(v)
	ctx, cancel := context.WithTimeout(context.Background(), settleWithin)
	defer cancel()
	end, err := fabric.DurableMessages(ctx, s.fabric, v, in)
	if err != nil {
		return ended(err)
	}
	return eachBatch(v, in, from, end, visit)
}

// ended tells package streaming that the fabric is closed.
func ended(err error) error {
	if AsError(err).Code == ShuttingDown {
		return errors.Join(streaming.ErrClosed, err)
	}
	return err
}

// eachBatch visits the decoded batches of a stream from one number up to another.
func eachBatch(v *fabric.View, in *fabric.Collection, from, end uint64, visit func(uint64, []streaming.Message) bool) error {
	var failed error
	var read []streaming.Message // of a batch that compaction has divided
	on := true
	err := v.Batches(in, from, func(b fabric.Batch) bool {
		if len(read) > 0 && read[0].ID.Number != b.Number {
			on, read = visit(read[0].ID.Number, read), nil
		}
		if !on || b.Number >= end {
			return false
		}
		messages, err := decodeBatch(&b)
		if failed = err; err != nil {
			return false
		}
		if b.Divided() {
			read = append(read, messages...)
			return true
		}
		on = visit(b.Number, messages)
		return on
	})
	if err = errors.Join(failed, err); err == nil && len(read) > 0 {
		visit(read[0].ID.Number, read)
	}
	return err
}

func decodeBatch(b *fabric.Batch) ([]streaming.Message, error) {
	r := codec.ReadMessages(append([]byte(nil), b.Data...))
	out := make([]streaming.Message, 0, r.Messages)
	var m codec.Message
	for r.Next(&m) {
		one := streaming.Message{ID: subscription.ID{Number: b.Number, Index: b.First + uint32(len(out))}, Stamp: b.Stamp, Key: m.Key,
			EventTime: m.EventTime, Due: m.Due, Properties: m.Properties, Payload: m.Payload, JSON: m.JSON}
		out = append(out, one)
	}
	return out, r.Err()
}

// Changed is for package streaming.
func (s *storedStream) Changed() <-chan struct{} {
	v, in, err := s.open()
	if err != nil { // the next Read says so
		now := make(chan struct{})
		close(now)
		return now
	}
	defer shut(v)
	return fabric.MoreMessages(s.fabric, in)
}

// Store is for package streaming.
func (s *storedStream) Store(ctx context.Context, position []byte, dead []streaming.Message) error {
	p, err := subscription.DecodePosition(position)
	if err != nil {
		return err
	}
	s.record.Position = p
	t, err := s.transaction()
	if err != nil {
		return err
	}
	if len(dead) > 0 {
		if err := s.bury(ctx, &t, dead); err != nil {
			return err
		}
	}
	if _, err = s.fabric.Commit(ctx, t); err != nil {
		return fmt.Errorf("storing the position of %s: %w", s.subscription, ended(err))
	}
	return nil
}

// transaction makes the transaction that stores the record.
func (s *storedStream) transaction() (t fabric.Transaction, err error) {
	v, in, err := s.open()
	if err != nil {
		return t, err
	}
	defer shut(v)
	p := &s.record.Position
	needed := p.Upto.Number
	err = v.Batches(in, p.Upto.Number, func(b fabric.Batch) bool {
		if b.Number != p.Upto.Number {
			return false
		}
		if needed = b.Number; uint64(p.Upto.Index)+1 < uint64(b.End()) {
			return false
		}
		needed++
		return b.Divided() // the rest of the batch follows
	})
	if p.Upto.Index == math.MaxUint32 {
		needed = p.Upto.Number + 1
	}
	if len(p.Left) > 0 {
		needed = min(needed, p.Left[0].ID.Number)
	}
	if err == nil && !in.Local && s.passed < needed {
		err = v.Batches(in, s.passed, func(b fabric.Batch) bool {
			if b.Number >= needed {
				return false
			}
			s.record.Done = s.record.Done.With(b.Stamp.Origin, max(b.Stamp.Time, s.record.Done.At(b.Stamp.Origin)))
			return true
		})
	}
	s.passed = max(s.passed, needed)
	data, failed := s.record.append(nil)
	t.Positions = []fabric.PositionWrite{{Stream: s.name, Name: s.subscription, Passed: needed, Data: data}}
	return t, errors.Join(err, failed)
}

// ensureDeadLetters creates a dead-letter stream that does not exist. That of a global subscription is at all locations.
func ensureDeadLetters(ctx context.Context, f *fabric.Fabric, name string, local bool) error {
	if _, ok := f.Collection(name); ok {
		return nil
	}
	spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Model: ModelDoc, Local: local, Stream: &fabric.StreamSpec{}}
	if _, err := f.CreateCollection(ctx, spec, nil); err != nil && AsError(err).Code != CollectionExists {
		return fmt.Errorf("creating the dead-letter stream: %w", err)
	}
	return nil
}

// bury adds dead messages to the transaction. They go to the dead-letter stream.
func (s *storedStream) bury(ctx context.Context, t *fabric.Transaction, dead []streaming.Message) error {
	name := s.record.DeadLetter
	if name == "" {
		return nil
	}
	if err := ensureDerived(ctx, s.fabric, name, s.record.Scope != ScopeGlobal, s.name); err != nil { // it may have been dropped
		return err
	}
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, len(dead))
	for i := range dead {
		d := &dead[i]
		properties := value.Object()
		if d.Properties != nil {
			properties, _ = value.Parse(d.Properties, value.DefaultLimits) // they were checked when they were published
		}
		properties = properties.With("REAL_TOPIC", value.String(s.name)).With("REAL_SUBSCRIPTION", value.String(s.subscription)).
			With("ORIGIN_MESSAGE_ID", value.String(messageID(d)))
		m := codec.Message{Key: d.Key, EventTime: d.EventTime, Properties: value.AppendJSON(nil, properties), Payload: d.Payload, JSON: d.JSON}
		batch = codec.AppendMessage(batch, &m)
	}
	t.Messages = []fabric.MessagesWrite{{Stream: name, Batch: batch, Stored: true}}
	return nil
}

// load reads the stored subscription; false if there is none.
func (s *storedStream) load() (bool, error) {
	v, in, err := s.open()
	if err != nil {
		return false, err
	}
	defer shut(v)
	s.id = in.ID()
	found := false
	var failed error
	err = v.Positions(in, func(p fabric.Position) bool {
		if p.Name != s.subscription {
			return p.Name < s.subscription
		}
		found = true
		if s.record, failed = readSubscription(p.Data); failed != nil {
			return false
		}
		if s.passed = p.Passed; p.Passed == 0 {
			failed = s.renumber(v, in)
		}
		return false
	})
	return found, errors.Join(err, failed)
}

// renumber finds the position again when batches have other numbers than before. It goes back to the first message that is not
// done, so some that are done after it are delivered again.
func (s *storedStream) renumber(v *fabric.View, in *fabric.Collection) error {
	_, next, err := v.Bounds(in)
	if err != nil {
		return err
	}
	err = v.Batches(in, 0, func(b fabric.Batch) bool {
		if b.Stamp.Time <= s.record.Done.At(b.Stamp.Origin) {
			return true
		}
		next = b.Number
		return false
	})
	s.passed, s.record.Position = next, before(next)
	return err
}

// before is the position at which the batch with a number comes next.
func before(number uint64) subscription.Position {
	if number == 0 {
		return subscription.Position{}
	}
	return subscription.Position{Upto: subscription.ID{Number: number - 1, Index: math.MaxUint32}}
}
