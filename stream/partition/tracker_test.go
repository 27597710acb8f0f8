package partition_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// pair is a fabric at two locations, which replicate only when the test calls replicate.
type pair struct {
	t          *testing.T
	fabrics    [2]*fabric.Fabric
	origins    [2]clock.Origin
	replicated [2]clock.Time // the time up to which each location's log has been copied to the other
}

func newPair(t *testing.T) *pair {
	p := &pair{t: t}
	for i := range p.fabrics {
		f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		p.fabrics[i] = f
	}
	p.origins[0] = 1
	p.must(p.fabrics[0].Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a", Address: "a:1"}))
	_, err := p.fabrics[0].CreateCollection(t.Context(), fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{Retention: time.Hour}}, nil)
	p.must(err)
	p.origins[1] = p.fabrics[0].Core().Members().NextOrigin()
	p.must(p.fabrics[0].AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: p.origins[1], Name: "b", Address: "b:1"}))
	s, err := p.fabrics[0].OpenSnapshot(t.Context())
	p.must(err)
	for i, last := 0, false; !last; i++ {
		var data []byte
		data, last, err = s.Chunk(i)
		p.must(err)
		p.must(p.fabrics[1].InstallChunk(fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, data, last, s.Vector(), p.origins[1]))
	}
	p.must(s.Close())
	p.replicated[0] = p.fabrics[1].Seen().At(1)
	return p
}

func (p *pair) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// publish publishes one batch at location i. Each message has its index as its key.
func (p *pair) publish(i, messages int) {
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, messages)
	for k := range messages {
		batch = codec.AppendMessage(batch, &codec.Message{Key: []byte(strconv.Itoa(k)), Payload: []byte("m")})
	}
	_, err := p.fabrics[i].Commit(p.t.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batch}}})
	p.must(err)
}

// replicate applies the new log entries of location i at the other location.
func (p *pair) replicate(i int) {
	from, to := p.fabrics[i], p.fabrics[1-i]
	after := p.replicated[i]
	data, _, err := from.ReadLog(p.origins[i], after, 1<<20)
	p.must(err)
	if len(data) == 0 {
		return
	}
	past, err := from.Past(p.origins[i], after)
	p.must(err)
	batch, err := codec.DecodeBatch(data, past)
	p.must(err)
	refused, err := to.ApplyRemote(batch.Entries)
	if p.must(err); len(refused) > 0 {
		p.t.Fatal(refused)
	}
	p.replicated[i] = batch.Entries[len(batch.Entries)-1].Stamp.Time
}

// message is a stream message. Its stamp is the same everywhere, but its id is local to the location that read it.
type message struct {
	stamp clock.Stamp
	id    subscription.ID
	key   []byte
}

func (m *message) name() string { return fmt.Sprint(m.stamp, "-", m.id.Index) }

func readMessages(v *fabric.View, coll *fabric.Collection) (out []message) {
	_ = v.Batches(coll, 0, func(b fabric.Batch) bool {
		r, m := codec.ReadMessages(append([]byte(nil), b.Data...)), codec.Message{}
		for i := uint32(0); r.Next(&m); i++ {
			out = append(out, message{b.Stamp, subscription.ID{Number: b.Number, Index: i}, m.Key})
		}
		return true
	})
	return out
}

// TestPartitionsMove moves a partition between two locations that receive messages in different orders. From the checkpoint,
// each must learn exactly which messages the other has acknowledged.
func TestPartitionsMove(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			p, rng := newPair(t), rand.New(rand.NewPCG(seed, 2))
			all := partition.All([]int{1, 0, partition.KeyGroups}[seed%3], p.origins[:])
			part := all[rng.IntN(len(all))]
			attempts := map[string]uint16{} // failed attempts of unacknowledged messages
			done := map[string]bool{}
			var checkpoint partition.Checkpoint
			for range 12 {
				owner := rng.IntN(2)
				p.replicate(1 - owner) // a new owner has all writes of the previous one
				checkpoint = p.handle(rng, owner, part, checkpoint, done, attempts)
			}
		})
	}
}

