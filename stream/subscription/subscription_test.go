package subscription

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// modelMessage is the expected state of a message.
type modelMessage struct {
	message    Message
	holders    []uint64 // consumers that received it and have not lost it through a timeout or failure
	failed     uint16
	done       bool
	deliveries int
}

// snapshot is a subscription position, with the state of the messages when it was taken.
type snapshot struct {
	position Position
	change   uint64
	messages []modelMessage
}

// model drives a Machine with random actions, and tracks the expected state independently.
type model struct {
	t             *rapid.T
	m             *Machine
	messages      []*modelMessage // the stream
	consumers     map[uint64]int  // the limit of unacknowledged messages, by consumer
	lastConsumer  uint64          // the number of the consumer that last tried to join
	now           time.Duration
	written       snapshot      // not durable yet
	committing    *modelMessage // the message whose transactional acknowledgement is being committed
	pending       snapshot      // what the transaction stores
	disk          snapshot
	mayReorder    bool // a message has failed, so order is no longer guaranteed
	lastDelivered ID   // in exclusive and failover mode
}

func (r *model) find(id ID) *modelMessage {
	at, ok := slices.BinarySearchFunc(r.messages, id, func(m *modelMessage, id ID) int { return m.message.ID.compare(id) })
	if !ok {
		r.t.Fatalf("no message %v", id)
	}
	return r.messages[at]
}

func (r *model) publish(t *rapid.T) {
	id := ID{1, 0}
	if n := len(r.messages); n > 0 {
		id = r.messages[n-1].message.ID
		if rapid.Bool().Draw(t, "same transaction") {
			id.Index++
		} else {
			id = ID{id.Number + rapid.Uint64Range(1, 3).Draw(t, "gap"), 0}
		}
	}
	delay := max(0, rapid.IntRange(-40, 10).Draw(t, "delay"))
	r.messages = append(r.messages, &modelMessage{message: Message{ID: id, Key: rapid.Uint64Range(0, 4).Draw(t, "key"), Delay: time.Duration(delay)}})
}

// read offers the machine the messages that it asks for.
func (r *model) read(*rapid.T) {
	wantedIDs, after, limit := r.m.Wanted()
	var offered []Message
	for _, id := range wantedIDs {
		offered = append(offered, r.find(id).message)
	}
	if len(wantedIDs) == 0 {
		for _, m := range r.messages {
			if after.Less(m.message.ID) && len(offered) < limit {
				offered = append(offered, m.message)
			}
		}
	}
	r.m.Offer(offered)
}

func (r *model) join(t *rapid.T) {
	r.lastConsumer++
	limit := rapid.IntRange(0, 4).Draw(t, "most")
	err := r.m.Join(r.lastConsumer, limit)
	if taken := r.m.Mode == Exclusive && len(r.consumers) > 0; taken != errors.Is(err, ErrExclusiveInUse) {
		t.Fatalf("join: %v with %d consumers", err, len(r.consumers))
	}
	if err == nil {
		r.consumers[r.lastConsumer] = limit
	}
}

// drawConsumer returns a random consumer, or 0 if there is none.
func (r *model) drawConsumer(t *rapid.T) uint64 {
	if len(r.consumers) == 0 {
		return 0
	}
	return rapid.SampledFrom(slices.Sorted(maps.Keys(r.consumers))).Draw(t, "consumer")
}

func (r *model) leave(t *rapid.T) {
	consumerID, vanished := r.drawConsumer(t), rapid.Bool().Draw(t, "vanished")
	r.m.Leave(consumerID, vanished)
	delete(r.consumers, consumerID)
	r.mayReorder, r.lastDelivered = r.mayReorder || vanished && consumerID != 0, ID{}
	for _, m := range r.messages {
		if slices.Contains(m.holders, consumerID) {
			m.holders = nil
			if vanished && m != r.committing {
				m.failed++
			}
		}
	}
}

func (r *model) allow(t *rapid.T) {
	consumerID, limit := r.drawConsumer(t), rapid.IntRange(0, 6).Draw(t, "most")
	if consumerID != 0 {
		r.consumers[consumerID] = limit
	}
	r.m.SetLimit(consumerID, limit)
}

