package pipelinerunner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/kafka"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/remote"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline (a streaming SQL program) cannot commit to the fabric and to Kafka atomically. So it writes its output rows to a buffer stream in
// the fabric, and one location at a time, the owner, forwards them. Another location can take over, and should not send them again. It
// recognises a row by its id: the replica id of the location that wrote it (its origin), the commit time, and its index in the commit.
// Problems with rows are published as dead letters, called faults.

// secondCopyTimeout is how long a sink waits for its rows to reach a second location before it reports a failure.
const secondCopyTimeout = 3 * time.Second

// sinkLink is the connector (link) that sends the rows in a sink's buffer stream to Kafka. It commits the Kafka transaction first, and then
// its position in the fabric. After a crash between the two, the sentMark stored in Kafka tells the next run which rows to skip.
type sinkLink struct {
	// link.owned is the owner's handle for reading the buffer stream, and has its position.
	*link
	sink    *kafka.Sink    // nil while it is not connected
	broker  *remote.Broker // likewise, for MQTT
	sent    sentMark
	maxRows int // the most rows in the next Kafka transaction; it shrinks to isolate a row that Kafka refuses

	uploadRows int // the most rows in the next scan for S3, after a batch was cut; 0 for flush.size
}

// runSink sends rows until the context ends or a batch fails.
func (l *sinkLink) runSink(ctx context.Context) error {
	defer l.disconnect()
	timer := l.Clock.Timer(idleInterval)
	defer timer.Stop()
	for ctx.Err() == nil {
		changed := l.owned.Changed()
		more, err := l.sendBatch(ctx)
		switch {
		case err != nil:
			return err
		case more:
			continue
		case l.sinkRemoved: // a deployment has removed the sink; keep running, because an unreachable location may still add rows
			l.disconnect()
		}
		timer.Reset(idleInterval)
		select {
		case <-ctx.Done():
		case <-changed:
		case <-timer.C():
		}
	}
	return ctx.Err()
}

func (l *sinkLink) disconnect() {
	if l.sink != nil {
		l.sink.Close()
		l.sink = nil
	}
	if l.broker != nil {
		l.broker.Close()
		l.broker = nil
	}
}

func (l *sinkLink) connect(ctx context.Context) (err error) {
	if err := l.readSecrets(ctx); err != nil {
		return err
	}
	var mark string
	l.sink, mark, err = kafka.OpenSink(ctx, l.cluster, l.id())
	if err == nil {
		l.sent, err = parseSentMark(mark)
	}
	return err
}

// sendBatch sends the next rows, and reports whether more may be waiting.
func (l *sinkLink) sendBatch(ctx context.Context) (more bool, err error) {
	if err := l.checkCanCommit(); err != nil {
		return false, err
	}
	if err := l.reportExpired(ctx); err != nil {
		return false, err
	}
	switch l.stream.Sink.Kind {
	case pipeline.ToBroker:
		return l.publishBatch(ctx)
	case pipeline.ToS3:
		return l.uploadBatch(ctx)
	}
	return l.produceBatch(ctx)
}

