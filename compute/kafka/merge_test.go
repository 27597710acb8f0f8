package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestMergeWaitsForSlowFetches fills three of four partitions over a slow link. The records of the fourth never arrive.
func TestMergeWaitsForSlowFetches(t *testing.T) {
	t.Parallel()
	s := &Source{queues: map[partitionID]*queue{}}
	for number := range int32(4) {
		s.queues[partitionID{"in", number}] = &queue{end: 10}
	}
	for i, number := range []int32{0, 1, 2, 0, 0} {
		s.pollTime += idlePartitionTimeout * 3 / 4
		if err := s.enqueue(&kgo.FetchTopicPartition{Topic: "in", FetchPartition: kgo.FetchPartition{Partition: number, Records: []*kgo.Record{{}}}}); err != nil {
			t.Fatal(err)
		}
		if waits := len(s.readyQueues()) == 0; waits != (i < 4) {
			t.Errorf("after %d fetches the source waits: %v", i+1, waits)
		}
	}
}