func (r *model) deliver(t *rapid.T) {
	for {
		d, ok := r.m.Next()
		if !ok {
			return
		}
		m := r.find(d.ID)
		m.deliveries++
		if m.done || m == r.committing || len(m.holders) > 0 || d.Failed != m.failed {
			t.Fatalf("delivered %+v: done %v, with %v, failed %d times", d, m.done, m.holders, m.failed)
		}
		if dead := r.m.Attempts > 0 && m.failed >= r.m.Attempts; dead != d.Dead {
			t.Fatalf("%+v after %d failed attempts", d, m.failed)
		}
		if d.Failed > 0 && r.disk.messages[slices.Index(r.messages, m)].failed != d.Failed {
			t.Fatalf("%+v, and its failed attempts are not stored", d)
		}
		if d.Dead {
			r.markDone(t, m)
			continue
		}
		m.holders = []uint64{d.Consumer}
		r.checkDelivery(t, d, m)
	}
}

// checkDelivery checks a delivery against the consumer's limit and the ordering guarantees of the subscription's mode.
func (r *model) checkDelivery(t *rapid.T, d Delivery, m *modelMessage) {
	limit, joined := r.consumers[d.Consumer]
	inFlight := 0
	for _, other := range r.messages {
		if slices.Contains(other.holders, d.Consumer) {
			inFlight++
		}
		sameKey := r.m.Mode == KeyShared && m.message.Key != 0 && other.message.Key == m.message.Key
		if sameKey && len(other.holders) > 0 && other.holders[0] != d.Consumer {
			t.Fatalf("key %d is with the consumers %d and %d", m.message.Key, other.holders[0], d.Consumer)
		}
		// Every earlier message of the key must be acknowledged or in flight, unless it is delayed or a transaction is acknowledging it.
		pending := !other.done && len(other.holders) == 0 && other != r.committing
		if sameKey && pending && other.message.ID.Less(d.ID) && (other.message.Delay == 0 || other.failed > 0) {
			t.Fatalf("%v was delivered before %v of the same key", d.ID, other.message.ID)
		}
	}
	if !joined || inFlight > limit || inFlight != r.m.InFlight(d.Consumer) {
		t.Fatalf("consumer %d (joined: %v) has %d messages with a limit of %d; the machine says %d", d.Consumer, joined, inFlight, limit, r.m.InFlight(d.Consumer))
	}
	if r.m.Mode <= Failover && !r.mayReorder && m.message.Delay == 0 {
		if !r.lastDelivered.Less(d.ID) {
			t.Fatalf("%v was delivered after %v", d.ID, r.lastDelivered)
		}
		r.lastDelivered = d.ID
	}
}

func (r *model) markDone(t *rapid.T, m *modelMessage) {
	if err := r.m.Done(m.message.ID); err != nil {
		t.Fatal(err)
	}
	m.done, m.holders = true, nil
}

// drawInFlight returns a random message that a consumer holds, or nil if there is none.
func (r *model) drawInFlight(t *rapid.T) *modelMessage {
	var held []*modelMessage
	for _, m := range r.messages {
		if len(m.holders) > 0 && m != r.committing {
			held = append(held, m)
		}
	}
	if len(held) == 0 {
		return nil
	}
	return held[rapid.IntRange(0, len(held)-1).Draw(t, "held")]
}

func (r *model) acknowledge(t *rapid.T) {
	m := r.drawInFlight(t)
	if m == nil {
		return
	}
	if r.m.Mode > Failover || rapid.Bool().Draw(t, "one") {
		r.markDone(t, m)
		return
	}
	if err := r.m.DoneUpTo(m.message.ID); err != nil {
		t.Fatal(err)
	}
	for _, other := range r.messages {
		if number, ok := r.m.find(other.message.ID); !m.message.ID.Less(other.message.ID) && (!ok || r.m.at(number).state == done) {
			other.done, other.holders = true, nil
		}
	}
}

func (r *model) fail(t *rapid.T) {
	m := r.drawInFlight(t)
	if m == nil {
		return
	}
	if err := r.m.Fail(m.message.ID, time.Duration(rapid.IntRange(0, 5).Draw(t, "delay"))); err != nil {
		t.Fatal(err)
	}
	m.failed, m.holders, r.mayReorder = m.failed+1, nil, true
}

