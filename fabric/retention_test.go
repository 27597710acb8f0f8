package fabric_test

import (
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// readPosition returns the stored position (consumer offset) of a stream's reader.
func readPosition(t testing.TB, v *fabric.View, stream, name string) (found fabric.Position) {
	t.Helper()
	in, _ := v.Collection(stream)
	if err := v.Positions(in, func(p fabric.Position) bool {
		if p.Name == name {
			found = p
		}
		return true
	}); err != nil {
		t.Fatal(err)
	}
	return found
}

func (r *replica) publish(stream string, payloads ...string) {
	r.t.Helper()
	if _, err := r.try(fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: stream, Batch: batchOf(payloads...)}}}); err != nil {
		r.t.Fatal(err)
	}
	r.seal()
	r.sync()
}

// storePosition records that the named reader has consumed all batches below number. Nil data deletes the position.
func (r *replica) storePosition(stream, name string, number uint64, data []byte) {
	r.t.Helper()
	if _, err := r.try(fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: stream, Name: name, FirstNeeded: number, Data: data}}}); err != nil {
		r.t.Fatal(err)
	}
	r.seal()
	r.sync()
}

// A stalled reader delays the deletion of messages up to twice the retention. After that they count as skipped.
func TestRetentionWaitsForReaders(t *testing.T) {
	t.Parallel()
	for _, local := range []bool{false, true} {
		r := newReplica(t, "r", 1)
		r.found() // creates the fabric
		r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Local: local, Stream: &fabric.StreamSpec{Retention: time.Hour}}, nil))
		r.publish("s", "a", "b")
		r.publish("s", "c")
		r.publish("s", "d", "e", "f")
		r.storePosition("s", "fast", 4, []byte("f"))
		r.storePosition("s", "slow", 2, []byte("s"))
		expectAfter := func(age time.Duration, want ...string) *fabric.View {
			t.Helper()
			r.wall = wallBase + age.Milliseconds()
			r.renew()              // lets the replica issue timestamps at the new time
			r.learn([]*replica{r}) // updates what it knows to be replicated everywhere
			r.upkeep()             // runs background maintenance, which applies the retention
			v := r.core.NewView(r.wall)
			t.Cleanup(func() { _ = v.Close() })
			if got := readStream(t, v, "s", 0); !slices.Equal(got, want) {
				t.Fatalf("after %s there are %q, want %q", age, got, want)
			}
			if n, err := v.Count("s"); n != int64(len(want)) || err != nil {
				t.Errorf("after %s the count is %d, %v", age, n, err)
			}
			return v
		}
		expectAfter(59*time.Minute, "1:a", "1:b", "2:c", "3:d", "3:e", "3:f") // batch number:payload; each publish is one batch
		expectAfter(70*time.Minute, "2:c", "3:d", "3:e", "3:f")
		expectAfter(119*time.Minute, "2:c", "3:d", "3:e", "3:f")
		v := expectAfter(130 * time.Minute)
		if fast, slow := readPosition(t, v, "s", "fast"), readPosition(t, v, "s", "slow"); fast.Skipped != 0 || slow.Skipped != 4 || string(slow.Data) != "s" {
			t.Errorf("skipped: %+v, %+v", fast, slow)
		}
		r.crash()
		r.publish("s", "g")
		expectAfter(131*time.Minute, "4:g")
		r.storePosition("s", "slow", 0, nil)
		v = expectAfter(3*time.Hour+20*time.Minute, "4:g")
		if slow := readPosition(t, v, "s", "slow"); slow.Name != "" {
			t.Errorf("a removed position is %+v", slow)
		}
		r.storePosition("s", "fast", 5, []byte("f"))
		expectAfter(3*time.Hour + 21*time.Minute)
	}
}

// Batch numbers are not reused after a truncation removes only the highest-numbered batch and the location restarts.
func TestBatchNumbersAreNotReused(t *testing.T) {
	t.Parallel()
	a, b, c := newReplica(t, "a", 1), newReplica(t, "b", 2), newReplica(t, "c", 3)
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{}}, nil))
	a.join(b, c)
	for i, r := range []*replica{b, c, a} {
		r.wall += int64(i+1) * 1000
		r.renew()
	}
	a.publish("s", "late")
	b.publish("s", "early")
	c.do(func() error { _, err := c.core.Truncate("s", c.wall); return err })
	a.pull(b, b.self, 100)
	bounds := func(what string, want ...string) {
		t.Helper()
		v := a.core.NewView(a.wall)
		defer func() { _ = v.Close() }()
		in, _ := v.Collection("s")
		if _, next, err := v.Bounds(in); next != 3 || err != nil {
			t.Errorf("%s, the next batch is %d, %v, want 3", what, next, err)
		}
		if got := readStream(t, v, "s", 0); !slices.Equal(got, want) {
			t.Errorf("%s, there are %q, want %q", what, got, want)
		}
	}
	bounds("at first", "1:late", "2:early")
	a.pull(c, c.self, 100)
	a.upkeep()
	bounds("after the truncation", "1:late")
	a.crash()
	bounds("after a restart", "1:late")
	a.publish("s", "new")
	v := a.core.NewView(a.wall)
	defer func() { _ = v.Close() }()
	if got := readStream(t, v, "s", 3); !slices.Equal(got, []string{"3:new"}) {
		t.Errorf("a reader that has consumed two batches gets %q", got)
	}
}

