package kafka

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/internal/env"
)

// forgetfulBroker checks no sequence numbers, like a broker whose state of the producer has expired. It refuses batches with a bad record.
type forgetfulBroker struct {
	mu      sync.Mutex
	written []string
}

func (b *forgetfulBroker) produce(q *kmsg.ProduceRequest) kmsg.Response {
	b.mu.Lock()
	defer b.mu.Unlock()
	batch, result := q.Topics[0].Partitions[0].Records, kmsg.NewProduceResponseTopicPartition()
	if result.BaseOffset = int64(len(b.written)); bytes.Contains(batch, []byte("<bad>")) {
		result.ErrorCode = kerr.InvalidRecord.Code
	} else {
		b.written = append(b.written, regexp.MustCompile(`<row \d+>`).FindAllString(string(batch), -1)...)
	}
	return &kmsg.ProduceResponse{Version: q.Version,
		Topics: []kmsg.ProduceResponseTopic{{Topic: q.Topics[0].Topic, Partitions: []kmsg.ProduceResponseTopicPartition{result}}}}
}

func TestRefusalKeepsTheOrderOfAKey(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ records, size, badEvery int }{{12, 300_000, 7}, {500, 0, 100}} {
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "out"))
		check(t, err)
		t.Cleanup(cluster.Close)
		var broker forgetfulBroker
		cluster.ControlKey(int16(kmsg.Produce), func(q kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			return broker.produce(q.(*kmsg.ProduceRequest)), nil, true
		})
		s := openPlainSink(t, cluster)

		var records []Record
		var want []string
		for i := range c.records {
			id := "<bad>"
			if i%c.badEvery != 2 {
				id = fmt.Sprintf("<row %d>", i)
				want = append(want, id)
			}
			records = append(records, Record{Topic: "out", Key: []byte("k"), ID: id, Value: make([]byte, c.size)})
		}
		refused := 0
		check(t, s.SendEach(t.Context(), records, func(*RefusedError) { refused++ }, func(int) error { return nil }))
		broker.mu.Lock()
		if !slices.Equal(broker.written, want) || refused != len(records)-len(want) {
			t.Errorf("%+v: %d records were refused, and the broker has %v", c, refused, broker.written)
		}
		broker.mu.Unlock()
	}
}

// The broker answers nothing from some request on. The barrier has no context, so only the client can end its wait.
func TestCancellationEndsAFlush(t *testing.T) {
	t.Parallel()
	for _, silentAt := range []kmsg.Key{kmsg.Metadata, kmsg.Produce} {
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "out", "other"))
		check(t, err)
		t.Cleanup(cluster.Close)
		s := openPlainSink(t, cluster)
		send := func(ctx context.Context, records ...Record) error {
			return s.SendEach(ctx, records, func(e *RefusedError) { t.Error(e) }, func(int) error { return nil })
		}
		check(t, send(t.Context(), Record{Topic: "out"}))
		ctx, cancel := context.WithCancel(t.Context())
		t.Cleanup(cancel)
		cluster.ControlKey(int16(silentAt), func(kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			cancel()
			return nil, nil, true
		})
		for range 2 { // the second flush begins after the cancellation
			if send(ctx, Record{Topic: "out"}, Record{Topic: "other"}) == nil {
				t.Errorf("a flush has succeeded without an answer to %s", silentAt.Name())
			}
		}
	}
}

// openPlainSink opens a sink without transactions and compression.
func openPlainSink(t *testing.T, cluster *kfake.Cluster) *Sink {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return env.Real().Net.Dial(ctx, "tcp", address)
	}
	options := &pipeline.Kafka{Servers: cluster.ListenAddrs(), Topic: "out", NoTransactions: true, Compression: "none"}
	s, _, err := OpenSink(t.Context(), Config{Kafka: options, Clock: env.RealClock(), Dial: dial}, "id")
	check(t, err)
	t.Cleanup(s.Close)
	return s
}
