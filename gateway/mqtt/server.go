package mqtt

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/credential"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Config holds the dependencies of a Server.
type Config struct {
	Service  *api.Service
	Backend  *dispatch.Backend // of the service; made if nil
	Log      *slog.Logger
	Registry *prometheus.Registry
	// Authorities have signed the client certificates that devices may sign in with.
	Authorities []*credential.Authority
}

// Server serves MQTT on connections that its caller accepts.
type Server struct {
	service     *api.Service
	backend     *dispatch.Backend
	authorities []*credential.Authority
	log         *slog.Logger
	clock       env.Clock // the real one, because it sets deadlines of sockets
	metrics     metrics
	stores      *mqttstore.Config
	buffers     sync.Pool // of *bytes.Buffer for writes, so that an idle connection has none
	wills       *willScheduler

	refusalLoggedAt atomic.Int64 // Unix seconds

	mu          sync.Mutex
	sessions    map[string]*session // connected clients, by session.key
	hubs        map[any]*hub        // the state that connections share, by fabric
	assignedIDs atomic.Uint64       // counts the client ids that the server has assigned
}

const (
	connectTimeout  = 10 * time.Second // the time within which a client must send CONNECT
	maxConnectBytes = 256 << 10        // CONNECT can have a will of up to 64 KiB
	// Most devices send one small packet at a time, so a connection gets the large buffer only when packets queue up.
	smallReadBuffer = 512
	largeReadBuffer = 4 << 10
)

// protocolName also names the tunnels between machines, so all versions must agree on it.
const protocolName = "mqtt"

// Protocol serves MQTT on the client ports of a machine. A connection belongs to the Server of one backend, and ends with it.
func Protocol(d *dispatch.Dispatcher) listen.Protocol {
	serve := func(ctx context.Context, conn net.Conn) {
		held, err := d.AttachToBackend(ctx, protocolName, conn)
		if err != nil { // unless it was tunnelled, the client connects again
			return
		}
		defer held.Release()
		held.Backend.Gateway(protocolName).(*Server).Serve(held.Lifetime, conn)
	}
	return listen.Protocol{Name: protocolName, Detect: func(first byte) bool { return first == packets.Connect<<4 }, ServeConn: serve, NoDrain: true}
}

// New makes a server.
func New(cfg Config) (*Server, error) {
	s := &Server{service: cfg.Service, authorities: cfg.Authorities, log: cfg.Log, clock: env.RealClock(), sessions: map[string]*session{}, hubs: map[any]*hub{}}
	s.backend = cfg.Backend
	if s.backend == nil {
		s.backend = dispatch.NewBackend(cfg.Service, nil, cfg.Log)
	}
	s.backend.Register(protocolName, s)
	s.stores = &mqttstore.Config{Service: s.service, Clock: s.clock, Log: s.log, Started: s.clock.WallMs()}
	s.buffers.New = func() any { return new(bytes.Buffer) }
	s.service.Sessions.Register(storedSessions{s})
	partFeed.Handle(s.service, s.servePart)
	mqttstore.ServeWillCopies(s.stores)
	s.wills = newWillScheduler(s)
	s.metrics.initDescriptions()
	return s, cfg.Registry.Register(&s.metrics)
}

// Close publishes the wills that still wait for their delay. Call it after the connections have ended, and before the service closes.
func (s *Server) Close() {
	s.wills.close()
}

// Serve serves a client until either side disconnects, and closes the connection. The context ends when the location stops.
func (s *Server) Serve(ctx context.Context, conn net.Conn) {
	at, err := netip.ParseAddrPort(conn.RemoteAddr().String())
	s.serve(ctx, conn, at, err == nil && at.Addr().Unmap().IsLoopback())
}

// ServeHTTP serves MQTT over a WebSocket.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		http.Error(w, "this path requires a WebSocket that speaks MQTT", http.StatusUpgradeRequired)
		return
	}
	// The Origin header is not checked: credentials come in the first packet, so a browser never adds them automatically.
	socket, err := websocket.Accept(w, r, &websocket.AcceptOptions{InsecureSkipVerify: true, Subprotocols: []string{"mqtt", "mqttv3.1"}})
	if err != nil {
		return // Accept has answered
	}
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	ctx, cancel := s.backend.UntilDrain(r.Context())
	defer cancel()
	s.serve(ctx, websocket.NetConn(r.Context(), socket, websocket.MessageBinary), at, err == nil && at.Addr().Unmap().IsLoopback() && r.Header.Get("Origin") == "")
}

// maxPacketBytes is the size of the largest message plus room for its topic and properties.
func (s *Server) maxPacketBytes() int {
	return s.service.Limits().Streams.MessageBytes + maxConnectBytes
}

