package trigger

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// Retention can delete a function's queued HTTP requests before they are sent. Each location deletes expired requests itself,
// and may be the only one that had them, so each reports its own count in a fault (a dead letter). The same transaction stores
// that count in a local record, under expiredPrefix and the function's name:
//
//	expiredVersion SUBSCRIPTION-NAME SUBSCRIPTION-ID COUNT
const (
	expiredPrefix  = "function/expired/"
	expiredVersion = "1"
)

// reportExpired publishes a fault if the retention has deleted more unsent requests. It returns the time until the next check.
func (t *trigger) reportExpired(ctx context.Context) (time.Duration, error) {
	f, c := t.env.Fabric, &t.consumer
	count, record, err := t.unreportedExpired()
	if err != nil || count <= 0 || f.WritesRefused() != nil {
		return outbox.ExpiryCheckInterval, err
	}
	fn, err := t.currentFunction(ctx)
	if err != nil {
		return 0, err
	}
	coll, ok := f.FindStream(c.Stream)
	if err := stream.EnsureDerived(ctx, f, c.DeadLetters, ok && coll.Local, c.Stream); err != nil { // a user may have dropped it
		return 0, err
	}
	fault := value.Object(fn.FaultFields()...).With("expired", value.Int(count)).With("location", value.String(t.env.Location)).
		With("error", value.String("requests have expired before they were sent: to outlast longer outages, raise the retention of the stream "+c.Stream))
	batch := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &codec.Message{Payload: value.AppendJSON(nil, fault), JSON: true})
	_, err = f.Commit(ctx, fabric.Transaction{Records: []fabric.RecordWrite{record}, Messages: []fabric.MessagesWrite{{Stream: c.DeadLetters, Batch: batch}}})
	return outbox.ExpiryCheckInterval, err
}

// unreportedExpired returns the number of expired requests that no fault has counted, and the record that marks them as reported.
func (t *trigger) unreportedExpired() (count int64, record fabric.RecordWrite, err error) {
	f := t.env.Fabric
	v := f.View()
	defer func() { _ = v.Close() }()
	id, count, err := outbox.CountExpired(v, stream.NewLog(f, t.consumer.Stream, ""), t.consumer.Subscription)
	if err != nil || count == 0 {
		return 0, record, err
	}
	head := expiredVersion + " " + t.consumer.Subscription + " " + id + " "
	record = fabric.RecordWrite{Key: expiredPrefix + t.function, Data: strconv.AppendInt([]byte(head), count, 10)}
	stored, _, err := f.Streams().Record(v, record.Key)
	if text, same := strings.CutPrefix(string(stored), head); same {
		reported, _ := strconv.ParseInt(text, 10, 64) // after damage, all are reported again
		count -= reported
	}
	return count, record, err
}

// forgetExpired removes the record of a trigger that has ended.
func (t *trigger) forgetExpired(ctx context.Context) error {
	f, key := t.env.Fabric, expiredPrefix+t.function
	v := f.View()
	_, found, err := f.Streams().Record(v, key)
	_ = v.Close() // closing only releases memory
	if found {
		_, err = f.Commit(ctx, fabric.Transaction{Records: []fabric.RecordWrite{{Key: key}}})
	}
	return err
}
