package fabric_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// streamCommit records one transaction on the stream: a publication or a truncation.
type streamCommit struct {
	stamp    clock.Stamp
	messages []string // producer:number
	truncate bool
}

// streamWorld is a randomized model test: it holds replicas that publish to one stream, and a record of all their commits. Each
// replica is a producer that numbers its messages.
type streamWorld struct {
	t            *testing.T
	rng          *rand.Rand
	all          []*replica
	commits      []streamCommit
	sent         map[*replica]int
	batchNumbers map[*replica]map[clock.Stamp]uint64 // as observed earlier at each replica
	positions    map[*replica]uint64                 // the offset of each replica's only reader
	retention    int64
	checked      int
}

func newStreamWorld(t *testing.T, seed uint64, n int, retention time.Duration) *streamWorld {
	w := &streamWorld{t: t, rng: rand.New(rand.NewPCG(seed, 11)), sent: map[*replica]int{}, batchNumbers: map[*replica]map[clock.Stamp]uint64{},
		positions: map[*replica]uint64{}, retention: retention.Milliseconds()}
	for i := range n {
		w.all = append(w.all, newReplica(t, fmt.Sprint("r", i+1), seed*100+uint64(i)))
	}
	first := w.all[0]
	first.found()
	first.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{Retention: retention}}, nil))
	first.join(w.all[1:]...)
	for _, r := range w.all {
		w.batchNumbers[r] = map[clock.Stamp]uint64{}
		r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "own" + r.name, Type: 2, Local: true, Stream: &fabric.StreamSpec{Retention: retention}}, nil))
	}
	return w
}

// publish commits up to three transactions in one group commit, and syncs it if durable is set.
func (w *streamWorld) publish(r *replica, durable bool) {
	for range 1 + w.rng.IntN(3) {
		a := streamCommit{}
		for range 1 + w.rng.IntN(4) {
			w.sent[r]++
			a.messages = append(a.messages, fmt.Sprintf("%s:%06d", r.name, w.sent[r]))
		}
		batch := batchOf(a.messages...)
		receipt, err := r.try(fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batch}, {Stream: "own" + r.name, Batch: batch}}})
		if err != nil {
			w.t.Fatal(err)
		}
		a.stamp = receipt.Stamp
		w.commits = append(w.commits, a)
	}
	r.seal()
	if durable {
		r.sync()
	}
}

func (w *streamWorld) crash(r *replica) {
	r.crash()
	v := r.core.Progress(r.wall).Vector
	w.commits = slices.DeleteFunc(w.commits, func(a streamCommit) bool { return a.stamp.Origin == r.self && !v.Covers(a.stamp) })
}

func (w *streamWorld) step() {
	r := w.all[w.rng.IntN(len(w.all))]
	r.wall += int64(w.rng.IntN(2000))
	switch n := w.rng.IntN(100); {
	case n < 35:
		w.publish(r, true)
	case n < 60:
		if o := w.all[w.rng.IntN(len(w.all))]; r != o {
			r.pull(o, w.all[w.rng.IntN(len(w.all))].self, 1+w.rng.IntN(20))
		}
	case n < 75:
		r.learn(w.all) // tells r which writes all replicas have
		r.upkeep()     // runs background maintenance, which deletes expired messages
	case n < 78:
		r.do(func() error {
			stamp, err := r.core.Truncate("s", r.wall)
			if err == nil {
				w.commits = append(w.commits, streamCommit{stamp: stamp, truncate: true})
			}
			return err
		})
	case n < 81:
		w.publish(r, false)
		w.crash(r)
	case n < 83:
		w.crash(r)
	case n < 86:
		w.reinstallSnapshot(r)
	case n < 91:
		w.advanceReader(r)
	case n < 93: // the retention is never shorter than the initial one, which check relies on
		now := int64(0)
		for _, r := range w.all {
			now = max(now, r.wall)
		}
		r.setRetention("s", time.Duration(w.retention*(1+2*w.rng.Int64N(2)))*time.Millisecond, now)
	default:
		w.check(r)
	}
}

// advanceReader moves a replica's reader close to the end of the stream.
func (w *streamWorld) advanceReader(r *replica) {
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	in, _ := v.Collection("s")
	_, next, err := v.Bounds(in)
	if err != nil {
		w.t.Fatal(err)
	}
	w.positions[r] = max(w.positions[r], next-uint64(w.rng.IntN(int(min(next, 10)))))
	if _, err := r.try(fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: "s", Name: "reader", FirstNeeded: w.positions[r], Data: []byte(r.name)}}}); err != nil {
		w.t.Fatal(err)
	}
	r.seal()
	r.sync()
}

// reinstallSnapshot replaces r's state with the snapshot of a random replica, if that replica has all of r's entries.
func (w *streamWorld) reinstallSnapshot(r *replica) {
	from := w.all[w.rng.IntN(len(w.all))]
	if from == r {
		return
	}
	exchange([]*replica{from, r})
	if from.core.Progress(from.wall).Vector.Dominates(r.core.Progress(r.wall).Vector) {
		r.take(from)
		r.sync()
		w.batchNumbers[r] = map[clock.Stamp]uint64{}
		if _, ok := w.positions[r]; ok {
			w.positions[r] = 0
		}
	}
}

