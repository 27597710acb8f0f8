package replicated

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// clock is the virtual clock of testing/synctest, with two optional bugs for mutation tests: frozen time, and no wait for a lease to expire.
type clock struct {
	env.Clock
	machine *machine
}

func (c clock) Monotonic() time.Duration {
	if c.machine.clockFrozen.Load() {
		return 0
	}
	return time.Since(c.machine.cluster.began)
}

func (c clock) Timer(d time.Duration) env.Timer {
	if d > leaseDuration && c.machine.skipsLeaseWait.Load() {
		d = 0
	}
	return c.Clock.Timer(d)
}

// pause sleeps for d or until ctx ends, and reports whether ctx is still active.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

type listener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func newListener() listener { return listener{make(chan net.Conn), make(chan struct{})} }

func (l listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l listener) Close() error { close(l.closed); return nil }
func (listener) Addr() net.Addr { return nil }

var errUnreachable = errors.New("the machine is unreachable")

func (m *machine) canReach(to *machine) bool { return !m.cutOff[to.number].Load() }

func (p *process) dial(ctx context.Context, to Member) (net.Conn, error) {
	for _, m := range p.cluster.machines {
		other := m.running.Load()
		if other == nil || other.self.raftAddress() != to.raftAddress() || !p.canReach(m) {
			continue
		}
		client, clientEnd := net.Pipe()
		server, serverEnd := net.Pipe()
		select {
		case other.listener.conns <- server:
			p.cluster.work.Go(func() { p.relay(m, clientEnd, serverEnd) })
			p.cluster.work.Go(func() { other.relay(p.machine, serverEnd, clientEnd) })
			return client, nil
		case <-other.listener.closed:
		case <-ctx.Done():
		}
	}
	return nil, errUnreachable
}

// relay copies one direction of a connection. It holds data back during a partition, as TCP does, so a message can arrive after
// its sender has given up or died.
func (p *process) relay(receiver *machine, from, to net.Conn) {
	defer from.Close()
	defer to.Close()
	for c, buffer := p.cluster, make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		if err != nil || p.killed.Load() {
			return
		}
		for pause(c.ctx, c.latency); !p.canReach(receiver); {
			if !pause(c.ctx, tick) {
				return
			}
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}

func (m *machine) isolate() {
	for _, other := range m.cluster.machines {
		m.cutOff[other.number].Store(true)
		other.cutOff[m.number].Store(true)
	}
}
