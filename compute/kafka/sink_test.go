package kafka

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/internal/env"
)

// The client keeps the error of a topic that was unknown at first, until it lists the topic's partitions.
func TestErrorOfAnUnknownTopicDoesNotEndTheWaitForPartitions(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	check(t, err)
	defer cluster.Close()
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return env.Real().Net.Dial(ctx, "tcp", address)
	}
	s, _, err := OpenSink(t.Context(), Config{Kafka: &pipeline.Kafka{Servers: cluster.ListenAddrs(), Topic: "new"}, Clock: env.RealClock(), Dial: dial}, "id")
	check(t, err)
	defer s.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	check(t, s.client.BeginTransaction())
	s.client.Produce(ctx, &kgo.Record{Topic: "new"}, nil)
	for err == nil {
		check(t, env.Sleep(ctx, env.RealClock(), time.Millisecond))
		_, _, err = s.client.PartitionLeader("new", 0)
	}
	cancel()
	if err := s.awaitPartitions(ctx, []*kgo.Record{{Topic: "new"}}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a wait that only the context ends", err)
	}
}