// Reader positions are local: a snapshot neither carries them to a new location nor deletes those of an existing one.
func TestPositionsStayAtTheirLocation(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{}}, nil))
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "own", Type: 2, Local: true, Stream: &fabric.StreamSpec{}}, nil))
	a.publish("s", "one")
	a.storePosition("s", "reader", 2, []byte("of a"))
	a.join(b)
	v := b.core.NewView(b.wall)
	if got, p := readStream(t, v, "s", 0), readPosition(t, v, "s", "reader"); !slices.Equal(got, []string{"1:one"}) || p.Name != "" {
		t.Errorf("the copy has %q and the position %+v", got, p)
	}
	if _, there := v.Collection("own"); there {
		t.Error("the copy has a local stream")
	}
	_ = v.Close()

	b.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "own", Type: 2, Local: true, Stream: &fabric.StreamSpec{}}, nil))
	b.publish("own", "mine")
	b.storePosition("own", "reader", 2, []byte("local"))
	b.storePosition("s", "reader", 2, []byte("of b"))
	a.publish("s", "two")
	exchange([]*replica{a, b})
	b.take(a) // installs a snapshot of a
	v = b.core.NewView(b.wall)
	defer func() { _ = v.Close() }()
	if got := readStream(t, v, "s", 0); !slices.Equal(got, []string{"1:one", "2:two"}) {
		t.Errorf("after a copy over it, b has %q", got)
	}
	if got := readStream(t, v, "own", 0); !slices.Equal(got, []string{"1:mine"}) {
		t.Errorf("after a copy over it, the local stream has %q", got)
	}
	if p := readPosition(t, v, "s", "reader"); string(p.Data) != "of b" || p.FirstNeeded != 0 {
		t.Errorf("the position is %+v", p)
	}
	if p := readPosition(t, v, "own", "reader"); string(p.Data) != "local" || p.FirstNeeded != 2 {
		t.Errorf("the position in the local stream is %+v", p)
	}
	if err := b.schema(fabric.DropCollection("own")); err != nil {
		t.Fatal(err)
	}
	b.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "own", Type: 2, Local: true, Stream: &fabric.StreamSpec{}}, nil))
	again := b.core.NewView(b.wall)
	defer func() { _ = again.Close() }()
	if got, p := readStream(t, again, "own", 0), readPosition(t, again, "own", "reader"); len(got) > 0 || p.Name != "" {
		t.Errorf("made anew, the stream has %q and the position %+v", got, p)
	}
}

// After a snapshot is installed, expired messages count as skipped for a new reader, but not for one that had consumed them.
func TestConsumedMessagesAreNotCountedAsSkippedAfterSnapshot(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{Retention: time.Hour}}, nil))
	a.publish("s", "one", "two")
	a.join(b)
	b.storePosition("s", "done", 2, []byte("d"))
	exchange([]*replica{a, b})
	b.take(a)
	b.storePosition("s", "new", 0, []byte("n"))
	for _, r := range []*replica{a, b} {
		r.wall += 3 * time.Hour.Milliseconds()
		r.renew()
	}
	exchange([]*replica{a, b})
	b.learn([]*replica{a, b})
	b.upkeep()
	v := b.core.NewView(b.wall)
	defer func() { _ = v.Close() }()
	if got := readStream(t, v, "s", 0); len(got) > 0 {
		t.Errorf("after three hours there are %q", got)
	}
	if done, fresh := readPosition(t, v, "s", "done"), readPosition(t, v, "s", "new"); done.Skipped != 0 || fresh.Skipped != 2 {
		t.Errorf("skipped: %+v, %+v", done, fresh)
	}
}

