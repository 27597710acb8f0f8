package regionfeed

import (
	"context"
	"sync"

	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
)

// session is the region's end of a link.
type session struct {
	region string
	ctx    context.Context
	cancel context.CancelFunc
	wake   chan struct{} // ready has grown

	mu      sync.Mutex
	buffers map[uint64]*buffer
	ready   []*buffer // for the next poll
}

// buffer holds what the producer of a pipe has written and its reader has not fetched.
type buffer struct {
	id       uint64
	session  *session
	producer Producer
	ctx      context.Context
	cancel   context.CancelFunc
	drained  chan struct{}
	ended    chan struct{}

	// The fields below are guarded by session.mu.
	data    []byte
	err     error
	awaited bool // a fetch has found nothing, so the reader waits for a poll
}

func (h *Hub) serve(ctx context.Context, in regional.Inbound, r request) (reply, error) {
	out, err := h.answer(ctx, in, &r)
	out.Now = max(h.clock.Monotonic(), 1)
	return out, err
}

func (h *Hub) answer(ctx context.Context, in regional.Inbound, r *request) (reply, error) {
	owner := lease.Owner{Tenant: in.Tenant, Fabric: in.Ref.Fabric, User: in.From + "/" + in.Region}
	if r.Step == stepConnect {
		s := &session{region: in.Region, wake: make(chan struct{}, 1), buffers: map[uint64]*buffer{}}
		s.ctx, s.cancel = context.WithCancel(h.ctx)
		id, err := h.sessions.Put(owner, s, sessionTTL, true) // the reader's location limits its connections
		if err != nil {
			s.cancel()
			return reply{}, Interruption(in.Region)
		}
		return reply{Session: id, Location: h.location}, nil
	}
	if r.Step == stepPoll {
		held, err := h.sessions.Take(ctx, owner, r.Session, false)
		if err != nil {
			return reply{}, Interruption(in.Region)
		}
		defer held.Return()
		return held.Item.poll(ctx, r.Abandoned), nil
	}
	s, ok := h.sessions.Peek(owner, r.Session)
	switch {
	case !ok:
		return reply{}, Interruption(in.Region)
	case r.Step == stepOpen:
		in.Body = r.Body
		return reply{}, h.start(ctx, s, r.Pipe, in, r.Dated)
	case r.Step == stepClose:
		s.close(r.Pipe)
		return reply{}, nil
	}
	s.mu.Lock()
	b := s.buffers[r.Pipe]
	s.mu.Unlock()
	if b == nil {
		return reply{}, Interruption(in.Region)
	}
	if r.Step == stepFetch {
		return b.fetch()
	}
	if r.Step == stepPurges {
		purges, err := b.producer.Purges()
		return reply{Purges: purges}, err
	}
	for _, message := range r.Messages {
		b.producer.Receive(message)
	}
	return reply{}, nil
}

func (h *Hub) start(ctx context.Context, s *session, id uint64, in regional.Inbound, dated bool) error {
	producer, err := h.open(ctx, in)
	if err != nil {
		return err
	}
	b := &buffer{id: id, session: s, producer: producer, drained: make(chan struct{}, 1), ended: make(chan struct{})}
	b.ctx, b.cancel = context.WithCancel(s.ctx)
	s.mu.Lock()
	s.buffers[id] = b
	s.mu.Unlock()
	h.spawn(func() {
		defer close(b.ended)
		err := producer.Produce(b.ctx, b, dated)
		if b.ctx.Err() != nil {
			err = Interruption(s.region)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		b.err = err
		b.announce()
	})
	if ctx.Err() != nil { // the reader has given up, and may have abandoned the pipe before it existed
		s.close(id)
	}
	return ctx.Err()
}

func (s *session) close(id uint64) {
	s.mu.Lock()
	b := s.buffers[id]
	delete(s.buffers, id)
	s.mu.Unlock()
	if b != nil {
		b.cancel()
		<-b.ended
	}
}

func (s *session) poll(ctx context.Context, abandoned []uint64) reply {
	for _, id := range abandoned {
		s.close(id)
	}
	ctx, cancel := context.WithTimeout(ctx, pollWait)
	defer cancel()
	select {
	case <-s.wake:
	case <-ctx.Done():
	case <-s.ctx.Done():
	case <-machineroute.UntilMove(ctx).Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	out := reply{Data: map[uint64][]byte{}}
	for size := 0; len(s.ready) > 0 && size < pollBytes; s.ready = s.ready[1:] {
		b := s.ready[0]
		size += len(b.data)
		out.Data[b.id] = b.take()
	}
	if len(s.ready) > 0 {
		signal(s.wake)
	}
	return out
}

// Write blocks while the buffer is full.
func (b *buffer) Write(p []byte) (written int, err error) {
	for {
		b.session.mu.Lock()
		n := min(len(p)-written, bufferBytes-len(b.data))
		b.data = append(b.data, p[written:written+n]...)
		b.announce()
		b.session.mu.Unlock()
		if written += n; written == len(p) {
			return written, nil
		}
		select {
		case <-b.drained:
		case <-b.ctx.Done():
			return written, b.ctx.Err()
		}
	}
}

func (b *buffer) announce() {
	if s := b.session; b.awaited {
		b.awaited, s.ready = false, append(s.ready, b)
		signal(s.wake)
	}
}

func (b *buffer) take() (data []byte) {
	data, b.data = b.data, nil
	signal(b.drained)
	return data
}

func (b *buffer) fetch() (reply, error) {
	b.session.mu.Lock()
	defer b.session.mu.Unlock()
	if len(b.data) == 0 {
		b.awaited = true
		return reply{}, b.err
	}
	return reply{Data: map[uint64][]byte{b.id: b.take()}}, nil
}
