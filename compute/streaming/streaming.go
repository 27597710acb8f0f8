// Package streaming runs the subscriptions of streams at one location.
//
// Package subscription decides who receives which message. This package is its runner: it reads the stream, stores positions
// and wakes consumers. A Book holds the subscriptions that have consumers. Each of them has one goroutine; a subscription
// without consumers is a stored position and nothing else.
//
// # Guarantees
//
//   - Each message is delivered until a consumer acknowledges it, or until it has used up its attempts. Then it goes to the
//     dead-letter stream, in the transaction that acknowledges it.
//   - A consumer holds at most as many messages as its window. A consumer that is slow or vanishes delays no other consumer.
//   - Only the consumer that received a message last can acknowledge it.
//   - What Flush waited for is durable. Without Flush, acknowledgements are durable soon after, or when the last consumer leaves
//     or the Book closes; a crash before that leads to another delivery.
//   - Memory: the numbers of the messages in the window, and about cacheBytes of messages for each subscription.
//
// # Errors
//
// ErrGone when the stream is dropped, ErrMoved when positions have changed and the consumer has to join again, ErrReplaced
// when somebody else has set the position, ErrClosed when the location stops, ErrNotHeld for an acknowledgement of a message that the
// consumer does not have, ErrBusy for a change of a subscription that has consumers, and those of package subscription.
package streaming

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/subscription"
)

// The errors of this package.
var (
	ErrGone    = errors.New("the stream does not exist any more")
	ErrMoved   = errors.New("the location has replaced its copy of the stream: connect again")
	ErrClosed  = errors.New("the location is shutting down")
	ErrNotHeld = errors.New("the consumer does not have this message: it never received it, or the message went to another consumer after a timeout")
	ErrBusy    = errors.New("the subscription has consumers")
	ErrMode    = errors.New("the subscription has consumers of another type")
	ErrLeft    = errors.New("the consumer has left")

	ErrReplaced = errors.New("the subscription was moved to another place in the stream: connect again")
)

// Message is a message as a stream has it.
type Message struct {
	ID         subscription.ID
	Stamp      clock.Stamp // of the transaction that published it
	Key        []byte
	EventTime  int64 // Unix milliseconds; 0 for none
	Due        int64 // Unix milliseconds; no consumer receives it before
	Properties []byte
	Payload    []byte
	JSON       bool
}

// size is what a message takes in memory.
func (m *Message) size() int { return 128 + len(m.Key) + len(m.Properties) + len(m.Payload) }

// Stream is a stream as a location stores it. It is safe for concurrent use.
type Stream interface {
	// Read visits the batches from a number on, in order, until visit is false. It shows only what is durable.
	Read(from uint64, visit func(number uint64, messages []Message) bool) error
	// Changed gives a channel that is closed when there may be more to read than before the call.
	Changed() <-chan struct{}
	// Store makes a position durable, and publishes dead messages in the same transaction.
	Store(ctx context.Context, position []byte, dead []Message) error
}

// Config is what a consumer asks of its subscription.
type Config struct {
	subscription.Config
	// Pace is the least time between two stored positions, unless a caller waits for one.
	Pace time.Duration
	// Wanted tells which messages go to consumers; the others are done. Nil for all.
	Wanted func(m *Message) bool
	// Moved, unless nil, tells that the Stream can store no position any more. The Book asks before a consumer joins others and before a Settlement,
	// and then ends the consumers with ErrMoved.
	Moved func() bool
	// Ended, unless nil, is called when the subscription has no consumers any more and its position is stored.
	Ended func()
}

// Delivery is a message for a consumer.
type Delivery struct {
	Message
	Failed uint16 // earlier attempts
}
