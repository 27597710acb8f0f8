package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	numMessageNotHeld = 30063       // the lease is over, or the subscription was moved: what was not acknowledged comes again
	awayPause         = time.Second // before another call to a location that does not answer
	consumeLease      = time.Minute
)

// Consume hands the messages of a subscription over one after another. Those for which handle returns an error are delivered again. handle may take
// as long as it needs. With the type key-shared, later messages of a key wait for one that failed.
//
// Consume waits for a location that does not answer, and returns when the context ends or the server refuses. With a global subscription it goes on
// at another location of the client.
func (s Stream) Consume(ctx context.Context, subscription string, handle func(StreamMessage) error) error {
	return s.consume(ctx, subscription, handle, nil)
}

// outcomes collects what became of the messages of a pull.
type outcomes struct {
	keyed            bool            // the subscription keeps the order of each key
	blocked          map[string]bool // keys of which a message has failed
	failed, released []string
}

func (o *outcomes) fail(m *StreamMessage) {
	o.failed = append(o.failed, m.ID)
	if o.keyed && m.Key != "" {
		o.blocked[m.Key] = true
	}
}

// committer acknowledges the messages that were handled, and notes those that it cannot.
type committer func(ctx context.Context, at Stream, lease string, o *outcomes)

// consume is Consume, where commit acknowledges the messages unless it is nil.
func (s Stream) consume(ctx context.Context, subscription string, handle func(StreamMessage) error, commit committer) error {
	s.client = s.client.first()
	global := false
	for ctx.Err() == nil {
		got, err := s.Pull(ctx, subscription, 100, consumeLease, 30*time.Second)
		global = global || got.Global
		if err == nil && len(got.Messages) > 0 {
			err = s.handle(ctx, subscription, got, handle, commit)
		}
		if err != nil && ctx.Err() == nil {
			if err = s.client.awaitLocation(ctx, err); err != nil {
				return err
			}
			if global {
				s = s.elsewhere()
			}
		}
	}
	return ctx.Err()
}

// handle passes the messages of a pull to the handler and reports the results to the server, even if the context has ended. All have one
// lease, so messages that are left when half of it is over go back before they count as failed.
func (s Stream) handle(ctx context.Context, subscription string, got Pulled, handle func(StreamMessage) error, commit committer) error {
	defer s.keep(ctx, subscription, got.Lease)()
	clock := s.client.machine.Clock
	until := clock.Monotonic() + consumeLease/2
	var done []string
	o := outcomes{keyed: got.Type == "key-shared", blocked: map[string]bool{}}
	for _, m := range got.Messages {
		switch {
		case ctx.Err() != nil || clock.Monotonic() >= until || o.blocked[m.Key]:
			o.released = append(o.released, m.ID)
		case handle(m) == nil:
			done = append(done, m.ID)
		default:
			o.fail(&m)
		}
	}
	ctx = context.WithoutCancel(ctx)
	if commit != nil {
		clear(o.blocked) // what was handled comes before the failed message of its key
		commit(ctx, s, got.Lease, &o)
		done = nil
	}
	if len(done)+len(o.failed)+len(o.released) == 0 {
		return nil
	}
	err := s.answer(ctx, subscription, got.Lease, map[string][]string{"ids": done, "failed": o.failed, "released": o.released})
	if NumOf(err) == numMessageNotHeld {
		return nil
	}
	return err
}

// keep extends the lease of a pull until it is stopped. When that fails, the messages are delivered again once the lease is over.
func (s Stream) keep(ctx context.Context, subscription, lease string) (stop func()) {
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

// awaitLocation pauses after an error that goes away, and returns any other.
func (c *Client) awaitLocation(ctx context.Context, err error) error {
	var away *UnreachableError
	var refused *Error
	if !errors.As(err, &away) && !(errors.As(err, &refused) && refused.Undecided()) {
		return err
	}
	return c.pause(ctx, awayPause)
}

// elsewhere gives the stream at the next location that serves, or as it is while its own does.
func (s Stream) elsewhere() Stream {
	list := s.client.locations.list
	at := slices.Index(list, s.client.bound)
	for i := range list {
		if next := list[(max(at, 0)+i)%len(list)]; len(list) > 1 && s.client.check(next) {
			s.client = s.client.boundTo(next)
			break
		}
	}
	return s
}
