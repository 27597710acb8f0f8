// Package delivery runs the subscriptions of streams at one location.
//
// A subscription is a durable consumer group. A state machine (subscription.Machine, "the machine") decides which consumer receives which
// message. This package does its I/O: it reads the stream, stores positions and wakes consumers. A subscription with consumers has one
// goroutine, and is listed in its fabric's Subscriptions. One without consumers is only a stored position.
//
// The machine keeps a limited set of unfinished messages in memory: the subscription's window. A consumer's window is its prefetch limit.
//
// # Guarantees
//
//   - Each message is delivered until a consumer acknowledges it, or until it has used up its attempts. Then it goes to the
//     dead-letter stream, in the transaction that acknowledges it.
//   - A consumer holds at most as many messages as its prefetch limit. A consumer that is slow or vanishes delays no other consumer.
//   - A message is not delivered once it is durably truncated from the stream. It counts as done, even if a consumer holds it.
//   - Nor is it delivered once an erasure has purged it. A consumer that keeps deliveries for later calls DropIfPurged before it uses one.
//   - Only the consumer that received a message last can acknowledge it.
//   - What Flush waited for is durable. Without Flush, acknowledgements are durable soon after, or when the last consumer leaves
//     or Subscriptions is closed; a crash before that leads to another delivery.
//   - Memory: the numbers of the messages in the window, and about cacheBytes of messages for each subscription. Messages that wait
//     for a time are parked outside the window: package parking stores a copy, and recalls it when it is due.
//
// # Errors
//
// ErrStalePosition means that the consumer has to join again: a snapshot from another location has replaced the local copy of the stream,
// or this location no longer owns the subscription's partition. ErrGone means that the stream was dropped, ErrRepositioned that another caller
// has set the position, and ErrClosed that the location is stopping. ErrNotHeld refuses to acknowledge a message that the consumer does not
// hold, and ErrBusy a change of a subscription that has consumers. The errors of package subscription are passed on.
package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// The errors of this package.
var (
	ErrGone          = errors.New("the stream does not exist any more")
	ErrStalePosition = errors.New("the location has replaced its copy of the stream: connect again")
	ErrClosed        = errors.New("the location is shutting down")
	ErrNotHeld       = errors.New("the consumer does not have this message: it never received it, or the message went to another consumer after a timeout")
	ErrBusy          = errors.New("the subscription has consumers")
	ErrMode          = errors.New("the subscription has consumers of another type")
	ErrLeft          = errors.New("the consumer has left")

	ErrRepositioned = errors.New("the subscription was moved to another position in the stream: connect again")
)

// Message is a decoded message of a stream.
type Message struct {
	ID         subscription.ID
	Stamp      clock.Stamp // of the transaction that published it
	Key        []byte
	EventTime  int64 // Unix milliseconds; 0 for none
	Due        int64 // Unix milliseconds; no consumer receives the message before this time
	Properties []byte
	Payload    []byte
	JSON       bool
	Tag        Tag
	Trace      tracing.Context // of the commit that published it; empty unless that was traced
	Originals  []messages.ID   // its earlier ids, if an evicted location has published it again
}

// Tag is internal metadata of a message: its MQTT publish options, or that it is an error record. No reply shows it, and no
// request can set it. It is zero for other messages.
type Tag struct {
	MQTT     bool
	QoS      byte
	Retain   bool
	Shadowed bool   // it went to the default MQTT stream, because its publisher had no access to the topic's own stream
	Fault    bool   // the server has published the message to record a failure of a stored function or an outgoing request
	Moved    bool   // the move of a data subject has published it to a compacted stream, so triggers and pipelines skip it
	Client   uint64 // a hash of the publisher's credential and client id; 0 if a streaming SQL job published it
}

// RepeatsEarlier reports whether a consumer that exists since a time, in Unix milliseconds, has had the message in another region.
func (m *Message) RepeatsEarlier(sinceMs int64) bool {
	return m.Tag.Moved && m.Stamp.Time.Millis() >= sinceMs
}

// size estimates the memory of a message in bytes.
func (m *Message) size() int { return 128 + len(m.Key) + len(m.Properties) + len(m.Payload) }

// Filter reports whether a reader may see a message, and can replace its payload. Nil shows all messages.
type Filter func(m *Message) (visible bool, err error)

// Stream is the storage behind a subscription: its messages and its position. It is safe for concurrent use.
type Stream interface {
	// Read visits the batches in order, starting at number from, until visit returns false. It shows only durable batches.
	// A batch is what one transaction published to the stream.
	Read(from uint64, visit func(number uint64, messages []Message) bool) error
	// Changed returns a channel that is closed when there may be more to read than before the call.
	Changed() <-chan struct{}
	// Truncated returns a stamp below which the messages of earlier Reads have been removed. Changed signals when it rises.
	// It is called for each delivery, so it must be cheap.
	Truncated() clock.Stamp
	// Purges returns a number that changes when an erasure may have deleted messages of earlier Reads. It must be cheap too.
	Purges() uint64
	// Store makes a position and its parked messages durable, and publishes dead messages in the same transaction.
	Store(ctx context.Context, c *parking.Commit, dead []Message) error
}

// Config configures a running subscription.
type Config struct {
	subscription.Config
	// StoreInterval is the least time between two stored positions, unless a caller waits for one.
	StoreInterval time.Duration
	// Linger keeps a subscription that has read ahead running for this long after its last consumer. The next consumer then joins it without
	// a new Start, so this suits only consumers that always pass the same Start.
	Linger time.Duration
	// Wanted selects the messages for consumers; the others count as acknowledged. Nil selects all.
	Wanted func(m *Message) bool
	// Moved, unless nil, reports that the Stream can no longer store positions. It is called before a further consumer joins and in
	// PrepareAcks; if it is true, the consumers end with ErrStalePosition.
	Moved func() bool
	// OnEnd, unless nil, is called when the subscription has no consumers any more and its position is stored.
	OnEnd func()
}

// Delivery is a message for a consumer.
type Delivery struct {
	Message
	Failed uint16 // earlier attempts

	consumer *Consumer
	purges   uint64 // Stream.Purges before the message was read
}

// DropIfPurged acknowledges a message that an erasure has deleted since its delivery, and reports that it must not be used.
func (d *Delivery) DropIfPurged() (dropped bool, _ error) {
	if d.consumer == nil || d.consumer.runner.stream.Purges() == d.purges {
		return false, nil
	}
	if _, found, err := d.consumer.runner.message(d.ID); found || err != nil {
		return false, err
	}
	_ = d.consumer.Done(d.ID) // if the message has gone to another consumer, that one skips it
	return true, nil
}