func (r *model) tick(t *rapid.T) {
	r.now += time.Duration(rapid.IntRange(1, 20).Draw(t, "time"))
	before := map[*modelMessage]bool{}
	for _, m := range r.messages {
		before[m] = len(m.holders) > 0
	}
	r.m.Tick(r.now)
	for _, m := range r.messages {
		if !before[m] || m == r.committing {
			continue
		}
		if number, ok := r.m.find(m.message.ID); ok && r.m.at(number).state != sent {
			if r.m.Timeout == 0 {
				t.Fatalf("%v timed out without a timeout", m.message.ID)
			}
			m.failed, m.holders, r.mayReorder = m.failed+1, nil, true
		}
	}
}

// prepareAck begins a transaction that acknowledges a message. The position that it will store counts the message as done.
func (r *model) prepareAck(t *rapid.T) {
	m := r.drawInFlight(t)
	if m == nil || r.committing != nil {
		return
	}
	if r.m.PrepareAck(m.holders[0]+1, m.message.ID) || !r.m.PrepareAck(m.holders[0], m.message.ID) || r.m.PrepareAck(m.holders[0], m.message.ID) {
		t.Fatalf("%v is held by %v; PrepareAck must succeed once, and only for the holder", m.message.ID, m.holders)
	}
	before := r.written
	m.done = true
	r.writePosition(t)
	r.pending, r.written, r.committing, m.done = r.written, before, m, false
}

// finishAck commits or aborts the pending transaction, at random.
func (r *model) finishAck(t *rapid.T) {
	if r.committing == nil {
		return
	}
	m, committed := r.committing, rapid.Bool().Draw(t, "committed")
	r.committing = nil
	r.m.FinishAck(m.message.ID, committed)
	if committed {
		m.done, m.holders = true, nil
		r.m.MarkStored(r.pending.change)
		r.disk, r.written = r.pending, r.pending
	} else {
		r.mayReorder = true // another consumer may have received the next message
	}
}

// writePosition takes the machine's position, and checks that it covers exactly the acknowledged messages. It does nothing
// while a transaction is storing a position.
func (r *model) writePosition(t *rapid.T) {
	if r.committing != nil {
		return
	}
	p, change := r.m.Position()
	read, err := DecodePosition(p.Append(nil))
	if err != nil || !reflect.DeepEqual(read, p) {
		t.Fatalf("%+v was read as %+v, %v", p, read, err)
	}
	r.written = snapshot{position: p, change: change}
	for _, m := range r.messages {
		at, left := slices.BinarySearchFunc(p.Left, m.message.ID, func(l Unacked, id ID) int { return l.ID.compare(id) })
		if done := !p.Upto.Less(m.message.ID) && !left; done != m.done || left && p.Left[at].Failed != m.failed {
			t.Fatalf("%v: done %v, failed %d times; the position is %+v", m.message.ID, m.done, m.failed, p)
		}
		r.written.messages = append(r.written.messages, *m)
	}
}

// sync makes the last written position durable.
func (r *model) sync(*rapid.T) {
	if r.committing != nil {
		return
	}
	r.disk = r.written
	r.m.MarkStored(r.disk.change)
}

// crash restarts the machine from the durable position.
func (r *model) crash(t *rapid.T) {
	if r.committing != nil && rapid.Bool().Draw(t, "committed") {
		r.disk = r.pending
	}
	r.committing = nil
	r.m = New(r.m.Config, r.disk.position)
	r.m.Tick(r.now)
	clear(r.consumers)
	r.disk.change, r.lastDelivered = 0, ID{}
	r.written = r.disk
	for i, m := range r.messages {
		if m.done, m.failed, m.holders = false, 0, nil; i < len(r.disk.messages) {
			m.done, m.failed = r.disk.messages[i].done, r.disk.messages[i].failed
		}
	}
}

