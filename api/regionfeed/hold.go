package regionfeed

import (
	"context"
	"encoding/gob"
	"io"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// An item can wait for a slow client long after its region has erased it. So each item is dated, and is good for tail.MaxHold. A reader that
// holds it for longer asks the region whether an erasure has deleted anything since. A prompt reader never asks.

// Holder is a source whose items are dated.
type Holder interface {
	// Confirm returns how much longer the last item of Next may wait. After an error the item must not be used.
	Confirm(context.Context) (time.Duration, error)
}

// date says when an item was read.
type date struct {
	At     time.Duration // monotonic
	Purges uint64        // fabric.Streams.Purges
}

// advance makes d the date of the next item. A confirmation also covers the later items that were read before it.
func (d *date) advance(next date) {
	if next.Purges != d.Purges || next.At > d.At {
		*d = next
	}
}

func (d *date) confirm(clock env.Clock, purges func() (uint64, error)) (time.Duration, error) {
	if left := d.At + tail.MaxHold - clock.Monotonic(); left > 0 {
		return left, nil
	}
	asked := clock.Monotonic()
	now, err := purges()
	if err == nil && now != d.Purges {
		err = errcode.Fail(errcode.RegionUnreachable, "an erasure has run while the client was not reading: connect again").WithReason(errcode.ReasonErasure)
	}
	if err != nil {
		return 0, err
	}
	received := clock.Monotonic()
	d.At = tail.AnsweredAt(asked, received)
	return d.At + tail.MaxHold - received, nil
}

// Local dates the items of a source on this machine. It is a Holder and a Producer.
type Local[T any] struct {
	Source[T]
	clock  env.Clock
	purges func() (uint64, error)
	last   date
}

// NewLocal needs the clock of the Hub. purges implements Producer.Purges.
func NewLocal[T any](source Source[T], clock env.Clock, purges func() (uint64, error)) *Local[T] {
	return &Local[T]{Source: source, clock: clock, purges: purges}
}

// Purges implements Producer.
func (l *Local[T]) Purges() (uint64, error) { return l.purges() }

// Next implements Source.
func (l *Local[T]) Next(ctx context.Context) (T, error) {
	item, err := l.Source.Next(ctx)
	if err == nil {
		l.last.At = l.clock.Monotonic()
		l.last.Purges, err = l.purges()
	}
	return item, err
}

// Confirm implements Holder.
func (l *Local[T]) Confirm(context.Context) (time.Duration, error) {
	return l.last.confirm(l.clock, l.purges)
}

// Receive passes a message to the source, if that is a Receiver.
func (l *Local[T]) Receive(message []byte) {
	if r, ok := l.Source.(Receiver); ok {
		r.Receive(message)
	}
}

// Produce implements Producer.
func (l *Local[T]) Produce(ctx context.Context, w io.Writer, dated bool) error {
	defer l.Close()
	for encoder := gob.NewEncoder(w); ; {
		item, err := l.Next(ctx)
		if err == nil && dated {
			err = encoder.Encode(l.last)
		}
		if err == nil {
			err = encoder.Encode(&item)
		}
		if err != nil {
			return err
		}
	}
}

// remoteSource reads what Local.Produce writes.
type remoteSource[T any] struct {
	*pipe
	decoder *gob.Decoder
	last    date // by the clock of this machine
}

func (s *remoteSource[T]) Next(ctx context.Context) (item T, err error) {
	s.reading = ctx
	var read date
	if s.dated {
		if err := s.decoder.Decode(&read); err != nil {
			return item, err
		}
	}
	err = s.decoder.Decode(&item)
	read.At += time.Duration(s.link.offset.Load())
	s.last.advance(read)
	return item, err
}

func (s *remoteSource[T]) Confirm(ctx context.Context) (time.Duration, error) {
	if !s.dated {
		return tail.MaxHold, nil
	}
	return s.last.confirm(s.link.hub.clock, func() (uint64, error) {
		out, err := s.link.call(ctx, request{Step: stepPurges, Pipe: s.id})
		return out.Purges, err
	})
}