// serve runs one connection; local means that the client is on this machine and is no web page.
//
// A location may spread its fabrics over several machines, in which case service.Routes is set. CONNECT tells which fabric the client
// wants. If another machine runs it, the connection may be proxied there, beginning with the bytes already read (replay). If it runs
// here and is later moved to another machine, shutDown ends the connection, and the move waits for n.detach.
func (s *Server) serve(ctx context.Context, conn net.Conn, from netip.AddrPort, local bool) {
	defer func() { _ = conn.Close() }()
	s.metrics.open.Add(1)
	defer s.metrics.open.Add(-1)
	n := &session{server: s, conn: conn, peer: clientAddress{from, local}, in: bufio.NewReaderSize(conn, smallReadBuffer), done: make(chan struct{})}
	var shutDown context.CancelFunc
	if s.service.Routes != nil {
		ctx, shutDown = context.WithCancel(ctx)
		defer shutDown()
	}
	n.locationCtx = ctx
	n.ctx, n.stop = context.WithCancelCause(ctx)
	defer n.stop(nil)
	_ = conn.SetReadDeadline(s.deadlineIn(connectTimeout))
	first, replay, err := n.readConnect()
	if first == nil || first.FixedHeader.Type != packets.Connect || errors.Is(err, errTooLarge) {
		s.metrics.refused.Add(1)
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	n.version = n.negotiate(first)
	if err == nil && s.service.Routes != nil {
		err = n.attach(&first.Connect, replay, shutDown)
		if errors.Is(err, dispatch.ErrTunnelled) {
			return
		}
	}
	// n.request accounts for the connection's usage. It closes after disconnect has ended, so that the last packet is counted.
	defer func() { n.request.Close(cmp.Or(n.connectErr, context.Cause(n.ctx))) }()
	closed := make(chan struct{})
	cancel := context.AfterFunc(n.ctx, func() { defer close(closed); n.disconnect() })
	defer func() {
		if !cancel() {
			<-closed
		}
	}()
	defer n.detach()
	defer func() { // also after a panic, or the client could never connect again
		if n.registered {
			n.close()
		}
	}()
	code := codeOf(err)
	if code == packets.CodeSuccess {
		code = n.handleConnect(first)
	}
	if code == packets.CodeSuccess {
		n.readLoop()
	} else {
		s.metrics.refused.Add(1)
		s.log.Debug("an MQTT client was refused", "reason", code.Reason, "address", from)
		n.refuseConnect(code)
	}
}

// deadlineIn returns the socket deadline that is d from now.
func (s *Server) deadlineIn(d time.Duration) time.Time {
	return time.UnixMilli(s.clock.WallMs()).Add(d)
}

// metrics are counted with atomics.
type metrics struct {
	open, received, sent, refused, unstoredWills atomic.Int64
	connections, messages, refusals, wills       *prometheus.Desc
}

func (m *metrics) initDescriptions() {
	m.connections = prometheus.NewDesc("selvedge_mqtt_connections", "MQTT clients that are connected.", nil, nil)
	m.messages = prometheus.NewDesc("selvedge_mqtt_messages_total", "Messages that MQTT clients published (in) and received (out).", []string{"direction"}, nil)
	m.refusals = prometheus.NewDesc("selvedge_mqtt_refused_total", "MQTT connections, messages and subscriptions that were refused.", nil, nil)
	m.wills = prometheus.NewDesc("selvedge_mqtt_unstored_wills", "Wills of connected MQTT clients that are not on disk yet, so that a crash would lose them.", nil, nil)
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(to chan<- *prometheus.Desc) {
	to <- m.connections
	to <- m.messages
	to <- m.refusals
	to <- m.wills
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(to chan<- prometheus.Metric) {
	to <- prometheus.MustNewConstMetric(m.connections, prometheus.GaugeValue, float64(m.open.Load()))
	to <- prometheus.MustNewConstMetric(m.messages, prometheus.CounterValue, float64(m.received.Load()), "in")
	to <- prometheus.MustNewConstMetric(m.messages, prometheus.CounterValue, float64(m.sent.Load()), "out")
	to <- prometheus.MustNewConstMetric(m.refusals, prometheus.CounterValue, float64(m.refused.Load()))
	to <- prometheus.MustNewConstMetric(m.wills, prometheus.GaugeValue, float64(m.unstoredWills.Load()))
}

// codeOf returns the reason code for an error.
func codeOf(err error) packets.Code {
	var e *api.Error
	switch {
	case err == nil:
		return packets.CodeSuccess
	case errors.As(err, new(packets.Code)):
		var c packets.Code
		errors.As(err, &c)
		return c
	case !errors.As(err, &e):
		return packets.ErrUnspecifiedError
	}
	switch e.Code {
	case api.Unauthorized:
		return packets.ErrBadUsernameOrPassword
	case api.Forbidden, api.CollectionNotFound, api.FabricNotFound:
		return packets.ErrNotAuthorized
	case api.TenantLimit, api.CallerLimit, api.TooManyOpen:
		return packets.ErrQuotaExceeded
	case api.DocumentTooLarge, api.BodyTooLarge:
		return packets.ErrPacketTooLarge
	case api.ShuttingDown:
		return packets.ErrServerShuttingDown
	}
	if e.Status == http.StatusTooManyRequests || e.Status == http.StatusServiceUnavailable {
		return packets.ErrServerBusy
	}
	return packets.ErrImplementationSpecificError
}
