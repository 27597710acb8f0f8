package fabric_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// setRetention changes the retention of a stream.
func (r *replica) setRetention(stream string, retention time.Duration, wall int64) {
	r.t.Helper()
	r.mustSchema(fabric.SetStream(stream, fabric.StreamChange{Retention: &retention}, wall))
}

// setCompaction turns the compaction of a stream on or off.
func (r *replica) setCompaction(stream string, on bool) {
	r.t.Helper()
	r.mustSchema(fabric.SetStream(stream, fabric.StreamChange{Compact: &on}, r.wall))
}

// keyedMessage is a message of a compacted stream, which keeps the latest message of each key beyond its retention. An empty payload is a tombstone.
type keyedMessage struct {
	stamp        clock.Stamp
	index        uint32
	key, payload string
}

func (m *keyedMessage) less(o *keyedMessage) bool {
	return m.stamp.Less(o.stamp) || m.stamp == o.stamp && m.index < o.index
}

func (r *replica) publishKeyed(stream string, list ...keyedMessage) []keyedMessage {
	r.t.Helper()
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, len(list))
	for _, m := range list {
		batch = codec.AppendMessage(batch, &codec.Message{Key: []byte(m.key), Payload: []byte(m.payload)})
	}
	receipt, err := r.try(fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: stream, Batch: batch}}})
	if err != nil {
		r.t.Fatal(err)
	}
	for i := range list {
		list[i].stamp, list[i].index = receipt.Stamp, uint32(i)
	}
	r.seal()
	r.sync()
	return list
}

// keyedMessages reads a stream.
func (r *replica) keyedMessages(stream string) (out []keyedMessage) {
	r.t.Helper()
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	in, _ := v.Collection(stream)
	err := v.Batches(in, 0, func(b fabric.Batch) bool {
		if n, found, err := v.BatchOf(in, b.Stamp); n != b.Number || !found || err != nil {
			r.t.Errorf("%s: batch %d of %s is found as %d, %v, %v", r.name, b.Number, b.Stamp, n, found, err)
		}
		list, m := codec.ReadMessages(b.Data), codec.Message{}
		for i := b.First; list.Next(&m); i++ {
			out = append(out, keyedMessage{b.Stamp, i, string(m.Key), string(m.Payload)})
		}
		return true
	})
	if err != nil {
		r.t.Fatal(err)
	}
	if n, err := v.Count(stream); n != int64(len(out)) || err != nil {
		r.t.Errorf("%s counts %d messages, %v; it shows %d", r.name, n, err, len(out))
	}
	return out
}

// latestPayloads returns the last payload of each key, omitting keys that end in a tombstone.
func latestPayloads(list []keyedMessage) map[string]string {
	last := map[string]keyedMessage{}
	for _, m := range list {
		if old, ok := last[m.key]; m.key != "" && (!ok || old.less(&m)) {
			last[m.key] = m
		}
	}
	out := map[string]string{}
	for key, m := range last {
		if m.payload != "" {
			out[key] = m.payload
		}
	}
	return out
}

const maxClockSkewMs = 2000 // in a compactWorld

// compactWorld is a randomized model test: it holds replicas that publish to one compacted stream, and a record of all published messages.
type compactWorld struct {
	t           *testing.T
	rng         *rand.Rand
	all         []*replica
	sent        []keyedMessage
	truncations []clock.Stamp // the stamp of each truncation
	retention   int64
	deleted     int
}

func (w *compactWorld) publish(r *replica) {
	n := 1 + w.rng.IntN(4)
	if w.rng.IntN(25) == 0 {
		n = 700 // large enough that the batch is split before it is compacted
	}
	list := make([]keyedMessage, n)
	for i := range list {
		list[i].payload = fmt.Sprint(len(w.sent) + i)
		if w.rng.IntN(8) > 0 {
			list[i].key = fmt.Sprint("k", w.rng.IntN(9))
		}
		if w.rng.IntN(4) == 0 {
			list[i].payload = ""
		}
	}
	w.sent = append(w.sent, r.publishKeyed("s", list...)...)
}

// check compares a replica's stream with the published messages that its version vector covers.
func (w *compactWorld) check(r *replica) {
	w.t.Helper()
	seen := r.core.Progress(r.wall).Vector
	var cut clock.Stamp
	for _, stamp := range w.truncations {
		if seen.Covers(stamp) && cut.Less(stamp) {
			cut = stamp
		}
	}
	want := slices.DeleteFunc(slices.Clone(w.sent), func(m keyedMessage) bool { return !seen.Covers(m.stamp) || m.stamp.Less(cut) })
	got := r.keyedMessages("s")
	present := map[keyedMessage]bool{}
	for _, m := range got {
		if present[m] {
			w.t.Errorf("%s shows %+v twice", r.name, m)
		}
		present[m] = true
	}
	for _, m := range want {
		if young := r.wall-m.stamp.Time.Millis() < w.retention-maxClockSkewMs-4000; young && !present[m] {
			w.t.Errorf("%s lacks %+v, which is within the retention", r.name, m)
		}
		if !present[m] {
			w.deleted++
		}
		delete(present, m)
	}
	for m := range present {
		w.t.Errorf("%s shows %+v, which it should not have", r.name, m)
	}
	if have, want := latestPayloads(got), latestPayloads(want); !maps.Equal(have, want) {
		w.t.Errorf("%s: the stream gives %v, want %v", r.name, have, want)
	}
}

