// Package stream reads the streams of a fabric, which are message logs like Kafka topics. It also stores the state of this location's
// subscriptions (consumer groups): positions, acknowledgements and dead letters. It checks no permissions and starts no goroutine.
//
// Package subscription is the state machine that decides which consumer receives which message, and package delivery drives it. Package
// partition adds the subscriptions that all locations share. Package parking sets delayed and failed messages aside until they are due, so
// that a position can advance past them.
//
// A batch is the messages that one transaction publishes to one stream. Each location numbers batches in the order of their arrival, so an
// offset (subscription.ID) is valid only there. Installing a snapshot, a copy of the fabric from another location, renumbers them.
//
// # Guarantees
//
//   - Readers see only messages that are durable, and none that an erasure has purged since they were read ahead.
//   - A position is committed in the same transaction as the dead letters, or as the writes, that it accounts for.
//   - A stored position survives the installation of a snapshot.
//
// # Errors
//
// The package returns errors of packages errcode, delivery and fabric. Translate converts all of them to errors of errcode.
package stream

import (
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// DurableTimeout is how long a reader waits for the messages in its view to become durable.
const DurableTimeout = 30 * time.Second

// Log is a handle of one stream at this location.
type Log struct {
	Fabric *fabric.Fabric
	Core   *fabric.Core // the fabric's in-memory state; installing a snapshot replaces it and renumbers the batches
	Name   string
	ID     string // of the collection that stores the stream, because a later one may reuse the name; empty matches any
}

// NewLog returns the handle of a stream without checking that it exists.
func NewLog(f *fabric.Fabric, name, id string) Log {
	return Log{Fabric: f, Core: f.Core(), Name: name, ID: id}
}

// OpenLog returns the handle of the stream that has the name now.
func OpenLog(f *fabric.Fabric, name string) (Log, error) {
	coll, ok := f.FindStream(name)
	switch {
	case !ok:
		return Log{}, errcode.NoStream(name)
	case coll.Stream == nil:
		return Log{}, errcode.Fail(errcode.CollectionType, "%s is not a stream", errcode.Quote(name))
	}
	return NewLog(f, name, coll.ID()), nil
}

// IsStale reports whether a snapshot was installed since the handle was made.
func (l Log) IsStale() bool { return l.Core != l.Fabric.Core() }

// Open returns a read view of the fabric, which the caller closes, and the stream's collection. It fails with delivery.ErrStalePosition if
// the handle is stale, and with delivery.ErrGone after the stream was dropped.
func (l Log) Open() (*fabric.View, *fabric.Collection, error) {
	if l.IsStale() {
		return nil, nil, delivery.ErrStalePosition
	}
	v := l.Fabric.View()
	coll, ok := v.FindStream(l.Name)
	if !ok || coll.Stream == nil || l.ID != "" && coll.ID() != l.ID {
		closeView(v)
		return nil, nil, delivery.ErrGone
	}
	return v, coll, nil
}

func closeView(v *fabric.View) { _ = v.Close() }

// Read implements delivery.Stream.
func (l Log) Read(from uint64, visit func(number uint64, messages []delivery.Message) bool) error {
	v, coll, err := l.Open()
	if err != nil {
		return err
	}
	defer closeView(v)
	ctx, cancel := context.WithTimeout(context.Background(), DurableTimeout)
	defer cancel()
	end, err := l.Fabric.Streams().DurableEnd(ctx, v, coll)
	if err != nil {
		return CommitError(err)
	}
	return EachBatch(v, coll, from, end, visit)
}

// Changed implements delivery.Stream.
func (l Log) Changed() <-chan struct{} {
	v, coll, err := l.Open()
	if err != nil { // the next Read reports the error
		closed := make(chan struct{})
		close(closed)
		return closed
	}
	defer closeView(v)
	if l.isClosed() {
		later := make(chan struct{})
		time.AfterFunc(closedPollInterval, func() { close(later) })
		return later
	}
	return l.Fabric.Streams().Watch(coll)
}

// closedPollInterval paces the readers of a closed fabric until their owners end them. Its watch would wake them without a pause.
const closedPollInterval = 50 * time.Millisecond

func (l Log) isClosed() bool { return fabric.CodeOf(l.Fabric.WritesRefused()) == fabric.Closed }

// Truncated implements delivery.Stream.
func (l Log) Truncated() clock.Stamp {
	coll, ok := l.Fabric.FindStream(l.Name)
	if !ok || l.IsStale() { // the next Read reports the error
		return clock.Stamp{}
	}
	return l.Core.Streams().RecentTruncation(coll)
}

// Purges implements delivery.Stream.
func (l Log) Purges() uint64 {
	if l.IsStale() || l.isClosed() { // no later erasure would be counted
		return math.MaxUint64
	}
	return l.Core.Streams().Purges()
}

// EachBatch decodes and visits the batches with numbers in [from, end). It reassembles the fragments of a batch that compaction or the
// erasure of personal data has split. It also visits a batch whose messages were all erased, so that readers can pass it.
func EachBatch(v *fabric.View, coll *fabric.Collection, from, end uint64, visit func(uint64, []delivery.Message) bool) error {
	if err := RefuseMissedErasure(v, coll); err != nil {
		return err
	}
	var decodeErr error
	var fragments []delivery.Message
	more, splitBatch := true, uint64(0) // the number of the batch whose fragments are collected
	err := v.Batches(coll, from, func(b fabric.Batch) bool {
		if splitBatch != 0 && splitBatch != b.Number {
			more, fragments, splitBatch = visit(splitBatch, fragments), nil, 0
		}
		if !more || b.Number >= end {
			return false
		}
		messages, err := decodeBatch(&b)
		if decodeErr = err; err != nil {
			return false
		}
		if b.Divided() {
			fragments, splitBatch = append(fragments, messages...), b.Number
			return true
		}
		more = visit(b.Number, messages)
		return more
	})
	if err = errors.Join(decodeErr, err); err == nil && splitBatch != 0 {
		visit(splitBatch, fragments)
	}
	return err
}

func decodeBatch(b *fabric.Batch) ([]delivery.Message, error) {
	r := codec.ReadMessages(append([]byte(nil), b.Data...))
	count := r.Unread
	out := make([]delivery.Message, 0, count)
	originals := messages.ReadOriginals(r.Producer.Name, count)
	var m codec.Message
	for r.Next(&m) {
		out = append(out, delivery.Message{ID: subscription.ID{Number: b.Number, Index: b.First + uint32(len(out))}, Stamp: b.Stamp, Key: m.Key,
			EventTime: m.EventTime, Due: m.Due, Properties: m.Properties, Payload: m.Payload, JSON: m.JSON, Tag: delivery.TagAt(r.Producer.Name, len(out)),
			Trace: messages.TraceAt(r.Producer.Name, count, len(out)), Originals: originals.At(len(out))})
	}
	return out, r.Err()
}

// EachMessage visits all messages of a stream, until visit fails.
func EachMessage(v *fabric.View, coll *fabric.Collection, visit func(*delivery.Message) error) (err error) {
	scanErr := EachBatch(v, coll, 0, math.MaxUint64, func(_ uint64, messages []delivery.Message) bool {
		for i := 0; i < len(messages) && err == nil; i++ {
			err = visit(&messages[i])
		}
		return err == nil
	})
	return errors.Join(err, scanErr)
}

// MessageID returns the id of a message in its scope. It is the same at every location. Clients see it with IDSuffix.
func MessageID(m *delivery.Message) string {
	return m.Stamp.String() + "-" + strconv.FormatUint(uint64(m.ID.Index), 10)
}

// regionMark is between the id of a message and its region. It is valid in a key, because programs store ids to find duplicates.
const regionMark = "."

// IDSuffix returns what the ids of a region end with, because the clocks of two scopes can give the same MessageID.
func IDSuffix(f *fabric.Fabric) string {
	if f.Scope.Region == "" {
		return ""
	}
	return regionMark + f.Scope.Region
}

// SplitID returns an id without its region, and that region, which may be empty.
func SplitID(id string) (own, region string) {
	own, region, _ = strings.Cut(id, regionMark)
	return own, region
}

// IDIn returns an id with the suffix of a region, whether or not it has it already.
func IDIn(region, id string) string {
	own, _ := SplitID(id)
	return own + regionMark + region
}

// ParseMessageID is the inverse of MessageID. It ignores the suffix of a region.
func ParseMessageID(id string) (clock.Stamp, uint32, error) {
	own, _ := SplitID(id)
	if at := strings.LastIndexByte(own, '-'); at > 0 {
		stamp, stampErr := clock.ParseStamp(own[:at])
		index, indexErr := strconv.ParseUint(own[at+1:], 10, 32)
		if stampErr == nil && indexErr == nil {
			return stamp, uint32(index), nil
		}
	}
	return clock.Stamp{}, 0, errcode.Fail(errcode.BadParameter, "%s is not a message id", errcode.Quote(id))
}

// Locate converts the id that a client has for a message into its offset at this location.
func (l Log) Locate(id string) (subscription.ID, error) {
	stamp, index, err := ParseMessageID(id)
	if err != nil {
		return subscription.ID{}, err
	}
	v, coll, err := l.Open()
	if err != nil {
		return subscription.ID{}, Translate(err)
	}
	defer closeView(v)
	number, found, err := v.BatchOf(coll, stamp)
	if err != nil {
		return subscription.ID{}, errcode.From(err)
	}
	if !found {
		return subscription.ID{}, errcode.Fail(errcode.MessageNotHeld, "the stream has no message %s", errcode.Quote(id))
	}
	return subscription.ID{Number: number, Index: index}, nil
}

// Producer encodes the tags of a batch's messages, their internal metadata such as MQTT options, as the batch's producer name.
func Producer(tags []delivery.Tag) codec.Producer { return delivery.Producer(tags) }
