package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// A user deploys code, a function or a streaming SQL pipeline, that is to handle each message of a stream. This file feeds it from a
// subscription, which works like a queue: a pulled message is leased, and is then acknowledged, retried later, or replaced by an error
// record (a fault) in a dead-letter stream.
//
// Faults copy the message, which matters for personal data. A region is a geo-partition of a fabric, whose keys can name the person
// that the data belongs to, the data subject of the GDPR. Once that person is erased or has moved away, no fault may bring the data back.

// Database has the operations of a consumer that are subject to the limits of the tenant.
type Database interface {
	// Subscribe creates a subscription whose consumers compete for messages, unless it exists. It spans all locations, unless the stream
	// is local (not replicated).
	Subscribe(ctx context.Context, stream, subscription, from string) error
	// Forward acknowledges a message and publishes others to a stream, in one transaction. There may be none to publish.
	Forward(ctx context.Context, m *stream.LeasedMessage, to string, messages []Message) error
}

// Consumer reads a subscription at this location. For a replicated stream, all locations share the subscription, so each message is
// handled once: where it was published, as long as that location is up. The messages of a local stream stay at their location.
type Consumer struct {
	Fabric       *fabric.Fabric
	Streams      *partition.Coordinator
	DB           Database
	Clock        env.Clock
	Stream       string
	Subscription string
	DeadLetters  string // the stream for messages that cannot be handled
	Since        int64  // Unix milliseconds: when the subscription was first declared, at any location
	OnHealthy    func() // unless nil, called when a batch is finished, or a pull has found nothing to do
	// Unhandled, unless nil, acknowledges the messages that another subscription has handled in place of this one, and returns the rest.
	Unhandled func(context.Context, []stream.LeasedMessage) ([]stream.LeasedMessage, error)
}

// Start returns Since as a position in the stream.
func (c Consumer) Start() string { return time.UnixMilli(c.Since).UTC().Format(time.RFC3339Nano) }

const (
	pullWait = 20 * time.Second // how long a pull waits for messages before the subscription is looked up again
	// idlePullWait replaces pullWait once an empty pull has reported the consumer as healthy.
	idlePullWait = time.Minute
	// pullLease must outlast a batch even if Run splits and retries it. Leases are in memory, so a restart does not wait for them.
	pullLease    = time.Hour
	maxPullBytes = 8 << 20

	// declareTimeout is how long a consumer waits for the deployment of its function or pipeline to create the subscription, before doing so itself.
	declareTimeout = 5 * time.Second
)

// waitDelay is the pause between checks for writability or for the subscription. It starts short, because a deployment at this location
// declares the subscription right after its consumer has started.
func waitDelay(checks int) time.Duration {
	return backoff.Policy{Min: 5 * time.Millisecond, Max: 200 * time.Millisecond}.Delay(checks)
}

// Declare creates the dead-letter stream and the subscription, unless they exist. A new subscription starts at from.
func (c Consumer) Declare(ctx context.Context, from string) error {
	coll, ok := c.Fabric.FindStream(c.Stream)
	if !ok {
		return errcode.NoStream(c.Stream)
	}
	if err := stream.EnsureDerived(ctx, c.Fabric, c.DeadLetters, coll.Local, c.Stream); err != nil {
		return errcode.From(err)
	}
	return c.DB.Subscribe(ctx, c.Stream, c.Subscription, from)
}

// Consume passes batches of up to maxBatch messages to h, until ctx ends or an error occurs that the messages did not cause.
// It releases the unhandled messages before it returns.
func (c Consumer) Consume(ctx context.Context, h Handler[stream.LeasedMessage], maxBatch int) error {
	s := &session{Handler: h, consumer: c}
	defer s.release()
	return Run(ctx, s, maxBatch)
}

// session pulls the messages for one call of Run, and remembers them so that the unhandled ones can be released.
type session struct {
	Handler[stream.LeasedMessage]
	consumer Consumer
	held     []stream.LeasedMessage // the messages of the last pull
}

