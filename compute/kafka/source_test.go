package kafka_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/selvedge-db/selvedge/compute/kafka"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/internal/env"
)

// TestCompressedBacklogComesInParts reads 48 MB that fit into one response. Package pipelinerunner has the other tests of sources and sinks.
func TestCompressedBacklogComesInParts(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "in"))
	check(err)
	defer cluster.Close()
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check(err)
	defer producer.Close()
	const records = 50
	for i := range int32(records) {
		check(producer.ProduceSync(ctx, &kgo.Record{Topic: "in", Partition: i % 2, Value: make([]byte, 960_000)}).FirstErr())
	}
	source, err := kafka.OpenSource(ctx, kafka.Config{Kafka: &pipeline.Kafka{Servers: cluster.ListenAddrs(), Topics: []string{"in"}}, Clock: env.RealClock(),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return env.Real().Net.Dial(ctx, "tcp", address)
		}}, nil)
	check(err)
	defer source.Close()
	var next [2]int64
	for taken := int64(0); taken < records; taken = next[0] + next[1] {
		check(source.Wait(ctx))
		source.Take(func(r *kafka.Record) bool {
			if next[r.Partition]++; r.Offset+1 != next[r.Partition] {
				t.Fatalf("partition %d goes on at offset %d, after %d records", r.Partition, r.Offset, next[r.Partition]-1)
			}
			return true
		})
		if next[0]+next[1]-taken == records {
			t.Error("the source held all records at once")
		}
	}
}
