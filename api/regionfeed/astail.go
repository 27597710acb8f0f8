package regionfeed

import (
	"context"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// Tail reads pipes as a tail.Tail until lifetime ends, for members of 0.4.0. open returns a Holder that begins after a position.
func Tail[T any](lifetime context.Context, open func(ctx context.Context, after string) (Source[tail.Entry[T]], error)) tail.Tail[T] {
	p := &pipeTail[T]{lifetime: lifetime, open: open}
	context.AfterFunc(lifetime, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.close()
	})
	return p.read
}

type pipeTail[T any] struct {
	lifetime context.Context
	open     func(ctx context.Context, after string) (Source[tail.Entry[T]], error)

	mu     waitlock.Mutex
	source Source[tail.Entry[T]]
	last   tail.Entry[T] // its Hint counts the entries, so a request with another one asks for it again
	count  int
}

// read waits for one entry, however long that takes. It returns at once without one when it has opened or closed the pipe.
func (p *pipeTail[T]) read(ctx context.Context, r tail.Request) (page tail.Page[T], err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	page = tail.Page[T]{Position: r.Position, Hint: r.Hint, More: true}
	switch {
	case p.lifetime.Err() != nil:
		return page, p.lifetime.Err()
	case p.source == nil:
		source, err := p.open(ctx, r.Position)
		if err == nil {
			p.source, p.last = source, tail.Entry[T]{Hint: r.Hint}
		}
		return page, err
	case r.Hint == p.last.Hint:
		if p.last, err = p.source.Next(p.lifetime); err != nil {
			p.close()
			return page, err
		}
		p.count++
		p.last.Hint = strconv.Itoa(p.count)
	}
	var left time.Duration
	if left, err = p.source.(Holder).Confirm(p.lifetime); err != nil {
		p.close()
		return page, nil
	}
	return tail.Page[T]{Entries: []tail.Entry[T]{p.last}, Position: p.last.Position, Hint: p.last.Hint, More: true, Age: tail.MaxHold - left}, nil
}

func (p *pipeTail[T]) close() {
	if p.source != nil {
		p.source.Close()
		p.source = nil
	}
}
