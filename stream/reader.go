package stream

import (
	"context"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// Reader reads a stream without a subscription. It belongs to one goroutine.
type Reader struct {
	log      Log
	after    subscription.ID // the last message that was returned
	buffered []delivery.Message
	purges   uint64          // Log.Purges before buffered was read
	changed  <-chan struct{} // closed when the stream changes; nil if more messages may already be available
}

// A Reader stops reading ahead at the end of the batch that reaches one of these limits.
const (
	readAheadBytes    = 256 << 10
	readAheadMessages = 1000
)

// NewReader returns a reader that begins at from; see Seek for its values. start is the same position as a message id or
// FromEarliest, so that a later reader misses nothing that arrives in between.
func NewReader(l Log, v *fabric.View, coll *fabric.Collection, from string) (r *Reader, start string, err error) {
	after, err := Seek(v, coll, from)
	if err != nil {
		return nil, "", err
	}
	r = &Reader{log: l, after: after}
	if after == (subscription.ID{}) {
		return r, FromEarliest, nil
	}
	stamp, index, found, err := v.LastAtOrBefore(coll, after.Number, after.Index)
	switch {
	case err != nil:
		return nil, "", errcode.From(err)
	case !found:
		return r, FromEarliest, nil
	}
	return r, MessageID(&delivery.Message{Stamp: stamp, ID: subscription.ID{Index: index}}), nil
}

// Next waits for the next message.
func (r *Reader) Next(ctx context.Context) (*delivery.Message, error) {
	for {
		if m, err := r.TryNext(); m != nil || err != nil {
			return m, err
		}
		select {
		case <-r.changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// TryNext returns the next message, or nil if there is none yet.
func (r *Reader) TryNext() (*delivery.Message, error) {
	if purges := r.log.Purges(); purges != r.purges {
		r.purges, r.buffered, r.changed = purges, nil, nil
	}
	if len(r.buffered) == 0 {
		if err := r.fill(); err != nil || len(r.buffered) == 0 {
			return nil, Translate(err)
		}
	}
	m := &r.buffered[0]
	r.after, r.buffered = m.ID, r.buffered[1:]
	return m, nil
}

// fill reads ahead, unless the last read reached the end and the stream has not changed since.
func (r *Reader) fill() error {
	if r.changed != nil {
		select {
		case <-r.changed:
		default:
			return nil
		}
	}
	changed := r.log.Changed()
	got, err := delivery.Scan{After: r.after, MaxMessages: readAheadMessages, MaxBytes: readAheadBytes}.Run(r.log.Read, nil)
	if r.buffered, r.changed = got.Messages, changed; got.More || err != nil {
		r.changed = nil
	}
	return err
}
