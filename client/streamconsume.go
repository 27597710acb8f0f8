package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// A consumer pulls messages in batches. The server reserves each batch for it under a lease, and the consumer reports each message as
// done, failed or released (given back without counting as a failed attempt).

const (
	// numMessageNotHeld is the error number for an expired lease or a moved subscription. Unacknowledged messages are redelivered.
	numMessageNotHeld = 30063
	unreachablePause  = time.Second // before retrying an unreachable location
	consumeLease      = time.Minute
)

// Consume passes the messages of a subscription to handle, one at a time. A message for
// which handle returns an error is redelivered. handle may take as long as it needs. In a
// key-shared subscription, later messages of a key wait for one that failed.
//
// Consume retries an unreachable location, and returns when the context ends or the server
// refuses. If all locations share the subscription (ScopeGlobal), it fails over to another location of the client.
func (s Stream) Consume(ctx context.Context, subscription string, handle func(StreamMessage) error) error {
	return s.consume(ctx, subscription, handle, nil)
}

// pullOutcomes collects the results for the messages of a pull.
type pullOutcomes struct {
	keyed            bool            // the subscription keeps the order of each key
	blocked          map[string]bool // keys with a failed message
	failed, released []string
}

func (o *pullOutcomes) fail(m *StreamMessage) {
	o.failed = append(o.failed, m.ID)
	if o.keyed && m.Key != "" {
		o.blocked[m.Key] = true
	}
}

// committer lets ConsumeOnce acknowledge the handled messages together with the handler's writes. It records in o those that it
// cannot acknowledge. The stream pinned sends its requests only to the location that granted the lease.
type committer func(ctx context.Context, pinned Stream, lease string, o *pullOutcomes)

// consume implements Consume. If commit is set, it acknowledges the messages.
func (s Stream) consume(ctx context.Context, subscription string, handle func(StreamMessage) error, commit committer) error {
	s.client = s.client.first() // pins the client to one location
	global := false
	for ctx.Err() == nil {
		pulled, err := s.Pull(ctx, subscription, 100, consumeLease, 30*time.Second)
		global = global || pulled.Global
		if err == nil && len(pulled.Messages) > 0 {
			err = s.handlePulled(ctx, subscription, pulled, handle, commit)
		}
		if err != nil && ctx.Err() == nil {
			if err = s.client.pauseIfTransient(ctx, err); err != nil {
				return err
			}
			if global {
				s = s.failOver()
			}
		}
	}
	return ctx.Err()
}

// handlePulled passes the messages of a pull to the handler and reports the results to the server, even if the context has
// ended. The messages share one lease, so after half of consumeLease it releases the unhandled ones, before an expiry
// could count them as failed.
func (s Stream) handlePulled(ctx context.Context, subscription string, pulled Pulled, handle func(StreamMessage) error, commit committer) error {
	defer s.keepLeaseAlive(ctx, subscription, pulled.Lease)()
	clock := s.client.machine.Clock
	deadline := clock.Monotonic() + consumeLease/2
	var done []string
	o := pullOutcomes{keyed: pulled.Type == "key-shared", blocked: map[string]bool{}}
	for _, m := range pulled.Messages {
		switch {
		case ctx.Err() != nil || clock.Monotonic() >= deadline || o.blocked[m.Key]:
			o.released = append(o.released, m.ID)
		case handle(m) == nil:
			done = append(done, m.ID)
		default:
			o.fail(&m)
		}
	}
	ctx = context.WithoutCancel(ctx)
	if commit != nil {
		clear(o.blocked) // the handled messages precede the failed one of their key
		commit(ctx, s, pulled.Lease, &o)
		done = nil
	}
	if len(done)+len(o.failed)+len(o.released) == 0 {
		return nil
	}
	err := s.sendAcks(ctx, subscription, pulled.Lease, map[string][]string{"ids": done, "failed": o.failed, "released": o.released})
	if NumOf(err) == numMessageNotHeld {
		return nil
	}
	return err
}

// keepLeaseAlive extends the lease of a pull until it is stopped. If that fails, the messages are
// redelivered when the lease expires.
func (s Stream) keepLeaseAlive(ctx context.Context, subscription, lease string) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for env.Sleep(ctx, s.client.machine.Clock, consumeLease/3) == nil {
			_ = s.Extend(ctx, subscription, lease, consumeLease)
		}
	}()
	return func() { cancel(); <-ended }
}

// pauseIfTransient pauses after a transient error, and returns any other error.
func (c *Client) pauseIfTransient(ctx context.Context, err error) error {
	var unreachable *UnreachableError
	var refused *Error
	if !errors.As(err, &unreachable) && !(errors.As(err, &refused) && refused.Undecided()) {
		return err
	}
	return c.pause(ctx, unreachablePause)
}

// failOver returns the stream at the first healthy location, starting with its own.
func (s Stream) failOver() Stream {
	list := s.client.locations.list
	index := slices.Index(list, s.client.bound)
	for i := range list {
		if next := list[(max(index, 0)+i)%len(list)]; len(list) > 1 && s.client.isHealthy(next) {
			s.client = s.client.boundTo(next)
			break
		}
	}
	return s
}
