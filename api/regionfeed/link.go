package regionfeed

import (
	"context"
	"encoding/gob"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/errcode"
)

// destination is a region, and the member that a reader wants, if any.
type destination struct {
	regional.Ref
	member string
}

// link polls for all pipes of this machine to one destination.
type link struct {
	hub             *Hub
	to              destination
	session, member string
	ctx             context.Context
	cancel          context.CancelFunc
	offset          atomic.Int64 // the monotonic clock of this machine minus that of the member, at the last reply

	// The fields below are guarded by Hub.mu.
	pipes     map[uint64]*pipe
	lastPipe  uint64
	abandoned []uint64
}

// pipe is the reader's end of a byte stream.
type pipe struct {
	link    *link
	id      uint64
	dated   bool
	polled  chan []byte
	unread  []byte
	reading context.Context // of the current Next

	outbox  chan []byte
	closing chan struct{}
	sender  sync.WaitGroup
	sending sync.Once
}

const maxUnsent = 256

func (l *link) call(ctx context.Context, r request) (out reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	r.Session = l.session
	if out, err = pipeCall.SendAt(ctx, l.hub.directory, l.member, l.to.Ref, r); err == nil {
		l.offset.Store(int64(l.hub.clock.Monotonic() - out.Now))
	}
	return out, err
}

// addPipe needs Hub.mu.
func (l *link) addPipe() *pipe {
	l.lastPipe++
	p := &pipe{link: l, id: l.lastPipe, polled: make(chan []byte, 1), closing: make(chan struct{})}
	l.pipes[p.id] = p
	return p
}

// sharedPipe adds a pipe to the link to a destination. It returns nil if there is none.
func (h *Hub) sharedPipe(to destination) *pipe {
	h.mu.Lock()
	defer h.mu.Unlock()
	if l := h.links[to]; l != nil {
		return l.addPipe()
	}
	return nil
}

// connect returns a pipe of a new link, or of one that another reader has made meanwhile. It never uses the link stale.
func (h *Hub) connect(ctx context.Context, to destination, stale *link) (*pipe, error) {
	l := &link{hub: h, to: to, member: to.member, pipes: map[uint64]*pipe{}}
	out, err := l.call(ctx, request{Step: stepConnect})
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() != nil {
		return nil, Interruption(to.Region)
	}
	if other := h.links[to]; other != nil && other != stale {
		return other.addPipe(), nil
	}
	l.session, l.member = out.Session, out.Location
	l.ctx, l.cancel = context.WithCancel(h.ctx)
	h.links[to] = l
	h.work.Go(l.run)
	return l.addPipe(), nil
}

// run polls until that fails or the link has no pipes.
func (l *link) run() {
	defer l.cancel()
	h := l.hub
	var abandoned []uint64
	for ended := false; !ended; {
		out, err := l.call(l.ctx, request{Step: stepPoll, Abandoned: abandoned})
		h.mu.Lock()
		for id, data := range out.Data {
			if p := l.pipes[id]; p != nil {
				p.polled <- data // it has room, because each empty fetch is followed by one entry
			}
		}
		abandoned, l.abandoned = l.abandoned, nil
		if ended = err != nil || l.ctx.Err() != nil || len(l.pipes)+len(abandoned) == 0; ended && h.links[l.to] == l {
			delete(h.links, l.to)
		}
		h.mu.Unlock()
	}
}

// Dial opens a source whose Producer is a Local. member may be empty. The source is a Receiver and a Holder.
func Dial[T any](ctx context.Context, h *Hub, ref regional.Ref, member string, body []byte) (_ Source[T], err error) {
	to := destination{ref, member}
	var stale *link
	p := h.sharedPipe(to)
	if p != nil {
		stale, err = p.link, p.open(ctx, body)
	}
	if p == nil || Interrupted(err) || err != nil && errcode.From(err).Code == errcode.OutsideRegion { // the region may have moved
		if p, err = h.connect(ctx, to, stale); err == nil {
			err = p.open(ctx, body)
		}
	}
	if err != nil {
		return nil, err
	}
	return &remoteSource[T]{pipe: p, decoder: gob.NewDecoder(p)}, nil
}

func (p *pipe) open(ctx context.Context, body []byte) error {
	out, err := p.link.call(ctx, request{Step: stepOpen, Pipe: p.id, Body: body, Dated: true})
	if p.dated = out.Now != 0; err != nil {
		p.abandon()
	}
	return err
}

// abandon leaves it to the next poll to close the pipe in the region.
func (p *pipe) abandon() {
	l := p.link
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	delete(l.pipes, p.id)
	l.abandoned = append(l.abandoned, p.id)
}

// Read implements io.Reader.
func (p *pipe) Read(dst []byte) (int, error) {
	for len(p.unread) == 0 {
		out, err := p.link.call(p.reading, request{Step: stepFetch, Pipe: p.id})
		if err != nil {
			return 0, err
		}
		if p.unread = out.Data[p.id]; len(p.unread) > 0 {
			break
		}
		select {
		case p.unread = <-p.polled:
		case <-p.reading.Done():
			return 0, p.reading.Err()
		case <-p.link.ctx.Done():
			return 0, Interruption(p.link.to.Region)
		}
	}
	n := copy(dst, p.unread)
	p.unread = p.unread[n:]
	return n, nil
}

// Receive queues a message for the producer. It must not be called during or after Close.
func (p *pipe) Receive(message []byte) {
	p.sending.Do(func() {
		p.outbox = make(chan []byte, maxUnsent)
		p.sender.Go(p.send)
	})
	select {
	case p.outbox <- message:
	case <-p.link.ctx.Done():
	}
}

// send passes on the queued messages, and then closes the pipe at once: a producer that takes messages may hold what others wait for.
func (p *pipe) send() {
	for l := p.link; ; {
		r := request{Step: stepSend, Pipe: p.id}
		select {
		case message := <-p.outbox:
			r.Messages = append(r.Messages, message)
		case <-p.closing:
		}
		for range len(p.outbox) {
			r.Messages = append(r.Messages, <-p.outbox)
		}
		if len(r.Messages) == 0 {
			r.Step = stepClose
		}
		if _, err := l.call(l.ctx, r); err != nil {
			l.cancel() // the reader must learn that messages are lost
			return
		}
		if r.Step == stepClose {
			return
		}
	}
}

// Close waits until the queued messages are sent.
func (p *pipe) Close() {
	close(p.closing)
	p.sender.Wait()
	p.abandon()
}
