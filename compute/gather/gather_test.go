package gather_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/gather"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// shards has the stream "in" with the subscription "p" in each of three shards.
type shards struct {
	*testing.T
	fabrics map[string]*fabric.Fabric
	config  gather.Config
}

func (s *shards) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func withShards(t *testing.T, test func(*shards)) {
	synctest.Test(t, func(t *testing.T) {
		s := &shards{T: t, fabrics: map[string]*fabric.Fabric{}}
		s.config = gather.Config{Source: gather.Source{Stream: "in", Subscription: "p", Gatherer: "s1of3"}, Shards: region.ShardsWith("s1of3"),
			Call: func(ctx context.Context, shard string, request []byte) ([]byte, error) {
				q, _ := gather.Call.Request.Decode(request) // the reader has encoded it
				reply, err := gather.Server{Fabric: s.fabrics[shard], AwaitCopy: func(context.Context, clock.Vector) error { return nil },
					Wanted: func(properties []byte) bool { return len(properties) == 0 }}.Serve(ctx, q)
				if err != nil {
					return nil, err
				}
				return gather.Call.Reply.Encode(reply)
			}}
		for _, name := range s.config.Shards {
			f, err := fabric.Open(fabric.Config{Name: name, DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
			s.must(err)
			t.Cleanup(func() { s.must(f.Close()) })
			s.must(f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: name, Name: "fra"}))
			s.must(stream.Ensure(t.Context(), f, "in", false))
			s.must(reserved.Ensure(t.Context(), f, reserved.Partitions))
			sub := partition.Subscription{Log: stream.NewLog(f, "in", ""), Name: "p", Count: 1}
			v, coll, err := sub.Log.Open()
			s.must(err)
			s.must(sub.Seek(v, coll, stream.FromEarliest, env.Real().Rand))
			s.must(v.Close())
			w, err := sub.Write()
			s.must(err)
			_, err = f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}})
			s.must(err)
			s.fabrics[name] = f
		}
		test(s)
	})
}

func (s *shards) publish(shard string, messages ...codec.Message) {
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, len(messages))
	for i := range messages {
		batch = codec.AppendMessage(batch, &messages[i])
	}
	_, err := s.fabrics[shard].Commit(s.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "in", Batch: batch}}})
	s.must(err)
}

func (s *shards) take(r *gather.Reader, c gather.Clock) (taken []gather.Taken, more bool) {
	_, err := r.Fetch(s.Context(), c)
	s.must(err)
	return r.Take()
}

func (s *shards) backlog(shard string) int64 {
	sub, err := partition.Lookup(stream.NewLog(s.fabrics[shard], "in", ""), "p")
	s.must(err)
	v, coll, err := sub.Log.Open()
	s.must(err)
	defer func() { s.must(v.Close()) }()
	counts, err := sub.Backlogs(v, coll, sub.Partitions())
	s.must(err)
	return counts[0]
}

// Batches are larger than a read, and the reader crashes after it has committed a part of what it took.
func TestEachMessageOnceAndInOrderThroughCrashes(t *testing.T) {
	t.Parallel()
	withShards(t, func(s *shards) {
		random, payload := rand.New(rand.NewPCG(1, 2)), []byte(strings.Repeat("x", 40<<10))
		want, got := map[string][]int64{}, map[string][]int64{}
		for n := int64(0); n < 600; {
			shard := s.config.Shards[random.IntN(3)]
			var batch []codec.Message
			for range 1 + random.IntN(60) {
				n++
				m := codec.Message{Key: []byte(shard), EventTime: n, Payload: payload}
				if random.IntN(5) == 0 {
					m.Properties = []byte(`{"omitted":true}`)
				} else {
					want[shard] = append(want[shard], n)
				}
				batch = append(batch, m)
			}
			s.publish(shard, batch...)
		}
		r := gather.NewReader(s.config, nil)
		for more := true; more; {
			var taken []gather.Taken
			taken, more = s.take(r, gather.NoClock)
			handled := len(taken)
			if random.IntN(2) == 0 {
				handled = random.IntN(len(taken) + 1)
				r, more = gather.NewReader(s.config, r.Positions(handled)), true
			}
			for _, m := range taken[:handled] {
				got[string(m.Message.Key)] = append(got[string(m.Message.Key)], m.Message.EventTime)
			}
			if !more {
				r.Committed(r.Positions(handled))
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			s.Errorf("got %v, want %v", got, want)
		}
		ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
		defer cancel()
		before := s.backlog("s2of3")
		r.Acknowledge(ctx, env.RealClock(), func(context.Context) error { return nil })
		if after := s.backlog("s2of3"); before == 0 || after != 0 {
			s.Errorf("the backlog went from %d to %d", before, after)
		}
	})
}

// A member that takes over may not have heard of a new region yet. Its commits must not make that region start again.
func TestPositionOfAnUnknownShardIsKept(t *testing.T) {
	t.Parallel()
	withShards(t, func(s *shards) {
		s.publish("s3of3", codec.Message{})
		behind := s.config
		behind.Shards = behind.Shards[:2]
		var positions []fabric.InputPosition
		count := 0
		for _, config := range []gather.Config{s.config, behind, s.config} {
			r := gather.NewReader(config, positions)
			taken, _ := s.take(r, gather.NoClock)
			count, positions = count+len(taken), r.Positions(len(taken))
		}
		if count != 1 {
			s.Errorf("the message was taken %d times", count)
		}
	})
}

// Erasures find the gatherers of a shard by these keys.
func TestGathererIsRecordedUnderItsName(t *testing.T) {
	t.Parallel()
	withShards(t, func(s *shards) {
		s.take(gather.NewReader(s.config, nil), gather.NoClock)
		if _, found, err := s.fabrics["s2of3"].Get(s.Context(), "_system.gatherers", "s1of3"); !found {
			s.Errorf("the gatherer is not recorded: %v", err)
		}
	})
}

// The parts of one request reach their shards at different times.
func TestMergeByEventTimeWaitsForTheOtherParts(t *testing.T) {
	t.Parallel()
	withShards(t, func(s *shards) {
		s.config.EventTimes = func(messages []*delivery.Message) (times []int64) {
			for _, m := range messages {
				times = append(times, m.EventTime)
			}
			return times
		}
		r := gather.NewReader(s.config, nil)
		var got []int64
		for round := range 15 {
			if round < 2 {
				s.publish(s.config.Shards[round], codec.Message{EventTime: int64(2 - round)}, codec.Message{EventTime: int64(4 - round)})
			}
			for _, f := range s.fabrics {
				f.SetWatermark(clock.TimeOf(time.Now().UnixMilli()))
			}
			taken, _ := s.take(r, gather.AdvanceClock)
			for _, m := range taken {
				got = append(got, m.Message.EventTime)
			}
			time.Sleep(gather.PollInterval)
		}
		if !slices.Equal(got, []int64{1, 2, 3, 4}) || r.Waiting() {
			s.Errorf("got %v, waiting: %t", got, r.Waiting())
		}
	})
}
