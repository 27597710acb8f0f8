package pipelinerunner

import (
	"context"
	"encoding/base64"
	"errors"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/kafka"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/stream/subscription"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline (a streaming SQL job) does not read Kafka itself. For each Kafka source that it declares, a connector (a link) copies the
// records into a buffer stream in the fabric (stream.Target), which the pipeline reads like any other input. One location at a time
// runs the link. Its Kafka offsets are replicated, so that another can resume from them.

const (
	// A source checks the backlog of its pipeline after this many events, and pauses until the backlog is below this number.
	maxSourceBacklog    = 50_000
	backlogPollInterval = 100 * time.Millisecond

	offsetCommitInterval = 5 * time.Second // between two commits to the consumer group
)

// sourceLink copies Kafka records to a source's buffer stream, and commits their offsets in the same transaction.
type sourceLink struct {
	*link
	source           *kafka.Source
	clocks           *kafkaClocks // nil if the program needs none
	eventsSinceCheck int          // events since the last check of the backlog

	reported bool          // the consumer group has the stored offsets
	reportAt time.Duration // the earliest time of the next report
}

// runSource copies records from Kafka until the context ends or a batch fails.
func (l *sourceLink) runSource(ctx context.Context) (err error) {
	if err := l.readSecrets(ctx); err != nil {
		return l.recordFailure(ctx, err)
	}
	if l.source, err = kafka.OpenSource(ctx, l.cluster, l.state.Offsets); err != nil {
		return l.recordFailure(ctx, err)
	}
	defer l.source.Close()
	l.clocks = newKafkaClocks(l.plan, l.stream.Target)
	if l.state.Offsets == nil { // store the start offsets now: after a restart, "latest" would resolve to a later offset
		if err := l.commitBatch(ctx); err != nil {
			return err
		}
	}
	for l.eventsSinceCheck = maxSourceBacklog; ; {
		if err := l.waitForCapacity(ctx); err != nil {
			return err
		}
		if err := l.source.Wait(ctx); err != nil || ctx.Err() != nil {
			return l.recordFailure(ctx, err)
		}
		if err := l.commitBatch(ctx); err != nil {
			return err
		}
		l.clearFailure()
		l.reportOffsets(ctx)
	}
}

// waitForCapacity waits while the pipeline is far behind. It fails while the tenant has no storage left.
func (l *sourceLink) waitForCapacity(ctx context.Context) error {
	for l.eventsSinceCheck >= maxSourceBacklog {
		backlog, err := l.backlog(ctx)
		if err == nil && backlog < maxSourceBacklog {
			l.eventsSinceCheck = 0
		} else if err == nil {
			err = env.Sleep(ctx, l.Clock, backlogPollInterval)
		}
		if err != nil {
			return err
		}
	}
	return l.DB.CheckStorage(ctx)
}

// backlog counts the source's unprocessed messages. A pipeline subscribes to one input. For any other source, the count
// is the total of the remaining inputs.
func (l *sourceLink) backlog(ctx context.Context) (int64, error) {
	subscribed, name := l.def.SubscribedName(l.Fabric, l.plan), SubscriptionPrefix+l.def.Name
	if subscribed == l.stream.Target {
		return l.DB.Backlog(ctx, subscribed, name)
	}
	s, err := partition.Lookup(stream.NewLog(l.Fabric, subscribed, ""), name)
	if err != nil || s == nil {
		return maxSourceBacklog, stream.Translate(err)
	}
	v := l.Fabric.View()
	defer closeView(v)
	progress, err := l.def.Progress(v, l.plan, s)
	return progress.Backlog, err
}

// commitBatch commits the fetched records.
func (l *sourceLink) commitBatch(ctx context.Context) error {
	if err := l.checkCanCommit(); err != nil {
		return err
	}
	cpuSlot, releaseCPU := l.DB.AcquireCPU(ctx) // wait for the tenant's CPU slot
	defer releaseCPU(0)
	out := l.newOutput()
	for _, loss := range l.source.TakeLosses() { // each skipped gap in a topic is reported as a dead letter
		out.addFault(0, loss, value.Member{Name: "source", Value: value.String(l.stream.Name)})
	}
	l.copyRecords(out)
	next := linkState{Offsets: l.source.Offsets()}
	l.reported = l.reported && reflect.DeepEqual(next, l.state)
	return l.commitSource(ctx, cpuSlot, out, next)
}

// commitSource commits the messages of a source with its next state, unless neither is new.
func (l *sourceLink) commitSource(ctx context.Context, cpuSlot rows.Turn, out *Output, next linkState, cells ...fabric.CellsWrite) error {
	if len(out.batches) == 0 && reflect.DeepEqual(next, l.state) {
		return nil
	}
	v, coll, err := l.owned.Log.Open()
	if err != nil {
		return err
	}
	_, nextBatch, err := v.Bounds(coll) // the link only writes to its stream, so its position must not keep messages from expiring
	if closeView(v); err != nil {
		return err
	}
	return l.commit(ctx, cpuSlot, out, subscription.Before(nextBatch), next, cells...)
}

// copyRecords publishes the events of a batch of fetched records, and a fault (dead letter) for each record that fails.
func (l *sourceLink) copyRecords(out *Output) {
	var events []kafkaEvent
	eventBytes := 0
	l.source.Take(func(r *kafka.Record) bool {
		payloads, err := recordEvents(l.stream, r)
		if err != nil {
			l.addFault(out, recordProperties(r), r.Value, err)
		}
		for _, payload := range payloads {
			events = append(events, kafkaEvent{record: r, payload: payload})
			eventBytes += len(r.Key) + len(payload)
		}
		count, bytes := out.size()
		return count+len(events) < maxLinkRecords && bytes+eventBytes < maxLinkBytes
	})
	l.clocks.setLeads(events, l.source.Backlogs, l.Clock.WallMs())
	for _, e := range events {
		if err := out.publish(l.stream.Target, &codec.Message{Key: e.record.Key, Properties: leadProperties(e.lead), Payload: e.payload, JSON: true}); err != nil {
			l.addFault(out, recordProperties(e.record), e.record.Value, err)
		}
	}
	l.eventsSinceCheck += len(events)
}

var errKeyTooLong = errors.New("the key is too long to be repeated for each event of the record")

// recordEvents returns the events of a record, and encodes its key as text. A tombstone (a record without a value) has none.
func recordEvents(source *pipeline.Stream, r *kafka.Record) ([][]byte, error) {
	if r.Value == nil {
		return nil, nil
	}
	r.Key = textOrBase64(r.Key)
	payload, err := r.Payload()
	if err != nil {
		return nil, err
	}
	headers := recordHeaders(r)
	events, err := source.Events(payload, func(name string) (v value.Value) {
		switch header, isHeader := strings.CutPrefix(name, pipeline.HeaderPrefix); {
		case isHeader:
			v, _ = headers.Get(header)
		case name == pipeline.HeadersProperty:
			v = headers
		default:
			v, _ = recordProperties(r).Get(name)
		}
		return v
	})
	if len(events)*len(r.Key) > maxLinkBytes {
		return nil, errKeyTooLong
	}
	return events, err
}

func textOrBase64(data []byte) []byte {
	if utf8.Valid(data) {
		return data
	}
	return base64.StdEncoding.AppendEncode(nil, data)
}

// recordHeaders returns the headers as an object. The last of those with the same name counts.
func recordHeaders(r *kafka.Record) value.Value {
	members := make([]value.Member, len(r.Headers))
	for i, h := range r.Headers {
		if members[i].Name = string(textOrBase64([]byte(h.Key))); h.Value != nil {
			members[i].Value = value.String(string(textOrBase64(h.Value)))
		}
	}
	return value.Object(members...)
}

// addFault reports a record, which is described by its transport properties.
func (l *sourceLink) addFault(out *Output, record value.Value, payload []byte, cause error) {
	content := consumer.Content(payload, true)
	if !record.IsNull() && len(payload) < out.maxMessageBytes/8 { // escaping enlarges it, and the offset matters more
		record = record.With(content.Name, content.Value)
	}
	out.addFault(0, cause.Error(), value.Member{Name: "record", Value: record}, value.Member{Name: "source", Value: value.String(l.stream.Name)})
}

func recordProperties(r *kafka.Record) value.Value {
	properties := value.Object(value.Member{Name: "topic", Value: value.String(r.Topic)}, value.Member{Name: "partition", Value: value.Int(int64(r.Partition))},
		value.Member{Name: "offset", Value: value.Int(r.Offset)}, value.Member{Name: "event.timestamp", Value: value.Int(r.Time)})
	if r.Key != nil {
		properties = properties.With("key", value.String(string(r.Key)))
	}
	return properties
}

// reportOffsets commits the stored offsets to the Kafka consumer group. A failure does not affect results.
func (l *sourceLink) reportOffsets(ctx context.Context) {
	now := l.Clock.Monotonic()
	if l.reported || now < l.reportAt {
		return
	}
	err := l.source.CommitGroupOffsets(ctx)
	if l.reported, l.reportAt = err == nil, now+offsetCommitInterval; err != nil && ctx.Err() == nil {
		l.reportAt += time.Minute
		l.Log.Warn("a pipeline cannot commit offsets to its Kafka consumer group; the group may have other members", "pipeline", l.def.Name, "group", l.cluster.Group, "error", err)
	}
}
