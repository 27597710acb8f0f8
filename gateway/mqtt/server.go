package mqtt

import (
	"bufio"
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
	"github.com/selvedge-db/selvedge/internal/env"
)

// Config is what the node gives.
type Config struct {
	Service  *api.Service
	Log      *slog.Logger
	Registry *prometheus.Registry
}

// Server speaks MQTT on connections that others accept.
type Server struct {
	service *api.Service
	log     *slog.Logger
	clock   env.Clock // of the machine, for deadlines of connections
	metrics metrics
	tails   tails

	mu       sync.Mutex
	sessions map[string]*session   // that are connected, by client
	left     map[string]suspension // of clients that will come back
	unnamed  atomic.Uint64         // clients that were given an id
}

const (
	firstPacket  = 10 * time.Second // within which a client says who it is
	connectBytes = 256 << 10        // of CONNECT, which has a will of up to 64 KiB
	readBuffer   = 4 << 10
)

// New makes a server.
func New(cfg Config) (*Server, error) {
	s := &Server{service: cfg.Service, log: cfg.Log, clock: env.RealClock(), sessions: map[string]*session{}, left: map[string]suspension{}, tails: tails{open: map[string]*tail{}}}
	s.metrics.describe()
	return s, cfg.Registry.Register(&s.metrics)
}

// Serve speaks with a client until either side ends that, and closes the connection. The context ends when the location stops.
func (s *Server) Serve(ctx context.Context, conn net.Conn) {
	at, err := netip.ParseAddrPort(conn.RemoteAddr().String())
	s.serve(ctx, conn, at, err == nil && at.Addr().Unmap().IsLoopback())
}

// ServeHTTP speaks MQTT over a WebSocket.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		http.Error(w, "this path takes a WebSocket that speaks MQTT", http.StatusUpgradeRequired)
		return
	}
	// Origins are not checked: the credentials come in the first packet, and a page has none that it was not given.
	socket, err := websocket.Accept(w, r, &websocket.AcceptOptions{InsecureSkipVerify: true, Subprotocols: []string{"mqtt", "mqttv3.1"}})
	if err != nil {
		return // Accept has answered
	}
	socket.SetReadLimit(int64(s.longest()))
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	s.serve(r.Context(), websocket.NetConn(r.Context(), socket, websocket.MessageBinary), at, err == nil && at.Addr().Unmap().IsLoopback() && r.Header.Get("Origin") == "")
}

// longest is the longest packet: a message with what is around it.
func (s *Server) longest() int { return s.service.Limits().Streams.MessageBytes + connectBytes }

func (s *Server) serve(ctx context.Context, conn net.Conn, from netip.AddrPort, local bool) {
	defer func() { _ = conn.Close() }()
	s.metrics.open.Add(1)
	defer s.metrics.open.Add(-1)
	n := &session{server: s, conn: conn, in: bufio.NewReaderSize(conn, readBuffer), feeds: map[string]*feed{}, done: make(chan struct{}),
		flights: flights{byID: map[uint16]flight{}}}
	n.ctx, n.stop = context.WithCancelCause(ctx)
	defer n.stop(nil)
	_ = conn.SetReadDeadline(s.in(firstPacket))
	first, err := read(n.in, 0, connectBytes)
	if err != nil || first.FixedHeader.Type != packets.Connect {
		s.metrics.refused.Add(1)
		return
	}
	n.version = first.ProtocolVersion
	defer s.service.Leave(&n.call) // after hangUp has ended, whose last packet counts for the call
	told := make(chan struct{})
	cancel := context.AfterFunc(n.ctx, func() { defer close(told); n.hangUp() })
	defer func() {
		if !cancel() {
			<-told
		}
	}()
	defer func() { // also after a panic: else the client could not connect again
		if n.registered {
			n.leave()
		}
	}()
	code := n.enter(first, from.Addr().Unmap().String(), local)
	if code == packets.CodeSuccess {
		n.follow()
	} else {
		s.metrics.refused.Add(1)
		s.log.Debug("an MQTT client was refused", "reason", code.Reason, "address", from)
		n.refuse(code)
	}
}

// in is the point of time after a span, for deadlines of connections.
func (s *Server) in(d time.Duration) time.Time { return time.UnixMilli(s.clock.WallMs()).Add(d) }

// metrics are counted with atomics.
type metrics struct {
	open, received, sent, refused atomic.Int64
	connections, messages, refuse *prometheus.Desc
}

func (m *metrics) describe() {
	m.connections = prometheus.NewDesc("selvedge_mqtt_connections", "MQTT clients that are connected.", nil, nil)
	m.messages = prometheus.NewDesc("selvedge_mqtt_messages_total", "Messages that MQTT clients published (in) and received (out).", []string{"direction"}, nil)
	m.refuse = prometheus.NewDesc("selvedge_mqtt_refused_total", "MQTT connections, messages and subscriptions that were refused.", nil, nil)
}

// Describe names the metrics.
func (m *metrics) Describe(to chan<- *prometheus.Desc) {
	to <- m.connections
	to <- m.messages
	to <- m.refuse
}

// Collect reads the figures.
func (m *metrics) Collect(to chan<- prometheus.Metric) {
	to <- prometheus.MustNewConstMetric(m.connections, prometheus.GaugeValue, float64(m.open.Load()))
	to <- prometheus.MustNewConstMetric(m.messages, prometheus.CounterValue, float64(m.received.Load()), "in")
	to <- prometheus.MustNewConstMetric(m.messages, prometheus.CounterValue, float64(m.sent.Load()), "out")
	to <- prometheus.MustNewConstMetric(m.refuse, prometheus.CounterValue, float64(m.refused.Load()))
}

// codeOf gives the reason code of an error of the catalogue.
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
	case api.TenantLimit, api.TooManyOpen:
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