// produceBatch is sendBatch for Kafka.
func (l *sinkLink) produceBatch(ctx context.Context) (more bool, err error) {
	scanned, err := l.scan(l.maxRows, maxLinkBytes)
	if err != nil {
		return false, err
	}
	if err := l.awaitSecondCopy(ctx, scanned.Messages); err != nil {
		return false, l.recordFailure(ctx, err)
	}
	if l.sink == nil && (!l.sinkRemoved || len(scanned.Messages) > 0) {
		if err := l.connect(ctx); err != nil {
			return false, l.recordFailure(ctx, err)
		}
	}
	out := l.newOutput()
	if len(scanned.Messages) > 0 && l.sent.rewindDiscarded(l.Fabric) {
		out.addFault(0, "an eviction or a restore has discarded rows that Kafka already has; it may get them again, under new ids", l.sinkField())
	}
	batch := l.unsentRecords(ctx, scanned.Messages)
	if len(batch.records) > 0 && l.cluster.NoTransactions {
		if out, err = l.sendEach(ctx, out, batch); err != nil {
			return false, err
		}
	} else if len(batch.records) > 0 {
		var refused *kafka.RefusedError
		switch err := l.sink.Send(ctx, batch.records, l.sent.String()); {
		case err == nil:
			l.maxRows = min(2*l.maxRows, maxLinkRecords)
		case !errors.As(err, &refused):
			return false, l.recordFailure(ctx, err)
		case len(scanned.Messages) > 1: // retry with fewer rows, to isolate the refused one
			l.disconnect()
			l.maxRows = max(1, refused.Index)
			return true, nil
		default: // the only row was refused, and becomes a dead letter
			l.disconnect()
			batch.faults[0] = refused
		}
	}
	l.addFaults(out, batch, len(batch.rows))
	return l.finishBatch(ctx, out, &scanned)
}

// finishBatch commits the faults of a batch, and the position after it.
func (l *sinkLink) finishBatch(ctx context.Context, out *Output, scanned *delivery.ScanResult) (more bool, err error) {
	if scanned.End != l.owned.Position.Upto || l.state.Failure != "" || l.state.Batch != 0 {
		if err := l.commit(ctx, nil, out, scanned.End, linkState{Expired: l.state.Expired}); err != nil {
			return false, err
		}
	}
	l.clearFailure()
	return len(scanned.Messages) > 0, nil
}

// sendEach sends a batch without a transaction. While it isolates refused rows, it commits the resolved prefix with its faults, so that
// the next run does not start over. It returns the output for the batch's last commit.
func (l *sinkLink) sendEach(ctx context.Context, out *Output, b *sinkBatch) (*Output, error) {
	var anyRefused bool
	var commitErr error
	onRefused := func(r *kafka.RefusedError) { b.faults[b.rowOf[r.Index]], anyRefused = r, true }
	err := l.sink.SendEach(ctx, b.records, onRefused, func(resolved int) error {
		last := b.rowOf[resolved-1]
		l.addFaults(out, b, last+1)
		commitErr = l.commit(ctx, nil, out, b.rows[last].ID, linkState{Expired: l.state.Expired})
		out = l.newOutput()
		return commitErr
	})
	switch {
	case commitErr != nil:
		return nil, commitErr
	case err != nil:
		return nil, l.recordFailure(ctx, err)
	case anyRefused:
		l.disconnect() // the client would keep asking for missing topics
	}
	return out, nil
}

// reportExpired publishes a fault (dead letter) if retention has deleted more unsent rows. Each location keeps its own count,
// so the count can fall when the owner changes.
func (l *sinkLink) reportExpired(ctx context.Context) error {
	v, coll, err := l.owned.Log.Open()
	if err != nil {
		return err
	}
	next := l.state
	next.Expired, err = v.Skipped(coll, l.subscription.ID)
	if closeView(v); err != nil || next.Expired == l.state.Expired {
		return err
	}
	out := l.newOutput()
	if next.Expired > l.state.Expired {
		out.addFault(0, "rows have expired before they were sent to "+l.system()+": to outlast longer outages, raise the retention of the stream "+l.stream.Target,
			value.Member{Name: "expired", Value: value.Int(int64(next.Expired - l.state.Expired))}, l.sinkField())
	}
	return l.commit(ctx, nil, out, l.owned.Position.Upto, next)
}

