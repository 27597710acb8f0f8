package faults

import (
	"encoding/base64"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
	"github.com/selvedge-db/selvedge/value"
)

// When a user's function or streaming SQL pipeline (r.owner) cannot handle a message, a dead letter, called a fault, goes to its
// stream of faults. After fixing the cause, the user asks for a retry. Retried faults stay in the stream, so this file uses a stored
// cursor to find the others, and rebuilds the original messages from them.

// maxPageBytes bounds the memory of a page.
const maxPageBytes = 8 << 20

// page holds the oldest faults that have not been retried.
type page struct {
	faults []delivery.Message
	until  string // the id of the last fault to retry; see Result.Until
	more   bool
}

// readPage reads a page of the faults up to the one with the id until, or up to the newest.
func (r *retrier) readPage(until string) (page, error) {
	log, err := stream.OpenLog(r.env.Fabric, r.owner.FaultStream)
	if err != nil {
		return page{}, err
	}
	v, coll, err := log.Open()
	if err != nil {
		return page{}, err
	}
	defer func() { _ = v.Close() }()
	if until == "" {
		if _, until, err = stream.NewReader(log, v, coll, stream.FromLatest); err != nil {
			return page{}, err
		}
	}
	end, err := stream.Seek(v, coll, until)
	if err != nil {
		return page{}, err
	}
	// A Stamp is a commit timestamp, and its Origin identifies the committing location. retried has the last retried fault of each.
	retried, _, err := readCursor(v, &r.owner)
	if err != nil {
		return page{}, err
	}
	// A batch holds the messages of one transaction. The stream numbers its batches in the order in which this location applied them.
	first := uint64(math.MaxUint64) // the first batch that can have an unretried fault; the timestamps are faster to read than the messages
	err = v.EachStamp(coll, func(stamp clock.Stamp, number uint64) bool {
		if !stamp.Less(retried[stamp.Origin].stamp) {
			first = min(first, number)
		}
		return true
	})
	if err != nil || first > end.Number {
		return page{}, err
	}
	got, err := delivery.Scan{After: subscription.Before(first), MaxMessages: maxFaultsPerCall, MaxBytes: maxPageBytes, Exact: true,
		Wanted: func(m *delivery.Message) bool { return !end.Less(m.ID) && !retried.covers(m) }}.Run(log.Read, nil)
	return page{faults: got.Messages, until: until, more: got.More}, err
}

// messageOf rebuilds the failed message from the JSON event in a fault; it is the inverse of consumer.Event. found is false if
// the value is not such an event, or if the fault omits an oversized payload and the source stream has deleted the message.
func messageOf(f *fabric.Fabric, event value.Value) (source string, m stream.LeasedMessage, found bool, err error) {
	member := func(name string) value.Value {
		v, _ := event.Get(name)
		return v
	}
	source = member("stream").Str()
	stamp, index, parseErr := stream.ParseMessageID(member("id").Str())
	if source == "" || parseErr != nil {
		return "", m, false, nil
	}
	attempts, _ := member("attempt").Int64()
	m.Stamp, m.ID.Index, m.Key, m.Failed = stamp, index, []byte(member("key").Str()), uint16(min(max(attempts, 0), math.MaxUint16-1))
	m.EventTime, _ = member("eventTime").Int64()
	if properties := member("properties"); properties.Kind() == value.KindObject {
		m.Properties = value.AppendJSON(nil, properties)
	}
	content, isJSON := event.Get("value")
	switch text, payload := member("text"), member("payload"); {
	case isJSON:
		m.Payload, m.JSON = value.AppendJSON(nil, content), true
	case text.Kind() == value.KindString:
		m.Payload = []byte(text.Str())
	case payload.Kind() == value.KindString:
		m.Payload, parseErr = base64.StdEncoding.DecodeString(payload.Str())
	default:
		m.Message, found, err = storedMessage(f, source, stamp, index)
		return source, m, found, err
	}
	return source, m, parseErr == nil, nil
}

// storedMessage reads one message of a stream.
func storedMessage(f *fabric.Fabric, name string, stamp clock.Stamp, index uint32) (m delivery.Message, found bool, err error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	coll, ok := v.FindStream(name)
	if !ok || coll.Stream == nil {
		return m, false, nil
	}
	number, ok, err := v.BatchOf(coll, stamp)
	if err != nil || !ok {
		return m, false, err
	}
	err = stream.EachBatch(v, coll, number, number+1, func(_ uint64, batch []delivery.Message) bool {
		if i := slices.IndexFunc(batch, func(m delivery.Message) bool { return m.ID.Index == index }); i >= 0 {
			m, found = batch[i], true
		}
		return false
	})
	return m, found, err
}

// EachUnretried visits the faults since o.Since that Retry has neither retried nor skipped, until visit fails.
func (o *Owner) EachUnretried(v *fabric.View, visit func(*delivery.Message) error) error {
	coll, exists := v.FindStream(o.FaultStream)
	if !exists || coll.Stream == nil {
		return nil
	}
	retried, _, err := readCursor(v, o)
	if err != nil {
		return err
	}
	return stream.EachMessage(v, coll, func(m *delivery.Message) error {
		if retried.covers(m) || m.Stamp.Time.Millis() < o.Since {
			return nil
		}
		return visit(m)
	})
}
