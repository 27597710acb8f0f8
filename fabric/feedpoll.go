package fabric

import "context"

// Poll is like Next, but does not wait: found is false when the feed has read everything that is durable at this location,
// or needs more of a truncation's sweep.
func (f *Feed) Poll() (m Message, found bool, err error) {
	for {
		if f.record != nil {
			if m, ok, err := f.next(); ok || err != nil {
				return m, ok, err
			}
		}
		if more, err := f.take(); !more || err != nil { // loads the next changelog record
			return Message{}, false, err
		}
	}
}

// Wait blocks until this location has a durable change that the feed has not read.
func (f *Feed) Wait(ctx context.Context) error { return f.wait(ctx, nil) }

// wait is like Wait, but also returns when changed is closed.
func (f *Feed) wait(ctx context.Context, changed <-chan struct{}) error {
	order := f.order
	if f.removals != nil {
		order = f.removals.order
	}
	_, found, newest, wake := f.core.tail.After(order) // tail has the recent changelog records; order is the number of the last one read
	if found || order < newest {
		return nil
	}
	select {
	case <-wake:
		return nil
	case <-changed:
		return nil
	case <-f.core.retired.done: // the fabric was closed, or a snapshot has replaced its state
		return f.core.retired.reason
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Done returns a channel that is closed when the feed will get nothing more. Wait returns the reason once everything has been read.
func (f *Feed) Done() <-chan struct{} { return f.core.retired.done }

// ResumeToken returns the token after everything that was read. Call it after Poll has found nothing. The token has the feed's
// position in the local changelog (order), which is valid only for this copy of the fabric (self and line), and a version vector
// for resuming at other locations.
func (f *Feed) ResumeToken() Token {
	t := Token{kind: tokenAt, self: f.core.state.Load().self, line: f.core.line, order: f.order, vector: f.vector.Clone(), expired: f.expired, expiring: f.expiring, parts: f.parts}
	if f.removals != nil { // the record is read only up to the truncation
		if t.index = f.index; t.index == 0 {
			t.order--
		}
	}
	return t
}

// LastOrder returns the local number of the newest group commit that the feed has read completely.
func (f *Feed) LastOrder() uint64 {
	if f.record != nil {
		return f.order - 1
	}
	return f.order
}

// Continues reports whether the feed resumes exactly at its token: at the same location and with the same copy of the fabric.
// Other feeds skip what the reader received elsewhere.
func (f *Feed) Continues() bool { return f.elsewhere == nil }

// NewestOrder returns the local sequence number ("order") of the newest durable group commit that changed something.
func (f *Fabric) NewestOrder() uint64 {
	_, _, newest, _ := f.Core().tail.After(0)
	return newest
}
