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

// stoppedClock is a clock whose monotonic time never advances. The other tests of sources and sinks are in package pipelinerunner.

type stoppedClock struct{ env.Clock }

func (stoppedClock) Monotonic() time.Duration { return 0 }

func check(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// openBacklog returns a source for a topic that has each record in a batch of its own. The source's clock is stopped, so that
// no partition times out as idle on a slow machine.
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

// wantRecords compares the records from a source with the produced ones. It returns the peak number of buffered bytes.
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

// roundRobinRecords returns records with increasing timestamps, assigned to the partitions round-robin.
func roundRobinRecords(count, partitions int, size func(partition int) int) (records []*kgo.Record) {
	start := time.Now().Add(-time.Hour)
	for i := range count {
		records = append(records, &kgo.Record{Partition: int32(i % partitions), Timestamp: start.Add(time.Duration(i) * time.Second), Value: make([]byte, size(i%partitions))})
	}
	return records
}

// TestPartitionsMergeByTime reads a backlog in which one partition needs several fetches and the other only one.
func TestPartitionsMergeByTime(t *testing.T) {
	t.Parallel()
	records := roundRobinRecords(12, 2, func(partition int) int { return partition * 300_000 })
	wantRecords(t, openBacklog(t, 2, kgo.NoCompression(), records), records)
}

// TestCompressedBacklogIsDecompressedInParts reads 48 MB that fit into one response.
func TestCompressedBacklogIsDecompressedInParts(t *testing.T) {
	t.Parallel()
	records := roundRobinRecords(50, 2, func(int) int { return 960_000 })
	if wantRecords(t, openBacklog(t, 2, kgo.Lz4Compression(), records), records) >= 50*960_000 {
		t.Error("the source held all records at once")
	}
}

// In TestBacklogLargerThanTheBuffer, the buffer cannot hold one record of every partition.
func TestBacklogLargerThanTheBuffer(t *testing.T) {
	t.Parallel()
	const partitions, buffer = 70, 2 << 20
	random := rand.New(rand.NewPCG(1, 2))
	records := roundRobinRecords(3*partitions, partitions, func(int) int { return random.IntN(70_000) })
	for _, r := range records[partitions:] {
		r.Partition = random.Int32N(partitions)
	}
	source := openBacklog(t, partitions, kgo.NoCompression(), records)
	source.maxQueuedBytes = buffer
	if peak := wantRecords(t, source, records); peak > buffer {
		t.Errorf("the source held %d bytes", peak)
	}
}