// awaitSecondCopy waits until rows would survive the loss of this location. Otherwise the next owner would compute them again, under ids that the sentMark
// does not cover. The rows of other locations already have two copies.
func (l *sinkLink) awaitSecondCopy(ctx context.Context, messages []delivery.Message) error {
	if len(messages) > 0 && l.Fabric.Promises().HasFailover() {
		return l.awaitDeputy(ctx)
	}
	self, _ := l.Fabric.Membership() // self is this location's origin (replica id)
	own := clock.Row{Origin: self}
	for i := range messages {
		if stamp := messages[i].Stamp; stamp.Origin == self {
			own.Time = stamp.Time
		}
	}
	if own.Time == 0 || l.cluster.LocalDurability {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, secondCopyTimeout)
	defer cancel()
	if err := l.DB.AwaitSecondCopy(ctx, clock.VectorOf(own)); err != nil {
		return fmt.Errorf("the rows wait until a second location has them, unless the sink has durability = 'local': %w", err)
	}
	return nil
}

// awaitDeputy waits until no failover can undo the rows that were scanned, or has given the sink to another location.
func (l *sinkLink) awaitDeputy(ctx context.Context) error {
	return l.Fabric.Promises().AwaitDeputy(ctx, nil, false)
}

// scan reads the rows of the next transaction, from at most half as many origins as a sentMark holds.
func (l *sinkLink) scan(maxRows, maxBytes int) (delivery.ScanResult, error) {
	scan := delivery.Scan{After: l.owned.Position.Upto, MaxMessages: maxRows, MaxBytes: maxBytes, Exact: true,
		Wanted: func(m *delivery.Message) bool { return l.owned.Tracker.Wanted(m.Stamp, m.ID.Index, m.Key) }}
	scanned, err := scan.Run(l.owned.Read, nil)
	origins := map[clock.Origin]bool{}
	for i := range scanned.Messages {
		if origins[scanned.Messages[i].Stamp.Origin] = true; len(origins) > maxMarkOrigins/2 {
			scanned.Messages, scanned.End = scanned.Messages[:i], scanned.Messages[i-1].ID
			break
		}
	}
	return scanned, err
}

// sinkBatch holds the rows of one scan, and their records.
type sinkBatch struct {
	rows    []delivery.Message
	faults  []error // for each row, why it cannot be sent, or nil
	records []kafka.Record
	rowOf   []int // for each record, its index in rows
}

// unsentRecords converts the rows that Kafka does not have yet, and advances l.sent past them. A row that cannot be converted gets a fault.
func (l *sinkLink) unsentRecords(ctx context.Context, messages []delivery.Message) *sinkBatch {
	_, releaseCPU := l.DB.AcquireCPU(ctx) // wait for the tenant's CPU slot
	defer releaseCPU(0)
	b := &sinkBatch{rows: messages, faults: make([]error, len(messages))}
	for i := range messages {
		if r, err := sinkRecord(l.stream, &messages[i]); err != nil {
			b.faults[i] = err
		} else if l.sent.add(messages[i].Stamp, messages[i].ID.Index) {
			b.records, b.rowOf = append(b.records, r), append(b.rowOf, i)
		}
	}
	return b
}

// addFaults moves the faults of the first n rows from a batch to out.
func (l *sinkLink) addFaults(out *Output, b *sinkBatch, n int) {
	for i, cause := range b.faults[:n] {
		if cause != nil {
			l.addFault(out, &b.rows[i], cause)
		}
	}
	clear(b.faults[:n])
}

func (l *sinkLink) addFault(out *Output, m *delivery.Message, cause error) {
	out.addFault(depthOf(m), cause.Error(), value.Member{Name: "row", Value: consumer.Content(m.Payload, true).Value}, l.sinkField())
}

func (l *sinkLink) sinkField() value.Member {
	return value.Member{Name: "sink", Value: value.String(l.stream.Name)}
}