// Receive implements Steps. It waits while the location refuses writes: no message could be acknowledged then, so the handler would
// repeat its side effects, such as HTTP requests.
func (s *session) Receive(ctx context.Context, limit int) ([]stream.LeasedMessage, error) {
	c := &s.consumer
	if len(s.held) > 0 {
		c.reportHealthy()
	}
	for checks, wait := 1, pullWait; ; checks++ {
		if c.Fabric.WritesRefused() != nil {
			if err := env.Sleep(ctx, c.Clock, waitDelay(checks)); err != nil {
				return nil, err
			}
			continue
		}
		pulled, err := c.Streams.PullAsWorker(ctx, c.Fabric, c.Stream, c.Subscription, stream.PullRequest{Max: limit, MaxBytes: maxPullBytes, Lease: pullLease, Wait: wait})
		switch {
		case err == nil && len(pulled.Messages) > 0:
			if s.held = pulled.Messages; c.Fabric.WritesRefused() == nil {
				return s.held, nil
			}
			s.release()
		case err == nil:
			c.reportHealthy()
			wait, err = idlePullWait, ctx.Err() // a cancelled pull returns no messages
		case errcode.From(err).Code != errcode.SubscriptionNotFound:
			return nil, err
		case c.Clock.WallMs() < c.Since+declareTimeout.Milliseconds() && c.Fabric.Scope.Region == "":
			// The deployment is about to create the subscription. It never does so in a region, where the consumer creates it at once.
			err = env.Sleep(ctx, c.Clock, waitDelay(checks))
		default:
			err = c.Declare(ctx, c.Start())
		}
		if err != nil {
			return nil, err
		}
	}
}

// Handle implements Steps. It leaves out the messages that an erasure has deleted while the earlier ones of their pull were handled.
func (s *session) Handle(ctx context.Context, messages []stream.LeasedMessage) error {
	kept := make([]stream.LeasedMessage, 0, len(messages))
	for i := range messages {
		dropped, err := messages[i].DropIfPurged()
		if err != nil {
			return fmt.Errorf("%w: %w", ErrUnavailable, stream.Translate(err))
		}
		if !dropped {
			kept = append(kept, messages[i])
		}
	}
	if s.consumer.Unhandled != nil {
		var err error
		if kept, err = s.consumer.Unhandled(ctx, kept); err != nil {
			return fmt.Errorf("%w: %w", ErrUnavailable, stream.Translate(err))
		}
	}
	if len(kept) == 0 {
		return nil
	}
	return s.Handler.Handle(ctx, kept)
}

func (c Consumer) reportHealthy() {
	if c.OnHealthy != nil {
		c.OnHealthy()
	}
}

// release returns the unacknowledged messages to the subscription, without counting an attempt.
func (s *session) release() {
	for i := range s.held {
		s.held[i].Receipt.Release()
	}
	s.held = nil
}

