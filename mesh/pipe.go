package mesh

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// pipe is one direction of a stream between two transports of an Exchange.
type pipe struct {
	from, to *session
	open     chan struct{} // closed when the handler at the receiving end was told OnUp
	handing  sync.Mutex    // held while that handler is given frames

	mu          sync.Mutex
	link        *Emulator[piped]
	there, back LinkSettings
	bytes       int  // on the link
	planned     bool // the exchange will look at it
}

// piped is a frame, or with raw a ping or a pong.
type piped struct {
	frame Frame
	raw   []byte
}

// dialPipe makes a stream to another transport of the exchange and stays with it until it ends.
func dialPipe(ctx context.Context, t, other *Transport) error {
	if err := env.Sleep(ctx, t.cfg.Env.Clock, t.links.latency(t.cfg.Name, other.cfg.Name)); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	here, there := t.newSession(infoOf(other), nil, cancel), other.newSession(infoOf(t), nil, cancel)
	here.info.Dialled = true
	here.pipe, there.pipe = newPipe(here, there), newPipe(there, here)
	context.AfterFunc(ctx, func() {
		here.fail(errPipeClosed)
		there.fail(errPipeClosed)
	})
	if err := acceptPipe(other, there); err != nil {
		return fmt.Errorf("mesh: connecting to %s: %w", other.cfg.Name, err)
	}
	return here.hold()
}

var errPipeClosed = fmt.Errorf("mesh: the other end closed the stream: %w", io.EOF)

func newPipe(from, to *session) *pipe {
	return &pipe{from: from, to: to, open: make(chan struct{}), link: NewEmulator[piped](from.t.cfg.Env.Rand.Uint64())}
}

// infoOf is what the other end of a pipe knows of this one.
func infoOf(t *Transport) PeerInfo {
	t.mu.Lock()
	defer t.mu.Unlock()
	info := PeerInfo{Name: t.cfg.Name, Start: t.cfg.Start, Version: ProtocolVersion}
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

// carryPiped lets frames come until the session fails, and returns when the handler has the last one.
func (s *session) carryPiped() {
	in := s.pipe.to.pipe
	s.tick(s.t.now())
	close(in.open)
	<-s.failed
	in.handing.Lock()
	defer in.handing.Unlock()
}

// put sends an item on its way, behind at most so many bytes.
func (p *pipe) put(item piped, behind int) error {
	t, size := p.from.t, cost(item.frame)
	if p.from.isFailed() {
		return ErrNotConnected
	}
	there, back := p.from.linkSettings()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bytes > behind || p.bytes > 0 && p.bytes+size > maxInFlight {
		return ErrOverflow
	}
	if there.Cut {
		return ErrNotConnected
	}
	if there != p.there || back != p.back {
		p.there, p.back = there, back
		p.link.Configure(there, there.OneWay+back.OneWay)
	}
	p.link.Push(t.cfg.Exchange.clock.Monotonic(), item)
	if p.bytes += size; item.raw == nil {
		t.links.count(t.cfg.Name, p.from.info.Name, 1, len(item.frame.Payload))
	}
	if !p.planned {
		p.plan()
	}
	return nil
}

// plan has the exchange look at the pipe when its first item is due. It needs the lock.
func (p *pipe) plan() {
	due, some := p.link.Next()
	if p.planned = some; some {
		p.from.t.cfg.Exchange.plan(due, p)
	}
}

// take gives the next item that is due.
func (p *pipe) take(now time.Duration) (piped, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	item, ok := p.link.Pop(now)
	if ok {
		p.bytes -= cost(item.frame)
	} else {
		p.plan()
	}
	return item, ok
}

// hand gives the receiving end what is due.
func (p *pipe) hand(now time.Duration) {
	s := p.to
	select {
	case <-p.open:
	default: // nothing waits for one stream
		if !s.isFailed() {
			s.t.cfg.Exchange.plan(now+time.Millisecond, p)
		}
		return
	}
	p.handing.Lock()
	defer p.handing.Unlock()
	s.heard.Store(int64(s.t.now()))
	for item, ok := p.take(now); ok && !s.isFailed(); item, ok = p.take(now) {
		if item.raw == nil {
			s.t.cfg.Handler.OnFrame(s.info.Name, item.frame)
		} else if err := s.handle(nil, item.raw); err != nil {
			s.fail(err)
		}
	}
}