// Background maintenance deletes truncated messages in a sweep of several rounds. A second truncation must restart the sweep,
// because it also removes the first message, which the sweep has already passed and kept.
func TestSecondTruncationRestartsTheSweep(t *testing.T) {
	t.Parallel()
	a := newReplicaWithLongTruncation(t)
	a.do(func() error { _, err := a.core.Upkeep(a.wall); return err })
	a.do(func() error { _, err := a.core.Truncate("s", a.wall); return err })
	a.upkeep()
	if n := a.count("s"); n != 0 {
		t.Errorf("the count is %d, want 0", n)
	}
}

// A truncation keeps a message with a later stamp, even if that message arrived before the truncated ones.
// It must remain the stream's first message when the deletion takes several maintenance rounds.
func TestLongTruncationKeepsTrackOfLaterMessage(t *testing.T) {
	t.Parallel()
	a := newReplicaWithLongTruncation(t)
	a.upkeep()
	if n := a.count("s"); n != 1 {
		t.Fatalf("the count is %d after the first truncation, want 1", n)
	}
	a.do(func() error { _, err := a.core.Truncate("s", a.wall); return err })
	a.upkeep()
	if n := a.count("s"); n != 0 {
		t.Errorf("the count is %d after the second truncation, want 0", n)
	}
}

// newReplicaWithLongTruncation returns a replica whose stream "s" holds one message that a pending truncation keeps,
// followed by 600 that it deletes.
func newReplicaWithLongTruncation(t *testing.T) *replica {
	t.Helper()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{}}, nil))
	a.join(b)
	a.wall += 1000
	a.renew()
	a.publish("s", "late")
	for range 600 { // more batches than one maintenance round deletes
		b.publish("s", "early")
	}
	b.do(func() error { _, err := b.core.Truncate("s", b.wall); return err })
	exchange([]*replica{a, b})
	return a
}

func (r *replica) collectionNamed(name string) *fabric.Collection {
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	coll, _ := v.Collection(name)
	return coll
}

func TestRemoteTruncationWakesReaders(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{}}, nil))
	a.publish("s", "early")
	a.join(b)
	coll := b.collectionNamed("s")
	changed := b.core.Streams().Watch(coll)
	a.do(func() error { _, err := a.core.Truncate("s", a.wall); return err })
	exchange([]*replica{a, b})
	select {
	case <-changed:
	default:
		t.Error("the truncation woke no reader")
	}
	if got, want := b.core.Streams().RecentTruncation(coll), a.core.Streams().RecentTruncation(a.collectionNamed("s")); got != want || got.IsZero() {
		t.Errorf("the truncation has the stamp %s, want %s", got, want)
	}
}

// Earlier versions could leave a batch before Head.First, where neither retention nor a later truncation deleted it.
func TestUpkeepRepairsHeadThatPassedABatch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name                    string
		compact, truncatedAgain bool
		want, wantExpired       int64
	}{
		{name: "kept", want: 1},
		{name: "truncated again", truncatedAgain: true},
		{name: "compacted", compact: true, want: 1, wantExpired: 1},
		{name: "compacted and truncated again", compact: true, truncatedAgain: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a := newReplicaWithLongTruncation(t)
			a.setCompaction("s", c.compact)
			a.upkeep()
			coll := a.collectionNamed("s")
			log := messages.Log{Keys: layout.NewKeys(3), Collection: coll.Number}
			head, err := log.Head(a.db)
			if err != nil {
				t.Fatal(err)
			}
			head.First = head.Next
			put, batch := log.SetHead(head), a.db.NewBatch()
			batch.Set(put.Key, put.Value)
			if _, err := a.db.Apply(batch); err != nil {
				t.Fatal(err)
			}
			if c.truncatedAgain {
				a.do(func() error { _, err := a.core.Truncate("s", a.wall); return err })
				a.upkeep()
			}
			a.open()
			a.renew()
			backlog := func() int64 {
				v := a.core.NewView(a.wall)
				defer func() { _ = v.Close() }()
				counts, err := fabric.MessageCount{Selections: []messages.Selection{{}}}.Run(v, coll)
				if err != nil {
					t.Fatal(err)
				}
				return counts[0]
			}
			backlog() // fills the counter's cache before the repair
			if a.upkeep(); a.count("s") != c.want || backlog() != c.want {
				t.Errorf("the count is %d and the backlog %d, want %d", a.count("s"), backlog(), c.want)
			}
			a.wall += (7 * 24 * time.Hour).Milliseconds()
			a.renew()
			if a.upkeep(); a.count("s") != c.wantExpired {
				t.Errorf("the count is %d after the retention, want %d", a.count("s"), c.wantExpired)
			}
		})
	}
}