// check compares a replica's stream with the commits that its version vector covers.
func (w *streamWorld) check(r *replica) {
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	seen := r.core.Progress(r.wall).Vector
	var truncatedAt clock.Stamp
	want := map[clock.Stamp][]string{}
	for _, a := range w.commits {
		if !seen.Covers(a.stamp) {
			continue
		}
		if a.truncate && truncatedAt.Less(a.stamp) {
			truncatedAt = a.stamp
		}
		if want[a.stamp] = a.messages; a.truncate {
			delete(want, a.stamp)
		}
	}
	in, _ := v.Collection("s")
	last, highest := map[string]string{}, uint64(0)
	for _, n := range w.batchNumbers[r] {
		highest = max(highest, n)
	}
	count := int64(0)
	err := v.Batches(in, 0, func(b fabric.Batch) bool {
		got := payloads(w.t, b.Data)
		if !slices.Equal(got, want[b.Stamp]) || b.Stamp.Less(truncatedAt) {
			w.t.Errorf("%s shows %q of %s, want %q", r.name, got, b.Stamp, want[b.Stamp])
		}
		delete(want, b.Stamp) // so that a duplicate fails the comparison
		for _, m := range got {
			producer, _, _ := strings.Cut(m, ":")
			if m <= last[producer] {
				w.t.Errorf("%s shows %s after %s", r.name, m, last[producer])
			}
			last[producer] = m
			count++
		}
		if n, known := w.batchNumbers[r][b.Stamp]; known && n != b.Number || !known && b.Number <= highest {
			w.t.Errorf("%s: %s has number %d, it had %d; the highest was %d", r.name, b.Stamp, b.Number, n, highest)
		}
		w.batchNumbers[r][b.Stamp] = b.Number
		return true
	})
	if err != nil {
		w.t.Fatal(err)
	}
	if n, err := v.Count("s"); n != count || err != nil {
		w.t.Errorf("%s counts %d messages, %v; it shows %d", r.name, n, err, count)
	}
	passed, hasReader := w.positions[r]
	for stamp, messages := range want {
		age, number := r.wall-stamp.Time.Millis(), w.batchNumbers[r][stamp]
		if !stamp.Less(truncatedAt) && (age < w.retention || hasReader && age < 2*w.retention && number >= passed && number > 0) {
			w.t.Errorf("%s lacks %q of %s, which is %d ms old and had number %d; the reader has passed %d", r.name, messages, stamp, age, number, passed)
		}
	}
	w.checked += int(count)
}

// finish replicates all writes, checks that the replicas agree, and then lets all messages expire.
func (w *streamWorld) finish() {
	exchange(w.all)
	at := int64(0)
	for _, r := range w.all {
		at = max(at, r.wall, r.core.Progress(r.wall).Vouched.Millis()+1) // Vouched is the time up to which r has declared its log complete
	}
	for round := range 3 {
		for _, r := range w.all {
			r.wall = at
			w.check(r)
			if d, first := r.digest(at), w.all[0].digest(at); d.Hash != first.Hash {
				w.t.Fatalf("round %d: %s has digest %s, %s has %s", round, r.name, d.Hash, w.all[0].name, first.Hash)
			}
		}
		for _, r := range w.all {
			r.renew() // raises the durable upper bound of r's timestamps
			r.learn(w.all)
			if r.upkeep(); round > 0 {
				w.crash(r)
			}
		}
	}
	// Long after the retention, no message is left; only the batch numbering remains.
	for range 3 {
		for _, r := range w.all {
			r.wall = at + 12*w.retention
			r.renew()
		}
		exchange(w.all)
		for _, r := range w.all {
			r.learn(w.all)
			r.upkeep()
		}
	}
	for _, r := range w.all {
		w.check(r)
		v := r.core.NewView(r.wall)
		for _, name := range []string{"s", "own" + r.name} {
			if left := readStream(w.t, v, name, 0); len(left) > 0 {
				w.t.Errorf("%s: in the end, %s still has %q", r.name, name, left)
			}
		}
		if err := v.Close(); err != nil {
			w.t.Error(err)
		}
	}
}

// Digests must still agree if the retention is extended after only one of two replicas has deleted the expired messages.
func TestDigestsAgreeAfterRetentionIsExtended(t *testing.T) {
	t.Parallel()
	w := newStreamWorld(t, 1, 2, 40*time.Second)
	clean, behind := w.all[0], w.all[1]
	w.publish(clean, true)
	for range 5 {
		exchange(w.all)
		for _, r := range w.all {
			r.wall += 50_000
			r.renew()
			r.learn(w.all)
		}
		clean.upkeep()
	}
	if counts := [2]int64{clean.count("s"), behind.count("s")}; counts[0] != 0 || counts[1] == 0 {
		t.Fatalf("the replicas have %d messages, want none at the first", counts)
	}
	clean.setRetention("s", time.Hour, clean.wall)
	exchange(w.all)
	w.publish(behind, true)
	exchange(w.all)
	at := clean.wall + 120_000
	if a, b := clean.digest(at), behind.digest(at); a.Hash != b.Hash {
		t.Errorf("digests differ: %s and %s", a.Hash, b.Hash)
	}
}

// Every location has each message exactly once and in its producer's order, until the message expires.
func TestMessagesConverge(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for seed := range testsize.Of[uint64](12, 30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := newStreamWorld(t, seed, 2+int(seed%3), time.Duration(40+seed%2*100)*time.Second)
			for range 250 {
				w.step()
			}
			w.finish()
			if w.checked < 100 {
				t.Errorf("little was checked: %d messages", w.checked)
			}
		})
	}
}
