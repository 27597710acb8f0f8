// Package redis serves the protocol of Redis, in RESP2 and RESP3.
//
// A connection stays on the machine that accepted it, and passes each command to package dispatch, so it outlives a failover and a move
// of its fabric. Its commands run in order. Those that have arrived together share one request and one commit, and yet each succeeds or
// fails by itself.
package redis

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/redis/resp"
)

// Name identifies the protocol in package listen.
const Name = "redis"

const (
	maxBytesBeforeLogin = 16 << 10
	loginTimeout        = 30 * time.Second
	keptReplyBytes      = 64 << 10 // a larger buffer is sent at once, and not reused
)

// server is what the connections of a machine share.
type server struct {
	dispatcher *dispatch.Dispatcher
	clock      env.Clock
	startedMs  int64
	accepted   atomic.Int64
	counters   *Counters
	clients    clients
}

// Protocol returns the gateway of a machine. On a port that it shares, it takes the clients that begin with an array.
func Protocol(d *dispatch.Dispatcher, counters *Counters) listen.Protocol {
	s := &server{dispatcher: d, clock: env.RealClock(), counters: counters}
	s.startedMs = s.clock.WallMs()
	return listen.Protocol{Name: Name, Detect: func(first byte) bool { return first == '*' }, ServeConn: s.serve}
}

// conn is the state of one client. It belongs to one goroutine.
type conn struct {
	server  *server
	ctx     context.Context
	socket  net.Conn
	in      *resp.Reader
	out     output
	replies []byte // that out does not have yet
	count   int    // of those replies
	closing bool

	session *dispatch.Session
	address netip.Addr
	login   login

	id         int64
	version    resp.Version
	database   int
	collection string
	labels     labels

	client        client // what other connections see
	openedMs      int64
	lastCommand   string
	blocked       bool
	subscriptions subscriptionCounts

	pipeline    batch  // commands that have not run yet
	transaction *batch // nil outside of MULTI
	watch       watch
	subscriber  *subscriber // nil without subscriptions

	failsFastUntil time.Duration // monotonic; see longPartitionMemory
}

func (s *server) serve(ctx context.Context, socket net.Conn) {
	from, _ := netip.ParseAddrPort(socket.RemoteAddr().String()) // without an address the client is not local
	c := &conn{server: s, ctx: ctx, socket: socket, in: resp.NewReader(socket, maxBytesBeforeLogin), address: from.Addr().Unmap(),
		id: s.accepted.Add(1), version: 2, collection: redis.Database(0), openedMs: s.clock.WallMs()}
	s.counters.open.Add(1)
	defer s.counters.open.Add(-1)
	defer s.clients.remove(&c.client)
	c.out.init(socket, s.clock, func() func() { return c.readAhead(maxUnsentBytes, func() {}) })
	c.awaitLogin()
	for !c.closing {
		c.handleArrived()
		incomplete := c.in.Buffered()
		c.runPipeline()
		c.flush()
		c.closing = c.closing || c.in.Buffered() == incomplete && c.in.Fill() != nil // more may have been read ahead
	}
	c.unwatch()
	c.unsubscribeAll()
	c.session.Close()
	c.out.wait()
}

// handleArrived handles the commands that have arrived whole.
func (c *conn) handleArrived() {
	for !c.closing {
		c.in.MaxBytes = c.login.maxBytes
		args, size, err := c.in.Next()
		if err != nil {
			c.runPipeline()
			c.reply(redis.Error("ERR " + err.Error()))
			c.closing = true
		}
		if args == nil {
			return
		}
		c.handle(args, size)
	}
}

func (c *conn) reply(r redis.Reply) {
	if r.Failed() {
		c.server.counters.errors.Add(1)
	}
	before := len(c.replies)
	c.replies = c.version.Append(c.replies, r)
	c.session.Sent(len(c.replies) - before)
	if c.count++; len(c.replies) > keptReplyBytes {
		c.flush()
	}
}

func (c *conn) flush() {
	if len(c.replies) > 0 || c.blocked {
		c.showState()
	}
	if len(c.replies) == 0 {
		return
	}
	limit := maxBytesBeforeLogin
	if c.login.accepted {
		limit = maxUnsentBytes
	}
	// The client of a single command most likely waits for the reply.
	inline := c.login.accepted && c.count == 1 && c.in.Buffered() == 0 && len(c.replies) <= keptReplyBytes
	c.closing = !c.out.send(c.replies, inline, limit) || c.closing
	if c.replies, c.count = c.replies[:0], 0; cap(c.replies) > 2*keptReplyBytes {
		c.replies = nil
	}
}

// readAhead fills the reader in another goroutine, and calls ended when it has more than limit bytes, the client has gone, or stop
// is called. Nothing else may use the reader until stop has returned.
func (c *conn) readAhead(limit int, ended func()) (stop func()) {
	in, reading := c.in, make(chan struct{})
	go func() {
		defer close(reading)
		defer ended()
		for in.Buffered() <= limit && in.Fill() == nil {
		}
	}()
	return func() {
		c.setReadTimeout(-time.Hour)
		<-reading
		if c.login.accepted {
			c.setReadTimeout(0)
		} else {
			c.setReadTimeout(loginTimeout)
		}
	}
}

// setReadTimeout removes the timeout for 0.
func (c *conn) setReadTimeout(d time.Duration) {
	var deadline time.Time
	if d != 0 {
		deadline = time.UnixMilli(c.server.clock.WallMs()).Add(d)
	}
	_ = c.socket.SetReadDeadline(deadline) // the next read reports a closed connection
}