// MarkUnavailable adds ErrUnavailable to the error of a transaction if its messages did not cause it.
func MarkUnavailable(err error) error {
	if err == nil {
		return nil
	}
	if e := errcode.From(err); e.RetryAfter > 0 || e.Code == errcode.MessageNotHeld || e.Code == errcode.WriteConflict || errors.Is(err, fabric.ErrUnconfirmed) {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
}

// Retry counts a failed attempt. The subscription delivers the message again after a growing delay, which is at least minDelay while the
// location runs.
func Retry(m *stream.LeasedMessage, minDelay time.Duration) error {
	return MarkUnavailable(stream.Translate(m.Receipt.Fail(minDelay)))
}

// DeadLetter acknowledges a message and publishes a fault for it, in one transaction. The fault holds
// the reason, the message as an event, and the JSON fields in handlerFields, which identify the handler.
func (c Consumer) DeadLetter(ctx context.Context, m *stream.LeasedMessage, reason string, handlerFields ...value.Member) error {
	coll, ok := c.Fabric.FindStream(c.Stream)
	if err := stream.EnsureDerived(ctx, c.Fabric, c.DeadLetters, ok && coll.Local, c.Stream); err != nil { // a user may have dropped it
		return MarkUnavailable(err)
	}
	depth := Depth(&m.Message) // how many handlers in a row have led to this message
	if depth > MaxDepth {      // a loop through dead-letter streams: acknowledge, and publish nothing
		return MarkUnavailable(c.DB.Forward(ctx, m, c.DeadLetters, nil))
	}
	forward := func(key, reason string, event value.Value, subjects ...string) error {
		fault := value.Object(handlerFields...).With("error", value.String(reason)).With("event", event)
		out := Message{Key: key, Value: fault, Depth: depth + 1, Fault: true}
		if len(subjects) > 0 { // the commit then leaves the fault out if an erasure has overtaken it
			out.Properties = value.Object(value.Member{Name: SubjectsProperty, Value: value.String(strings.Join(subjects, "\n"))})
		}
		return c.DB.Forward(ctx, m, c.DeadLetters, []Message{out})
	}
	var derived, listed, end []string
	if c.Fabric.Scope.Region != "" {
		derived, listed = fabric.DerivedSubjects(m.Key, m.Properties), fabric.ListedSubjects(m.Properties)
	}
	if slices.Contains(listed, fabric.SubjectsEnd) {
		end = []string{fabric.SubjectsEnd}
	}
	if c.subjectErasedOrMoved(m, derived) { // the fault would bring erased data back
		if shared, err := c.hasOthers(listed); err != nil {
			return MarkUnavailable(err)
		} else if !shared { // otherwise the purge waits for the fault
			return MarkUnavailable(forward("", ErasedOrMovedReason, value.Object(envelope(c.Fabric, c.Stream, m)...), end...))
		}
	}
	if len(derived) > 0 { // a fired timer has its subject in its key
		listed = derived
	}
	err := forward(string(m.Key), reason, Event(c.Fabric, c.Stream, m), listed...)
	if IsTooLarge(err) { // without a fault the message would block its subscription forever
		subject := ""
		if len(derived) > 0 { // the reason can quote personal data, so the fault's key must still name the data subject
			subject, _ = region.SubjectOf(derived[0]) // a condition names none
		} else if c.Fabric.Scope.Region != "" {
			subject, _ = region.SubjectOf(string(m.Key))
			subject = cmp.Or(c.Fabric.Schema().SubjectOfMessage(c.Fabric.Scope.Region, string(m.Key), m.Payload), subject)
		}
		err = forward(fmt.Sprintf("%.254s", subject), fmt.Sprintf("%.300s; the data is too large to be part of this fault", reason), value.Object(envelope(c.Fabric, c.Stream, m)...), listed...)
	}
	return MarkUnavailable(err)
}

// ErasedOrMovedReason is the error text of a dead letter whose content is left out because SubjectErasedOrMoved is true.
const ErasedOrMovedReason = "the data subject was erased or has moved, so this fault has none of its data"

// SubjectErasedOrMoved reports whether the person that a key belongs to was erased from the region, or has moved to another.
func SubjectErasedOrMoved(scope fabric.Scope, v *fabric.View, key string) bool {
	code := fabric.CodeOf(scope.CheckSubject(v, key))
	return code == fabric.SubjectErased || code == fabric.SubjectMoved
}

// subjectErasedOrMoved applies SubjectErasedOrMoved to the key of a message. If the key names no data subject, it tries the derived
// subjects and the value of each top-level field of the JSON payload instead.
func (c Consumer) subjectErasedOrMoved(m *stream.LeasedMessage, derived []string) bool {
	if c.Fabric.Scope.Region == "" {
		return false
	}
	v := c.Fabric.View()
	defer func() { _ = v.Close() }()
	isGone := func(key string) bool { return SubjectErasedOrMoved(c.Fabric.Scope, v, key) }
	if scope := c.Fabric.Scope; scope.IsMessageErased(v, string(m.Key), m.Payload) {
		return true
	}
	if subject, named := region.SubjectOf(string(m.Key)); named {
		return isGone(subject)
	}
	fields := Content(m.Payload, m.JSON).Value.Members()
	return slices.ContainsFunc(derived, isGone) || slices.ContainsFunc(fields, func(field value.Member) bool { return isGone(field.Value.Str()) })
}

// IsErased reports whether a message of a region belongs to an erased data subject, and has no values of others. subject is the one
// that its key names, or "".
func (c Consumer) IsErased(m *stream.LeasedMessage, subject string) (bool, error) {
	scope := c.Fabric.Scope
	if scope.Region == "" {
		return false, nil
	}
	v := c.Fabric.View()
	defer func() { _ = v.Close() }()
	if fabric.CodeOf(scope.CheckSubject(v, subject)) != fabric.SubjectErased && !scope.IsMessageErased(v, string(m.Key), m.Payload) {
		return false, nil
	}
	shared, err := c.hasOthers(fabric.ListedSubjects(m.Properties))
	return !shared, err
}

func (c Consumer) hasOthers(listed []string) (bool, error) {
	v := c.Fabric.View()
	defer func() { _ = v.Close() }()
	return c.Fabric.Scope.HasOthers(v, listed)
}

// IsTooLarge reports whether a transaction failed because of the size of its messages.
func IsTooLarge(err error) bool {
	if err == nil {
		return false
	}
	code := errcode.From(err).Code
	return code == errcode.DocumentTooLarge || code == errcode.BodyTooLarge
}
