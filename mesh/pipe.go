package mesh

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// When many locations run in one process, their Transports can connect through memory, which saves TCP, TLS and gRPC for each pair. Such a
// stream has a session at each end and a pipe in each direction. The Exchange, which the transports share, schedules the deliveries of all
// pipes.

// pipe is one direction of an in-memory stream. Its Emulator queues each item for the configured network delay.
type pipe struct {
	from, to  *session
	open      chan struct{}  // closed after the receiver's handler was told that the peer is connected (OnUp)
	deliverMu waitlock.Mutex // held while that handler receives frames

	mu            sync.Mutex
	link          *Emulator[pipeItem]
	forward, back LinkSettings // the settings of both directions when link was last configured
	bytes         int          // bytes in flight
	scheduled     bool         // the exchange has scheduled a delivery
}

// pipeItem is a frame or, if raw is set, a ping or a pong.
type pipeItem struct {
	frame Frame
	raw   []byte
}

// dialPipe opens a stream to another transport of the exchange and blocks until the stream ends.
func dialPipe(ctx context.Context, t, other *Transport) error {
	if err := env.Sleep(ctx, t.cfg.Env.Clock, t.links.latency(t.cfg.Name, other.cfg.Name)); err != nil {
		return err
	}
	if err := cmp.Or(t.checkLevel(other.cfg.Name, other.cfg.Level), other.checkLevel(t.cfg.Name, t.cfg.Level)); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	local, remote := t.newSession(infoOf(other), nil, cancel), other.newSession(infoOf(t), nil, cancel)
	local.info.Dialled = true
	local.pipe, remote.pipe = newPipe(local, remote), newPipe(remote, local)
	context.AfterFunc(ctx, func() {
		local.fail(errPipeClosed)
		remote.fail(errPipeClosed)
	})
	if err := acceptPipe(other, remote); err != nil {
		return fmt.Errorf("mesh: connecting to %s: %w", other.cfg.Name, err)
	}
	return local.hold() // blocks until the session ends
}

var errPipeClosed = fmt.Errorf("mesh: the other end closed the stream: %w", io.EOF)

func newPipe(from, to *session) *pipe {
	return &pipe{from: from, to: to, open: make(chan struct{}), link: NewEmulator[pipeItem](from.t.cfg.Env.Rand.Uint64())}
}

// infoOf describes a transport to the other end of a pipe.
func infoOf(t *Transport) PeerInfo {
	t.mu.Lock()
	defer t.mu.Unlock()
	info := PeerInfo{Name: t.cfg.Name, Start: t.cfg.Start, Version: ProtocolVersion, Level: t.cfg.Level}
	if t.address != nil {
		info.Address = t.address.String()
	}
	return info
}

// acceptPipe runs the session at the end that did not dial.
func acceptPipe(t *Transport, s *session) error {
	if t.cfg.Admit != nil {
		if err := t.cfg.Admit(s.info); err != nil {
			return err
		}
	}
	admitted := make(chan error, 1)
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return ErrClosed
	}
	t.wg.Go(func() { // under the lock, so that Close waits for it
		err := t.admit(s)
		if admitted <- err; err == nil {
			s.run()
		}
	})
	t.mu.Unlock()
	return <-admitted
}

// carryPiped allows deliveries until the session fails, and returns after the handler has
// received the last frame.
func (s *session) carryPiped() {
	in := s.pipe.to.pipe // the peer's outgoing pipe
	s.tick(s.t.now())
	close(in.open)
	<-s.failed
	in.deliverMu.Lock()
	defer in.deliverMu.Unlock() // taking the lock waits for a delivery in progress
}

// put queues an item. It fails with ErrOverflow if the bytes in flight exceed maxBacklog, or if the item would take a non-empty
// pipe beyond maxInFlight.
func (p *pipe) put(item pipeItem, maxBacklog int) error {
	t, size := p.from.t, cost(item.frame)
	if p.from.isFailed() {
		return ErrNotConnected
	}
	forward, back := p.from.linkSettings()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bytes > maxBacklog || p.bytes > 0 && p.bytes+size > maxInFlight {
		return ErrOverflow
	}
	if forward.Cut { // an emulated network partition
		return ErrNotConnected
	}
	if forward != p.forward || back != p.back {
		p.forward, p.back = forward, back
		p.link.Configure(forward, forward.OneWay+back.OneWay)
	}
	p.link.Push(t.cfg.Exchange.clock.Monotonic(), item)
	if p.bytes += size; item.raw == nil {
		t.links.count(t.cfg.Name, p.from.info.Name, 1, len(item.frame.Payload))
	}
	if !p.scheduled {
		p.schedule()
	}
	return nil
}

// schedule asks the exchange to deliver when the first item is due. The caller holds p.mu.
func (p *pipe) schedule() {
	due, pending := p.link.Next()
	if p.scheduled = pending; pending {
		p.from.t.cfg.Exchange.schedule(due, p)
	}
}

// take pops the next item that is due.
func (p *pipe) take(now time.Duration) (pipeItem, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	item, ok := p.link.Pop(now)
	if ok {
		p.bytes -= cost(item.frame)
	} else {
		p.schedule()
	}
	return item, ok
}

// deliver passes the items that are due to the receiving end.
func (p *pipe) deliver(now time.Duration) {
	s := p.to
	select {
	case <-p.open:
	default: // one stream that is not open yet must not block the others
		if !s.isFailed() {
			s.t.cfg.Exchange.schedule(now+time.Millisecond, p)
		}
		return
	}
	p.deliverMu.Lock()
	defer p.deliverMu.Unlock()
	s.heard.Store(int64(s.t.now())) // records when the peer was last heard from
	for item, ok := p.take(now); ok && !s.isFailed(); item, ok = p.take(now) {
		if item.raw == nil {
			s.t.cfg.Handler.OnFrame(s.info.Name, item.frame)
		} else if err := s.handle(nil, item.raw); err != nil {
			s.fail(err)
		}
	}
}
