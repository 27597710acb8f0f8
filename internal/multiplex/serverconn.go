package multiplex

import (
	"context"
	"net/http"
	"sync"
)

// serverConn holds the running parts (multiplexed requests) of an upgraded connection or of one POST.
type serverConn struct {
	server    *Server
	template  *http.Request // has the address, host and context values of the opening request
	inherited []header      // of the opening request
	prefix    string
	out       *sender
	drained   chan struct{} // closed when no part runs and none can start

	mu       sync.Mutex
	running  map[uint32]*part
	used     bool // a part has ended since the last check for idleness
	refusing bool
}

type header struct {
	name   string
	values []string
}

func newServerConn(s *Server, r *http.Request, prefix string) *serverConn {
	c := &serverConn{server: s, prefix: prefix, out: newSender(), drained: make(chan struct{}), running: map[uint32]*part{}}
	template := http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Host: r.Host, RemoteAddr: r.RemoteAddr, TLS: r.TLS, Body: http.NoBody}
	c.template = template.WithContext(context.WithoutCancel(r.Context())) // abort cancels the parts, so they need not lock a shared parent context
	c.inherited = []header{{"Content-Type", []string{"application/json"}}}
	for name, values := range r.Header {
		switch name {
		case "Connection", "Upgrade", "Expect", "Content-Type", "Content-Length", "Accept-Encoding":
		case "Idempotency-Key": // with a shared key, the second write would count as a repeat of the first
		default:
			c.inherited = append(c.inherited, header{name, values[:len(values):len(values)]})
		}
	}
	return c
}

// receive handles a frame of the client. It returns false if the connection must end.
func (c *serverConn) receive(f frame) bool {
	switch f.kind {
	case kindRequest:
		return c.start(f)
	case kindPing:
		return c.out.send(context.Background(), frame{id: f.id, kind: kindPing}, nil)
	case kindCancel:
		c.mu.Lock()
		defer c.mu.Unlock()
		if p := c.running[f.id]; p != nil {
			p.cancel()
		}
		return true
	}
	return false
}

func (c *serverConn) start(f frame) bool {
	p := &part{conn: c, id: f.id, payload: f.payload}
	p.ctx, p.cancel = context.WithCancel(c.template.Context())
	c.mu.Lock()
	duplicate := c.running[f.id] != nil
	if duplicate || c.refusing || len(c.running) >= maxParts {
		c.mu.Unlock()
		p.cancel()
		return !duplicate && c.out.send(context.Background(), frame{id: f.id, kind: kindRefused}, nil)
	}
	c.running[f.id] = p
	c.mu.Unlock()
	c.server.workers.run(p)
	return true
}

func (c *serverConn) finish(p *part) {
	p.cancel()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.running, p.id)
	if c.used = true; c.refusing && len(c.running) == 0 {
		close(c.drained)
	}
}

func (c *serverConn) hasRunningParts() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.running) > 0
}

// checkIdle reports whether no part has run since the last call.
func (c *serverConn) checkIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	used := c.used
	c.used = false
	return !used && len(c.running) == 0
}

func (c *serverConn) stopAccepting() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.refusing && len(c.running) == 0 {
		close(c.drained)
	}
	c.refusing = true
}

// abort cancels all parts and discards their replies.
func (c *serverConn) abort() {
	c.out.close()
	c.stopAccepting()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.running {
		p.cancel()
	}
}

// supervise returns when an upgraded connection should be closed. It first drains one that is idle or whose server shuts down.
func (c *serverConn) supervise(ctx context.Context) {
	timer := c.server.clock.Timer(clientTimeout)
	defer timer.Stop()
	for open := true; open; {
		select {
		case <-ctx.Done():
			return
		case <-c.server.draining.Done():
			open = false
		case <-timer.C():
			open = !c.checkIdle()
			timer.Reset(clientTimeout)
		}
	}
	c.stopAccepting()
	c.out.trySend(frame{kind: kindGoAway}, nil)
	select {
	case <-ctx.Done():
	case <-c.drained:
	}
	timer.Reset(lingerTimeout)
	select {
	case <-ctx.Done():
	case <-timer.C():
	}
}
