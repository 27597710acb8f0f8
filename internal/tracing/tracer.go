// Package tracing samples and propagates traces. It has no dependency on OpenTelemetry: package node/otlp records and exports the spans.
//
// # Guarantees
//
//   - A nil Tracer and a nil Span are valid. They do nothing and allocate nothing.
//   - The rate of spans is bounded, regardless of what clients send.
//
// # Duties of callers
//
// Names and attributes leave the location. They must not hold credentials, keys or contents of documents, or the text of an error.
package tracing

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Backend records spans. It must not block.
type Backend interface {
	// Start starts a span, in a new trace if parent is empty.
	Start(parent Context, kind Kind, name string) (Context, Recording)
}

// Recording is a span of a Backend.
type Recording interface {
	SetString(key, text string)
	SetInt(key string, n int)
	End(errorCode string)
}

// messagesPerTrace is the ratio between the limits on traced messages and traced requests, because one request can lead to many messages.
const messagesPerTrace = 10

// Tracer decides which requests and messages of a location are traced. It is safe for concurrent use.
type Tracer struct {
	backend Backend
	env     env.Env
	ratio   float64

	// The budgets are separate, so that clients who ask for traces cannot displace the location's own sample.
	sampled, requested, messages tokenBucket
}

// New returns a tracer that samples a ratio of the requests, but no more than perSecond.
func New(backend Backend, e env.Env, ratio float64, perSecond int64) *Tracer {
	rate := float64(perSecond)
	return &Tracer{backend: backend, env: e, ratio: ratio, sampled: tokenBucket{rate: rate}, requested: tokenBucket{rate: rate}, messages: tokenBucket{rate: rate * messagesPerTrace}}
}

// Request starts the span of a request, or returns nil if it is not sampled. traceparent is the client's header, if it sent one. A request
// within a traced request becomes its child.
func (t *Tracer) Request(ctx context.Context, traceparent, name string) *Span {
	if t == nil {
		return nil
	}
	if outer := FromContext(ctx); outer != nil {
		return outer.Child(Internal, name, "")
	}
	parent, sampled := parseTraceparent(traceparent)
	limit := &t.requested
	if parent == "" {
		limit, sampled = &t.sampled, env.Float(t.env.Rand) < t.ratio
	}
	if !sampled || !limit.take(t.env.Clock) {
		return nil
	}
	return start(t.backend, new(atomic.Int64), parent, Server, name)
}

// Message continues the trace of a message of a stream. It returns nil if the message has no trace, or if the budget for messages is used up.
func (t *Tracer) Message(parent Context, operation, stream string) *Span {
	if t == nil || parent == "" || !t.messages.take(t.env.Clock) {
		return nil
	}
	return start(t.backend, new(atomic.Int64), parent, Consumer, operation+" "+stream)
}

// tokenBucket is a rate limiter whose burst size is one second's worth of tokens.
type tokenBucket struct {
	rate float64 // per second

	mu   sync.Mutex
	used float64
	at   time.Duration // monotonic time for which used was computed
}

func (b *tokenBucket) take(clock env.Clock) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := clock.Monotonic()
	b.used, b.at = max(0, b.used-(now-b.at).Seconds()*b.rate), now
	if b.used+1 > b.rate {
		return false
	}
	b.used++
	return true
}