// sinkRecord returns the record for a row.
func sinkRecord(sink *pipeline.Stream, m *delivery.Message) (kafka.Record, error) {
	if !m.JSON {
		return kafka.Record{}, errNotARow
	}
	payload, err := sink.Payload(m.Payload)
	if err != nil {
		return kafka.Record{}, err
	}
	k := sink.Kafka()
	fill := func(template string) string {
		text, _ := expandTemplate(template, value.Lazy(m.Payload), func(text string, _ bool) (string, error) { return text, nil }) // only the escape can fail
		return text
	}
	r := kafka.Record{Topic: fill(k.Topic), Value: payload, ID: stream.MessageID(m)}
	if r.Topic != k.Topic && !pipeline.IsKafkaTopic(r.Topic) {
		return r, fmt.Errorf("%s cannot be the name of a topic", errcode.Quote(r.Topic))
	}
	if key := fill(k.Key); key != "" {
		r.Key = []byte(key)
	}
	if k.Partition != "" {
		n, err := strconv.ParseUint(fill(k.Partition), 10, 31)
		if r.Partition = int32(n); err != nil {
			return r, fmt.Errorf("%s cannot be the number of a partition", errcode.Quote(fill(k.Partition)))
		}
	}
	for _, h := range k.Headers {
		if text := fill(h.Template); text != "" {
			r.Headers = append(r.Headers, kafka.Header{Key: h.Name, Value: []byte(text)})
		}
	}
	if k.TimeField == "" {
		return r, nil
	}
	field, _ := value.Lazy(m.Payload).Get(k.TimeField)
	at, err := flow.EventTime(field, cmp.Or(m.EventTime, m.Stamp.Time.Millis()))
	if r.Time = at; err == nil && (at < 0 || at > math.MaxInt64/int64(time.Millisecond)) { // the client counts in nanoseconds
		err = fmt.Errorf("%d cannot be the timestamp of a record: give Unix milliseconds of the years 1970 to 2261", at)
	}
	return r, err
}

// maxMarkOrigins keeps a mark within the 4,096 bytes that brokers allow by default.
const maxMarkOrigins = 100

// sentMark is a high-water mark for deduplication: the last row sent to Kafka from each origin, with the most recent at the
// end. The rows of an origin have the same order at all locations. Its text form is the comma-separated ids of those rows.
type sentMark []sentRow

type sentRow struct {
	stamp clock.Stamp
	index uint32
}

func parseSentMark(text string) (mark sentMark, err error) {
	for _, id := range splitList(text) {
		stamp, index, err := stream.ParseMessageID(id)
		if err != nil {
			return nil, errors.New("another client has changed the offsets of the sink's consumer group: delete that group")
		}
		mark = append(mark, sentRow{stamp, index})
	}
	return mark, nil
}

func (m sentMark) String() string {
	var ids []string
	for _, row := range m[max(0, len(m)-maxMarkOrigins):] {
		ids = append(ids, fmt.Sprintf("%s-%d", row.stamp, row.index))
	}
	return strings.Join(ids, ",")
}

// add advances the mark to a row. It returns false if the mark already covers the row.
func (m *sentMark) add(stamp clock.Stamp, index uint32) bool {
	if i := slices.IndexFunc(*m, func(r sentRow) bool { return r.stamp.Origin == stamp.Origin }); i >= 0 {
		if last := (*m)[i]; stamp.Less(last.stamp) || stamp == last.stamp && index <= last.index {
			return false
		}
		*m = slices.Delete(*m, i, i+1)
	}
	*m = append(*m, sentRow{stamp, index})
	return true
}

// rewindDiscarded moves the mark back to the last rows that still exist, and reports whether it had to. The fabric can lose rows that
// Kafka already has when a location is removed by force (evicted) or restored from a backup. Fabric.Recall lists such commits as Lost.
func (m *sentMark) rewindDiscarded(f *fabric.Fabric) (discarded bool) {
	var kept sentMark
	for _, row := range *m {
		if recalled := f.Recall(clock.VectorOf(clock.Row{Origin: row.stamp.Origin, Time: row.stamp.Time})); len(recalled.Lost) > 0 {
			discarded, row.stamp.Time, row.index = true, recalled.Seen.At(row.stamp.Origin), math.MaxUint32
		}
		if row.stamp.Time != 0 {
			kept = append(kept, row)
		}
	}
	*m = kept
	return discarded
}
