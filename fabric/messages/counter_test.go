package messages

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// testLog stores a stream with batches from three locations (origins), and counts its scans.
type testLog struct {
	kv.DB
	t      *testing.T
	rng    *rand.Rand
	log    Log
	last   uint64
	newest clock.Vector
	scans  int
}

func newTestLog(t *testing.T) *testLog {
	return &testLog{DB: memory.New(memory.Options{}), t: t, rng: rand.New(rand.NewPCG(1, 2)), log: Log{Keys: layout.NewKeys(1), Collection: 100}}
}

func (l *testLog) Scan(from, to []byte) (kv.Iterator, error) {
	l.scans++
	return l.DB.Scan(from, to)
}

func (l *testLog) check(err error) {
	if l.t.Helper(); err != nil {
		l.t.Fatal(err)
	}
}

func (l *testLog) write(puts []sequencer.Put) {
	b := l.NewBatch()
	for _, p := range puts {
		if p.Value == nil {
			b.Delete(p.Key)
		} else {
			b.Set(p.Key, p.Value)
		}
	}
	_, err := l.Apply(b)
	l.check(err)
}

func (l *testLog) publish(batches int) {
	var puts []sequencer.Put
	for range batches {
		n, origin := 1+l.rng.IntN(3)+l.rng.IntN(100)/99*minCachedMessages, clock.Origin(1+l.rng.IntN(3))
		data := codec.AppendMessagesHead(nil, codec.Producer{}, n)
		for range n {
			data = codec.AppendMessage(data, &codec.Message{Key: []byte{byte(l.rng.Int())}})
		}
		l.last++
		l.newest.Raise(origin, l.newest.At(origin)+1)
		b := l.log.NewBatch(clock.Stamp{Time: l.newest.At(origin), Origin: origin}, data)
		b.SetNumber(l.last, 1)
		puts = append(puts, b.Puts()...)
	}
	l.write(puts)
}

// expire stores the stream's head record, and deletes batches as retention and compaction might have done to reach it.
func (l *testLog) expire(h Head) {
	puts := []sequencer.Put{l.log.SetHead(h)}
	l.check(l.log.Each(l, 0, func(b *Batch) bool {
		if b.Number < h.First || b.Number < h.Compacted.Number && l.rng.IntN(4) == 0 {
			puts = append(puts, l.log.Deletes(b)...)
		}
		return true
	}))
	l.write(puts)
}

func (l *testLog) randomSelection() Selection {
	s := Selection{Origin: clock.Origin(l.rng.IntN(3)), ByGroup: l.rng.IntN(2) == 0, Group: l.rng.IntN(KeyGroups)}
	for o := range clock.Origin(l.rng.IntN(4)) {
		s.After.Raise(o+1, 1+clock.Time(l.rng.Int64N(int64(l.newest.At(o+1)))))
	}
	return s
}

func TestCounterAgreesWithAScan(t *testing.T) {
	t.Parallel()
	l, head := newTestLog(t), Head{}
	l.publish(3000)
	c := Counter{Log: l.log, Truncated: clock.Stamp{Time: 20}}
	for round := range 90 {
		switch l.publish(l.rng.IntN(40)); {
		case round%5 < 4:
		case round < 45:
			head.First += l.rng.Uint64N(200)
			l.expire(head)
		default:
			head.Since, head.Compacted.Number = 1, max(head.First, head.Compacted.Number)+1+l.rng.Uint64N(300)
			l.expire(head)
		}
		from, selections, want := l.rng.Uint64N(l.last)*l.rng.Uint64N(2), []Selection{l.randomSelection(), l.randomSelection()}, make([]int64, 2)
		l.check(l.log.Each(l, from, func(b *Batch) bool {
			for r, m := codec.ReadMessages(b.Data), (codec.Message{}); r.Next(&m) && !b.Stamp.Less(c.Truncated); {
				for i, s := range selections {
					if !s.After.Covers(b.Stamp) && (s.Origin == 0 || s.Origin == b.Stamp.Origin) && (!s.ByGroup || s.Group == KeyGroup(m.Key)) {
						want[i]++
					}
				}
			}
			return true
		}))
		if got, err := c.Count(l, from, selections); err != nil || !slices.Equal(got, want) {
			t.Fatalf("round %d, from %d, %+v: %v, %v; want %v", round, from, selections, got, err, want)
		}
	}
}

// A Counter caches sums in a tree over ranges of batches (spans), each with fanout children. A repeated count therefore needs few scans.
func TestCounterReadsLittleOfALongStream(t *testing.T) {
	t.Parallel()
	l := newTestLog(t)
	l.publish(100)
	early := l.newest.Clone()
	l.publish(10_000)
	c := Counter{Log: l.log}
	scans := func(after clock.Vector) int {
		l.scans = 0
		_, err := c.Count(l, 0, []Selection{{After: after}})
		l.check(err)
		return l.scans
	}
	if handled, first, again := scans(l.newest), scans(early), scans(early); max(handled, again) > 2*fanout+2 {
		t.Errorf("%d scans without a backlog, %d for the first count of one, %d for the second", handled, first, again)
	}
}

func TestCounterDecodesMessagesOnlyForKeyGroups(t *testing.T) {
	t.Parallel()
	l := newTestLog(t)
	l.publish(600)
	count := func(c *Counter, selections ...Selection) []int64 {
		counts, err := c.Count(l, 0, selections)
		l.check(err)
		return counts
	}
	c, both := &Counter{Log: l.log}, []Selection{{}, {ByGroup: true, Group: 1}}
	want := count(&Counter{Log: l.log}, both...)
	if got := count(c, Selection{}); got[0] != want[0] {
		t.Errorf("%d messages, want %d", got[0], want[0])
	}
	// Inspect a cached sum. Until a count selects a key group (a hash bucket of keys), all messages are counted in group 0.
	if c.spans[span{0, fanout * fanout}].origins[0].messages[1] != 0 {
		t.Error("a count of all messages has hashed their keys")
	}
	if got := count(c, both...); !slices.Equal(got, want) {
		t.Errorf("a later count by key gives %v, want %v", got, want)
	}
}

func TestCounterFindsBatchesAfterFirstIsLowered(t *testing.T) {
	t.Parallel()
	l := newTestLog(t)
	l.publish(fanout*fanout + 1)
	count := func(c *Counter, first uint64) int64 {
		l.write([]sequencer.Put{l.log.SetHead(Head{First: first})})
		got, err := c.Count(l, 0, []Selection{{Origin: 1}, {Origin: 2}, {Origin: 3}})
		l.check(err)
		return got[0] + got[1] + got[2]
	}
	const kept = 5
	l.check(l.log.Each(l, kept, func(b *Batch) bool { l.write(l.log.Deletes(b)); return b.Number < fanout*fanout }))
	cached := &Counter{Log: l.log}
	count(cached, 2*fanout)
	if got, want := count(cached, 1), count(&Counter{Log: l.log}, 1); got != want {
		t.Errorf("the count is %d, want %d", got, want)
	}
}