// handle consumes random messages of a partition at the location owner, starting from the checkpoint r, and returns the new
// checkpoint. done and attempts are the expected state, which it checks and updates.
func (p *pair) handle(rng *rand.Rand, owner int, part partition.Partition, r partition.Checkpoint, done map[string]bool, attempts map[string]uint16) partition.Checkpoint {
	f := p.fabrics[owner]
	coll, _ := f.Collection("s")
	v := f.View()
	tracker, position, failed, err := partition.Begin(v, coll, part, r)
	p.must(err)
	for _, m := range readMessages(v, coll) {
		if want := part.Contains(m.stamp.Origin, m.key) && !done[m.name()]; tracker.Wanted(m.stamp, m.id.Index, m.key) != want {
			p.t.Fatalf("%s is wanted: %v", m.name(), !want)
		}
		if !done[m.name()] && failed[m.id] != attempts[m.name()] {
			p.t.Fatalf("%s has %d failed attempts, want %d", m.name(), failed[m.id], attempts[m.name()])
		}
		if tracker.Wanted(m.stamp, m.id.Index, m.key) && !position.Upto.Less(m.id) {
			p.t.Fatalf("%s comes before the position %v", m.name(), position)
		}
	}
	p.must(v.Close())
	current := tracker
	for range 4 {
		p.publish(rng.IntN(2), 1+rng.IntN(4))
		if rng.IntN(2) == 0 {
			p.replicate(1 - owner)
		}
		v := f.View()
		var ahead []message
		for _, m := range readMessages(v, coll) {
			if position.Upto.Less(m.id) {
				ahead = append(ahead, m)
			}
		}
		for _, m := range readMessages(v, coll) { // acknowledge some messages that were left unacknowledged earlier
			i := slices.IndexFunc(position.Left, func(l subscription.Unacked) bool { return l.ID == m.id })
			if i >= 0 && rng.IntN(3) == 0 {
				done[m.name()] = true
				position.Left = slices.Delete(position.Left, i, i+1)
			}
		}
		if len(ahead) > 0 {
			upto := rng.IntN(len(ahead))
			for _, m := range ahead[:upto+1] {
				switch position.Upto = m.id; {
				case !tracker.Wanted(m.stamp, m.id.Index, m.key):
				case rng.IntN(3) == 0:
					attempts[m.name()] += uint16(rng.IntN(2))
					position.Left = append(position.Left, subscription.Unacked{ID: m.id, Failed: attempts[m.name()]})
				default:
					done[m.name()] = true
				}
			}
		}
		r, current, err = current.Advance(v, coll, &position)
		p.must(err)
		for _, m := range readMessages(v, coll) {
			if !part.Contains(m.stamp.Origin, m.key) {
				continue
			}
			if got, tries := r.IsHandled(m.stamp, m.id.Index); got != done[m.name()] || !got && tries != attempts[m.name()] {
				p.t.Fatalf("%s is done: %v, after %d attempts; want %v, %d", m.name(), got, tries, done[m.name()], attempts[m.name()])
			}
		}
		p.must(v.Close())
	}
	data := codec.AppendCheckpoint(nil, &r)
	if r, err = codec.DecodeCheckpoint(data); err != nil {
		p.t.Fatal(err)
	}
	return r
}

// After a seek, the cursor's version vector Done must cover exactly the batches before the new position, from both publishing
// locations. With the large size, the batches after the position exceed what a seek reads ahead.
func TestSeekCoversTheEarlierBatchesOfEachOrigin(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 512 << 10} {
		p := newPair(t)
		for _, i := range []int{1, 0, 1, 0} {
			p.publish(i, 1)
			p.replicate(i)
		}
		batch := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &codec.Message{Payload: make([]byte, size)})
		for range 9 {
			_, err := p.fabrics[0].Commit(t.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batch}}})
			p.must(err)
		}
		p.publish(1, 1)
		p.replicate(1)
		c := stream.NewLog(p.fabrics[0], "s", "").Cursor("mail")
		v, coll, err := c.Open()
		p.must(err)
		all := readMessages(v, coll)
		for start := range all {
			p.must(c.Seek(v, coll, fmt.Sprint("latest-", len(all)-start)))
			for i, m := range all {
				if covered := c.Done.Covers(m.stamp); covered != (i < start) {
					t.Fatalf("size %d, start %d: message %d is covered: %t", size, start, i, covered)
				}
			}
		}
		p.must(v.Close())
	}
}

// A reader was in the middle of a batch that an eviction has discarded. It must still want the rest when that is published again.
func TestDiscardedMessagesStayPending(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	f, lost := p.fabrics[0], clock.Stamp{Origin: p.origins[1], Time: 5}
	p.must(f.AppendMember(t.Context(), member.Change{Kind: member.Evict, Origin: lost.Origin}))
	p.must(f.AppendMember(t.Context(), member.Change{Kind: member.End, Origin: lost.Origin}))
	p.publish(0, 1)
	v := f.View()
	defer func() { _ = v.Close() }()
	coll, _ := v.FindStream("s")
	start := partition.Checkpoint{Done: clock.Vector{}.With(lost.Origin, lost.Time), Pending: []fabric.MessageRun{{Stamp: lost, First: 1, Last: 1}}}
	tracker, _, _, err := partition.Begin(v, coll, partition.Whole(), start)
	p.must(err)
	stored, _, err := tracker.Advance(v, coll, &subscription.Position{Upto: subscription.Before(2)})
	p.must(err)
	tracker, _, _, err = partition.Begin(v, coll, partition.Whole(), stored)
	p.must(err)
	if !tracker.HasHandled([]messages.ID{{Stamp: lost}}) || tracker.HasHandled([]messages.ID{{Stamp: lost, Index: 1}}) {
		t.Errorf("want only the first message handled in %+v", stored)
	}
}
