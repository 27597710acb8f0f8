package kafka

import (
	"context"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Package pipelinerunner has the other tests of sources and sinks.

type stoppedClock struct{ env.Clock }

func (stoppedClock) Monotonic() time.Duration { return 0 }

func check(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// openBacklog returns a source for a topic that has each record in a batch of its own. The clock of the source stands still, so its merge
// waits for a slow machine.
func openBacklog(t *testing.T, partitions int32, codec kgo.CompressionCodec, records []*kgo.Record) *Source {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, "in"))
	check(t, err)
	t.Cleanup(cluster.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("in"), kgo.ProducerBatchCompression(codec),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check(t, err)
	defer producer.Close()
	for _, r := range records {
		check(t, producer.ProduceSync(t.Context(), r).FirstErr())
	}
	source, err := OpenSource(t.Context(), Config{Kafka: &pipeline.Kafka{Servers: cluster.ListenAddrs(), Topics: []string{"in"}}, Clock: stoppedClock{},
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return env.Real().Net.Dial(ctx, "tcp", address)
		}}, nil)
	check(t, err)
	t.Cleanup(source.Close)
	return source
}

// wantRecords compares what a source gives with the produced records. It returns the most bytes that the source has held.
func wantRecords(t *testing.T, s *Source, want []*kgo.Record) (peak int) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for len(want) > 0 {
		check(t, s.Wait(ctx))
		check(t, ctx.Err())
		held := 0
		for _, q := range s.queues {
			held += q.bytes
		}
		peak = max(peak, held)
		s.Take(func(r *Record) bool {
			if r.Partition != want[0].Partition || r.Offset != want[0].Offset {
				t.Fatalf("got offset %d of partition %d, want offset %d of partition %d", r.Offset, r.Partition, want[0].Offset, want[0].Partition)
			}
			want = want[1:]
			return true
		})
	}
	return peak
}

// inTurn returns records whose times rise, and which go to the partitions in turn.
func inTurn(count, partitions int, size func(partition int) int) (records []*kgo.Record) {
	start := time.Now().Add(-time.Hour)
	for i := range count {
		records = append(records, &kgo.Record{Partition: int32(i % partitions), Timestamp: start.Add(time.Duration(i) * time.Second), Value: make([]byte, size(i%partitions))})
	}
	return records
}

// TestPartitionsMergeByTime reads a backlog in which one partition needs several fetches and the other only one.
func TestPartitionsMergeByTime(t *testing.T) {
	t.Parallel()
	records := inTurn(12, 2, func(partition int) int { return partition * 300_000 })
	wantRecords(t, openBacklog(t, 2, kgo.NoCompression(), records), records)
}

// TestCompressedBacklogComesInParts reads 48 MB that fit into one response.
func TestCompressedBacklogComesInParts(t *testing.T) {
	t.Parallel()
	records := inTurn(50, 2, func(int) int { return 960_000 })
	if wantRecords(t, openBacklog(t, 2, kgo.Lz4Compression(), records), records) >= 50*960_000 {
		t.Error("the source held all records at once")
	}
}

// TestBacklogLargerThanTheBuffer has more partitions than records fit into the buffer.
func TestBacklogLargerThanTheBuffer(t *testing.T) {
	t.Parallel()
	const partitions, buffer = 70, 2 << 20
	random := rand.New(rand.NewPCG(1, 2))
	records := inTurn(3*partitions, partitions, func(int) int { return random.IntN(70_000) })
	for _, r := range records[partitions:] {
		r.Partition = random.Int32N(partitions)
	}
	source := openBacklog(t, partitions, kgo.NoCompression(), records)
	source.capacity = buffer
	if peak := wantRecords(t, source, records); peak > buffer {
		t.Errorf("the source held %d bytes", peak)
	}
}
