package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Sink writes records in transactions, each together with the caller's checkpoint, called a mark. Kafka can commit only
// consumer group offsets atomically with records, so the mark is stored as the metadata of an offset, and that offset counts
// the transactions. A Sink belongs to one goroutine.
type Sink struct {
	client  *client
	id      string        // the transactional id, and the name of the group
	txCount int64         // the number of committed transactions
	barrier bufferBarrier // used only without transactions
}

// RefusedError reports that the cluster has rejected a record, or the batch that contains it.
type RefusedError struct {
	Index int // the index of the first rejected record
	Cause error
}

func (e *RefusedError) Error() string { return "Kafka refuses the record: " + e.Cause.Error() }

// OpenSink connects to a cluster, aborts any open transaction of an earlier Sink with the same id, and returns the last committed mark.
func OpenSink(ctx context.Context, cfg Config, id string) (s *Sink, mark string, err error) {
	options := []kgo.Opt{kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0)}
	if cfg.Partition != "" {
		options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	if codec, ok := codecs[cfg.Compression]; ok {
		options = append(options, kgo.ProducerBatchCompression(codec))
	}
	s = &Sink{id: id}
	if cfg.NoTransactions {
		options = append(options, kgo.ManualFlushing(), kgo.WithHooks(&s.barrier)) // see SendEach
	} else {
		options = append(options, kgo.TransactionalID(id))
	}
	if s.client, err = newClient(cfg, options...); err != nil {
		return nil, "", err
	}
	err = s.client.call(ctx, func(ctx context.Context) error {
		if _, _, err := s.client.ProducerID(ctx); err != nil || cfg.NoTransactions {
			return err
		}
		offsets, err := s.client.groupOffsets(ctx, id)
		for _, p := range offsets {
			if p.Offset > s.txCount && p.Metadata != nil {
				s.txCount, mark = p.Offset, *p.Metadata
			}
		}
		return err
	})
	if err != nil {
		s.Close()
		return nil, "", err
	}
	return s, mark, nil
}

// Close ends the connections.
func (s *Sink) Close() { s.client.close() }

// Send commits records, which must not be empty, together with a mark. After an error, the mark from the next OpenSink shows
// whether they were committed. Without transactions, call SendEach instead.
func (s *Sink) Send(ctx context.Context, records []Record, mark string) error {
	return s.client.call(ctx, func(ctx context.Context) error {
		if err := s.client.BeginTransaction(); err != nil {
			return err
		}
		if err := s.produce(ctx, records); err != nil {
			return err
		}
		if err := s.addMark(ctx, records[0].Topic, mark); err != nil {
			return fmt.Errorf("storing the position in the group %s: %w", s.id, err)
		}
		return s.client.EndTransaction(ctx, kgo.TryCommit)
	})
}

func (s *Sink) clientRecord(r *Record) *kgo.Record {
	out := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value,
		Headers: append([]Header{{Key: pipeline.KafkaIDHeader, Value: []byte(r.ID)}}, r.Headers...)}
	if s.client.cfg.TimeField != "" {
		out.Timestamp = time.UnixMilli(r.Time)
	}
	return out
}

func (s *Sink) produce(ctx context.Context, records []Record) error {
	out := make([]*kgo.Record, len(records))
	for i := range records {
		out[i] = s.clientRecord(&records[i])
	}
	results, refused := s.client.ProduceSync(ctx, out...), map[*kgo.Record]error{}
	for _, result := range results {
		if result.Err != nil && s.causedByRecord(ctx, result.Record, result.Err) {
			refused[result.Record] = result.Err
		}
	}
	if i := slices.IndexFunc(out, func(r *kgo.Record) bool { return refused[r] != nil }); i >= 0 {
		return &RefusedError{Index: i, Cause: refused[out[i]]}
	}
	if err := results.FirstErr(); err != nil {
		return fmt.Errorf("writing to the topic %s: %w", s.client.cfg.Topic, err)
	}
	return s.awaitPartitions(ctx, out)
}

// awaitPartitions waits until the client lists the partitions of records that it has written. It can write the first records of a
// topic before it lists them. EndTransaction would then find nothing to commit, and report success while the transaction stays open.
func (s *Sink) awaitPartitions(ctx context.Context, written []*kgo.Record) error {
	for _, r := range written {
		for {
			// An error proves nothing: it can be left from the time before the broker created the topic.
			if leader, _, _ := s.client.PartitionLeader(r.Topic, r.Partition); leader >= 0 {
				break
			}
			if err := env.Sleep(ctx, s.client.cfg.Clock, time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}

// refusesBatch reports whether an error is one with which a single record can fail all others in its batch.
func (s *Sink) refusesBatch(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge) || errors.Is(err, kerr.InvalidRecord) ||
		errors.Is(err, kerr.InvalidTimestamp) && s.client.cfg.TimeField != ""
}

// causedByRecord reports whether other records can succeed after an error. A wrong topic or partition is the record's fault only if
// it comes from a {{template}}, which the pipeline fills in for each record.
func (s *Sink) causedByRecord(ctx context.Context, r *kgo.Record, err error) bool {
	cfg := &s.client.cfg
	switch {
	case s.refusesBatch(err):
		return true
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.InvalidTopicException), errors.Is(err, kerr.TopicAuthorizationFailed):
		return strings.Contains(cfg.Topic, "{{")
	case !strings.Contains(cfg.Partition, "{{"):
		return false
	}
	q := kmsg.NewPtrMetadataRequest()
	q.Topics = []kmsg.MetadataRequestTopic{{Topic: &r.Topic}}
	got, err := s.client.RequestCachedMetadata(ctx, q, callTimeout)
	return err == nil && len(got.Topics) == 1 && got.Topics[0].ErrorCode == 0 && int(r.Partition) >= len(got.Topics[0].Partitions)
}

// addMark adds a mark to the open transaction. Brokers take offsets only for a topic that exists.
func (s *Sink) addMark(ctx context.Context, topic, mark string) error {
	producer, epoch, err := s.client.ProducerID(ctx)
	if err != nil {
		return err
	}
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.Group, add.ProducerID, add.ProducerEpoch = s.id, s.id, producer, epoch
	added, err := add.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	if added.ErrorCode != 0 {
		return kerr.ErrorForCode(added.ErrorCode)
	}
	s.txCount++
	commit, p := kmsg.NewPtrTxnOffsetCommitRequest(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	commit.TransactionalID, commit.Group, commit.ProducerID, commit.ProducerEpoch = s.id, s.id, producer, epoch
	p.Offset, p.Metadata = s.txCount, &mark
	commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
	got, err := commit.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	if len(got.Topics) != 1 || len(got.Topics[0].Partitions) != 1 {
		return errors.New("the broker did not confirm the offset commit")
	}
	return kerr.ErrorForCode(got.Topics[0].Partitions[0].ErrorCode)
}