// drain replaces all consumers with a single one, and checks that every remaining message gets delivered.
func (r *model) drain(t *rapid.T) {
	r.finishAck(t)
	for consumerID := range r.consumers {
		r.m.Leave(consumerID, false)
	}
	clear(r.consumers)
	for _, m := range r.messages {
		m.holders = nil
	}
	r.mayReorder = true
	if err := r.m.Join(1<<40, 3); err != nil {
		t.Fatal(err)
	}
	r.consumers[1<<40] = 3
	for round := 0; slices.ContainsFunc(r.messages, func(m *modelMessage) bool { return !m.done }); round++ {
		if round > 10*len(r.messages)+100 {
			t.Fatalf("messages are left behind: %+v", r.m.items)
		}
		r.writePosition(t)
		r.sync(t)
		r.now += 50
		r.m.Tick(r.now)
		r.read(t)
		r.deliver(t)
		for _, m := range r.messages {
			if len(m.holders) > 0 {
				r.markDone(t, m)
			}
		}
	}
}

func TestMachine(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := Config{
			Mode: Mode(rapid.IntRange(0, 3).Draw(t, "mode")), Timeout: time.Duration(rapid.SampledFrom([]int{0, 0, 15, 40}).Draw(t, "timeout")),
			Backoff: 2, MaxBackoff: 30, Attempts: uint16(rapid.IntRange(0, 3).Draw(t, "attempts")), Window: rapid.IntRange(1, 12).Draw(t, "window"),
		}
		r := &model{t: t, m: New(c, Position{}), consumers: map[uint64]int{}}
		t.Repeat(map[string]func(*rapid.T){
			"publish": r.publish, "publish more": r.publish, "read": r.read, "read more": r.read, "join": r.join, "leave": r.leave, "allow": r.allow,
			"deliver": r.deliver, "deliver more": r.deliver, "acknowledge": r.acknowledge, "acknowledge more": r.acknowledge,
			"fail": r.fail, "tick": r.tick, "write": r.writePosition, "sync": r.sync, "prepareAck": r.prepareAck, "end": r.finishAck, "crash": r.crash,
		})
		r.drain(t)
	})
}

// deliverAll takes all available deliveries, and returns their batch numbers by consumer.
func deliverAll(m *Machine) map[uint64][]uint64 {
	got := map[uint64][]uint64{}
	for d, ok := m.Next(); ok; d, ok = m.Next() {
		got[d.Consumer] = append(got[d.Consumer], d.ID.Number)
	}
	return got
}

// offerKeys offers m one new message for each key.
func offerKeys(m *Machine, keys ...uint64) {
	_, after, _ := m.Wanted()
	var list []Message
	for i, key := range keys {
		list = append(list, Message{ID: ID{Number: after.Number + uint64(i) + 1}, Key: key})
	}
	m.Offer(list)
}

func TestSharedModeSpreadsMessagesOverConsumers(t *testing.T) {
	t.Parallel()
	m := New(Config{Mode: Shared, Window: 10}, Position{})
	for c := range uint64(3) {
		if err := m.Join(c, 2); err != nil {
			t.Fatal(err)
		}
	}
	offerKeys(m, 0, 0, 0, 0, 0, 0, 0)
	if got := deliverAll(m); len(got[0]) != 2 || len(got[1]) != 2 || len(got[2]) != 2 {
		t.Errorf("delivered %v", got)
	}
}

func TestTakeoverKeepsOrder(t *testing.T) {
	t.Parallel()
	m := New(Config{Mode: Failover, Window: 10}, Position{})
	offerKeys(m, 0, 0, 0, 0, 0)
	for c, want := range [][]uint64{{1, 2, 3, 4, 5}, {1, 2}, {1, 2, 3, 4, 5}} {
		if err := m.Join(uint64(c), len(want)); err != nil {
			t.Fatal(err)
		}
		if got := deliverAll(m); !slices.Equal(got[uint64(c)], want) {
			t.Errorf("consumer %d received %v", c, got)
		}
		m.Leave(uint64(c), false)
	}
}