func (w *compactWorld) step() {
	r := w.all[w.rng.IntN(len(w.all))]
	for _, o := range w.all {
		r.wall = max(r.wall, o.wall-maxClockSkewMs)
	}
	r.wall += int64(w.rng.IntN(4000))
	switch n := w.rng.IntN(100); {
	case n < 35:
		w.publish(r)
	case n < 55:
		if o := w.all[w.rng.IntN(len(w.all))]; r != o {
			r.pull(o, w.all[w.rng.IntN(len(w.all))].self, 1+w.rng.IntN(20))
		}
	case n < 80:
		r.learn(w.all) // r learns which writes all replicas have
		r.upkeep()
	case n < 81 && len(w.truncations) < 2 && len(w.sent) < 1000:
		r.do(func() error {
			stamp, err := r.core.Truncate("s", r.wall)
			w.truncations = append(w.truncations, stamp)
			return err
		})
	case n < 85:
		r.crash()
	case n < 87:
		from := w.all[w.rng.IntN(len(w.all))]
		if exchange([]*replica{from, r}); from != r && from.core.Progress(from.wall).Vector.Dominates(r.core.Progress(r.wall).Vector) {
			r.take(from) // r installs a snapshot of from
			r.sync()
		}
	case n < 89: // never shorter than at first, which check relies on
		now := int64(0)
		for _, r := range w.all {
			now = max(now, r.wall)
		}
		r.setRetention("s", time.Duration(w.retention*(1+w.rng.Int64N(2)))*time.Millisecond, now)
	default:
		w.check(r)
	}
}

// expireAll advances time until every message that can be deleted has been deleted.
func (w *compactWorld) expireAll() {
	for range 4 {
		at := int64(0)
		for _, r := range w.all {
			at = max(at, r.wall)
		}
		for _, r := range w.all {
			r.wall = at + 3*w.retention
			r.renew()
		}
		exchange(w.all)
		for _, r := range w.all {
			r.learn(w.all)
			r.upkeep()
		}
	}
}

// TestCompaction checks that every replica always keeps the latest value of each key, and eventually nothing else.
func TestCompaction(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for seed := range testsize.Of[uint64](9, 25) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := &compactWorld{t: t, rng: rand.New(rand.NewPCG(seed, 13)), retention: 20_000 + int64(seed%3)*30_000}
			for i := range 2 + int(seed%2) {
				w.all = append(w.all, newReplica(t, fmt.Sprint("r", i+1), seed*100+uint64(i)))
			}
			first := w.all[0]
			first.found() // creates the fabric
			spec := fabric.StreamSpec{Retention: time.Duration(w.retention) * time.Millisecond, Compact: fabric.CompactAll}
			first.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &spec}, nil))
			first.join(w.all[1:]...)
			for range 350 {
				w.step()
			}
			w.expireAll()
			for _, r := range w.all {
				w.check(r)
				if left, state := r.keyedMessages("s"), latestPayloads(w.all[0].keyedMessages("s")); len(left) != len(state) {
					t.Errorf("%s: in the end %d keys have %d messages", r.name, len(state), len(left))
				}
			}
			if w.deleted < 50 {
				t.Errorf("little was deleted: %d messages", w.deleted)
			}
		})
	}
}

// TestTogglingCompactionConverges turns compaction off and on again. One replica has deleted messages meanwhile, the other learns of both at once.
func TestTogglingCompactionConverges(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	w := &compactWorld{t: t, all: []*replica{a, b}, retention: 60_000}
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{Retention: time.Minute}}, nil))
	a.join(b)
	a.publishKeyed("s", keyedMessage{key: "before", payload: "1"})
	w.expireAll()
	if left := a.keyedMessages("s"); len(left) > 0 {
		t.Errorf("without compaction there are %+v", left)
	}
	a.setCompaction("s", true)
	a.publishKeyed("s", keyedMessage{key: "old", payload: "1"}, keyedMessage{key: "gone", payload: "1"}, keyedMessage{key: "gone"})
	w.expireAll()
	for _, r := range w.all {
		if state := latestPayloads(r.keyedMessages("s")); !maps.Equal(state, map[string]string{"old": "1"}) {
			t.Errorf("%s: with compaction there is %v", r.name, state)
		}
	}
	a.setCompaction("s", false)
	a.wall += 100_000
	a.upkeep() // b does not know yet
	a.setCompaction("s", true)
	a.publishKeyed("s", keyedMessage{key: "new", payload: "1"})
	w.expireAll()
	for _, r := range w.all {
		if state := latestPayloads(r.keyedMessages("s")); !maps.Equal(state, map[string]string{"new": "1"}) {
			t.Errorf("%s: with compaction again there is %v", r.name, state)
		}
	}
}

// TestCompactionWaitsForReaders checks that a lagging reader delays compaction, up to twice the retention.
func TestCompactionWaitsForReaders(t *testing.T) {
	t.Parallel()
	r := newReplica(t, "a", 1)
	r.found()
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{Retention: time.Hour, Compact: fabric.CompactAll}}, nil))
	r.publishKeyed("s", keyedMessage{key: "a", payload: "1"})
	r.publishKeyed("s", keyedMessage{key: "a", payload: "2"}, keyedMessage{payload: "without a key"})
	r.storePosition("s", "reader", 1, []byte("x"))
	begin := r.wall
	for _, c := range []struct {
		after   time.Duration
		left    int
		skipped uint64
	}{{70 * time.Minute, 3, 0}, {115 * time.Minute, 3, 0}, {130 * time.Minute, 1, 2}} {
		r.wall = begin + c.after.Milliseconds()
		r.renew()
		r.learn([]*replica{r})
		r.upkeep()
		if left := r.keyedMessages("s"); len(left) != c.left {
			t.Errorf("after %s there are %+v", c.after, left)
		}
		v := r.core.NewView(r.wall)
		if p := readPosition(t, v, "s", "reader"); p.Skipped != c.skipped {
			t.Errorf("after %s the reader has skipped %d messages, want %d", c.after, p.Skipped, c.skipped)
		}
		_ = v.Close()
	}
}
