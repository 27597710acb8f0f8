package outbox

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// A subscription keeps the delay of a failed message in memory only. To make Retry-After survive a restart or a failover, the sender replaces
// the message by a copy with a due time. These properties of the copy preserve the request's id and attempt count.
const (
	idProperty       = "selvedge-request"  // the id of the first message
	attemptsProperty = "selvedge-attempts" // the failed attempts of the earlier messages
)

// retryAfterError is the error of an attempt whose receiver has asked for a delay.
type retryAfterError struct {
	error
	delay time.Duration
}

func (e *retryAfterError) Unwrap() error { return e.error }

func property(m *delivery.Message, name string) string {
	if m.Properties == nil {
		return ""
	}
	text, _ := value.Lazy(m.Properties).Get(name)
	return strings.Clone(text.Str())
}

// RequestID returns the id of the message that first held a request. It is the same for all attempts.
func RequestID(m *delivery.Message) string {
	if _, _, err := stream.ParseMessageID(property(m, idProperty)); err != nil {
		return stream.MessageID(m)
	}
	return property(m, idProperty)
}

// attemptOf returns the attempt number of a delivery, counted from 1. It includes the attempts of earlier copies of the message.
func attemptOf(m *stream.LeasedMessage) int {
	earlier, _ := strconv.Atoi(property(&m.Message, attemptsProperty)) // most messages have none
	return min(max(earlier, 0), maxAttempts) + int(m.Failed) + 1
}

// CopyForRetry returns a copy of an outbox message that keeps its idempotency key, and records how many attempts have failed.
func CopyForRetry(m *delivery.Message, attempts int) consumer.Message {
	properties := value.Object(value.Member{Name: idProperty, Value: value.String(RequestID(m))},
		value.Member{Name: attemptsProperty, Value: value.String(strconv.Itoa(attempts))})
	if subjects := property(m, consumer.SubjectsProperty); subjects != "" {
		properties = properties.With(consumer.SubjectsProperty, value.String(subjects))
	}
	return consumer.Message{Key: string(m.Key), Properties: properties, Value: consumer.Content(m.Payload, true).Value, Depth: consumer.Depth(m)}
}

// retry arranges the next attempt.
func (s *Sender) retry(ctx context.Context, m *stream.LeasedMessage, cause error) error {
	attempt := attemptOf(m)
	delay := backoff.Policy{Min: time.Second, Max: time.Minute}.Delay(attempt)
	var retryAfter *retryAfterError
	if !errors.As(cause, &retryAfter) {
		return consumer.Retry(m, delay)
	}
	delay = max(delay, retryAfter.delay)
	next := CopyForRetry(&m.Message, attempt)
	next.Due = s.Env.Clock.WallMs() + delay.Milliseconds()
	span := s.Env.TraceMessage("postpone", s.Consumer.Stream, m) // the copy continues the trace
	err := s.Env.DB.Forward(tracing.NewContext(ctx, span), m, s.Consumer.Stream, []consumer.Message{next})
	errcode.EndSpan(span, err)
	if err != nil {
		s.Env.Log.Warn("cannot store a Retry-After delay; it is lost if the location restarts", "stream", s.Consumer.Stream, "error", err)
		return consumer.Retry(m, delay)
	}
	return nil
}
