package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/selvedge-db/selvedge/internal/env"
)

type steppedClock struct {
	env.Clock
	now time.Duration
}

func (c *steppedClock) Monotonic() time.Duration { return c.now }

// TestMergeWaitsForSlowFetches fills three of four partitions over a slow link. The records of the last one never come.
func TestMergeWaitsForSlowFetches(t *testing.T) {
	t.Parallel()
	clock := &steppedClock{}
	s := &Source{client: &client{cfg: Config{Clock: clock}}, queues: map[partitionID]*queue{}}
	for number := range int32(4) {
		s.queues[partitionID{"in", number}] = &queue{end: 10}
	}
	for i, number := range []int32{0, 1, 2, 0, 0} {
		clock.now += mergeWait * 3 / 4
		if err := s.enqueue(&kgo.FetchTopicPartition{Topic: "in", FetchPartition: kgo.FetchPartition{Partition: number, Records: []*kgo.Record{{}}}}); err != nil {
			t.Fatal(err)
		}
		if waits := len(s.ready()) == 0; waits != (i < 4) {
			t.Errorf("after %d fetches the source waits: %v", i+1, waits)
		}
	}
}
