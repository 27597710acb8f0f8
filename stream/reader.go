package stream

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// Reader reads a stream without a subscription. It belongs to one goroutine.
type Reader struct {
	log       Log
	numbering string          // names the copy of the stream whose batch numbers after has
	after     subscription.ID // the last message that was returned
	buffered  []delivery.Message
	purges    uint64          // Log.Purges before buffered was read
	changed   <-chan struct{} // closed when the stream changes; nil if more messages may already be available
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
	self, _ := l.Fabric.Membership()
	r = &Reader{log: l, after: after, numbering: fmt.Sprintf("%s/%d/%d/", coll.Identity().Text(), self, l.Core.Streams().NumberingEpoch(coll))}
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
		if r.Wait(ctx); ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

// Wait follows a TryNext without a message. It returns when the stream has changed, or the context has ended.
func (r *Reader) Wait(ctx context.Context) {
	select {
	case <-r.changed:
	case <-ctx.Done():
	}
}

// Offset returns the position in a form that stays exact when its batch is deleted. It is valid only in this copy of the stream.
func (r *Reader) Offset() string {
	return r.numbering + strconv.FormatUint(r.after.Number, 10) + " " + strconv.FormatUint(uint64(r.after.Index), 10)
}

// SetOffset moves a new reader to a result of Offset, unless that is from another copy.
func (r *Reader) SetOffset(offset string) {
	var after subscription.ID
	if text, ok := strings.CutPrefix(offset, r.numbering); ok {
		if _, err := fmt.Sscan(text, &after.Number, &after.Index); err == nil {
			r.after = after
		}
	}
}

// NextBatch returns a number above those of all batches from which the reader has returned messages.
func (r *Reader) NextBatch() uint64 { return r.after.Number + 1 }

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