// A key stays with its consumer while it has messages in flight, even if other consumers join.
func TestKeyStaysWithItsConsumerWhileInFlight(t *testing.T) {
	t.Parallel()
	m := New(Config{Mode: KeyShared, Window: 100}, Position{})
	if err := m.Join(1, 50); err != nil {
		t.Fatal(err)
	}
	keys := []uint64{1, 2, 3, 4, 5, 6, 7, 8}
	offerKeys(m, append(keys, keys...)...)
	deliverAll(m)
	if err := m.Join(2, 50); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(8) {
		if err := m.Done(ID{Number: i + 1}); err != nil {
			t.Fatal(err)
		}
	}
	offerKeys(m, keys...)
	if got := deliverAll(m); len(got[1]) != 8 {
		t.Errorf("while a message of each key is with consumer 1: %v", got)
	}
	for i := range uint64(16) {
		if err := m.Done(ID{Number: i + 9}); err != nil {
			t.Fatal(err)
		}
	}
	offerKeys(m, keys...)
	if got := deliverAll(m); len(got[1]) == 0 || len(got[2]) == 0 {
		t.Errorf("afterwards: %v", got)
	}
}

func TestInvalidAcknowledgementsAreRejected(t *testing.T) {
	t.Parallel()
	m := New(Config{Mode: Shared, Window: 10}, Position{})
	m.Offer([]Message{{ID: ID{1, 0}}, {ID: ID{1, 1}}})
	if err := m.Join(1, 1); err != nil {
		t.Fatal(err)
	}
	if d, ok := m.Next(); !ok || d.ID != (ID{1, 0}) {
		t.Fatalf("delivered %+v, %v", d, ok)
	}
	for what, err := range map[string]error{
		"a message that waits":   m.Done(ID{1, 1}),
		"a message that is none": m.Done(ID{9, 0}),
		"a failure of the same":  m.Fail(ID{1, 1}, 0),
	} {
		if !errors.Is(err, ErrUndelivered) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if err := m.DoneUpTo(ID{1, 0}); !errors.Is(err, ErrCumulative) {
		t.Errorf("cumulative: %v", err)
	}
	if err := cmp.Or(m.Done(ID{1, 0}), m.Done(ID{1, 0})); err != nil {
		t.Errorf("a repeated acknowledgement: %v", err)
	}
}

func FuzzPosition(f *testing.F) {
	p := Position{Upto: ID{9, 2}, Left: []Unacked{{ID{3, 0}, 1}, {ID{3, 4}, 0}, {ID{9, 0}, 700}}}
	f.Add(p.Append(nil))
	f.Add([]byte{positionVersion, 0, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := DecodePosition(b)
		if err != nil {
			return
		}
		if again, err := DecodePosition(p.Append(nil)); err != nil || !reflect.DeepEqual(again, p) {
			t.Errorf("%x: %+v, again %+v, %v", b, p, again, err)
		}
		if len(p.Left) > len(b) || bytes.Equal(b, nil) {
			t.Errorf("%x: %d messages left", b, len(p.Left))
		}
	})
}

// BenchmarkShared delivers and acknowledges messages of a busy subscription.
func BenchmarkShared(b *testing.B) {
	m := New(Config{Mode: Shared, Timeout: time.Second, Window: 10_000}, Position{})
	for c := range uint64(10) {
		if err := m.Join(c, 100); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	next, batch := uint64(0), make([]Message, 0, 10_000)
	for i := 0; i < b.N; {
		_, _, limit := m.Wanted()
		for batch = batch[:0]; len(batch) < limit; next++ {
			batch = append(batch, Message{ID: ID{Number: next + 1}})
		}
		m.Offer(batch)
		for d, ok := m.Next(); ok; d, ok = m.Next() {
			if err := m.Done(d.ID); err != nil {
				b.Fatal(err)
			}
			i++
		}
	}
}

func TestDeadLetteringOfALoadedMessageIsRetried(t *testing.T) {
	t.Parallel()
	m, id := New(Config{Attempts: 2, Window: 4}, Position{}), ID{Number: 1}
	m.Offer([]Message{{ID: id, Failed: 2}})
	for attempt := range 3 {
		if d, ok := m.Next(); !ok || !d.Dead || d.ID != id {
			t.Fatalf("attempt %d: %+v, %v, want the dead message", attempt, d, ok)
		}
		if err := m.Fail(id, time.Second); err != nil {
			t.Errorf("attempt %d: %v", attempt, err)
		}
		m.MarkStored(m.Change())
	}
	if err := m.Done(id); err != nil || m.HasExhausted() {
		t.Errorf("the message is not done: %v", err)
	}
}
