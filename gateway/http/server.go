package http

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/files"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/spool"
	"github.com/selvedge-db/selvedge/internal/multiplex"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// Config is what the node gives.
type Config struct {
	Service *api.Service
	// Backend is that of the Service. It may be nil in a location of one machine. While it is Starting, only the health pages answer.
	Backend *dispatch.Backend
	Log     *slog.Logger
	// Warning, unless nil, returns a text for the header Selvedge-Warning of every reply, or nothing. It must be quick.
	Warning func() string
	// Registry is what /metrics shows; the server adds its own to it.
	Registry *prometheus.Registry
	// FabricMetrics, unless nil, gives the metrics of the fabrics of the caller's tenant, or of all.
	FabricMetrics func(c *api.Call, allTenants bool) prometheus.Collector
	// Machines is nil in a location of one machine.
	Machines Machines
	// Fabrics is nil in a location of one machine.
	Fabrics Fabrics
	// Sets is nil in a location of one machine.
	Sets Sets
	// TLS, when set, is offered on the same port as plain HTTP.
	TLS *tls.Config
	// AskCertificates asks clients of the Protocols over TLS for a certificate.
	AskCertificates bool
	// PlainRefused leaves TLS only.
	PlainRefused bool
	// Multiplex lets clients send many requests at once over one connection.
	Multiplex bool
	// Hosts are names served besides localhost, IP literals and api- before
	// these.
	Hosts []string
	// SiteDomain, unless empty, gives the static files of each fabric a host below it.
	SiteDomain string
	// Connections bounds open connections; default 10,000.
	Connections int
	// Spools holds the temporary files of imports and exports; nil is the temporary folder of the system.
	Spools *spool.Folder
	// Pages are for browsers, by the first segment of the path (as "console"; empty for the root). They get the whole path,
	// need no credentials, and may use GET and HEAD. What is nil is not there.
	Pages map[string]http.Handler
	// Protocols share the port with HTTP.
	Protocols []listen.Protocol

	// DevIssuer answers the requests to the OpenID issuer of `selvedge dev`, and returns false for others. It may be nil.
	DevIssuer func(http.ResponseWriter, *http.Request) bool
}

// Server answers HTTP at one location.
type Server struct {
	service   *api.Service
	backend   *dispatch.Backend
	bodyBytes int64     // the limit of the service
	clock     env.Clock // of the machine, for deadlines of connections
	log       *slog.Logger
	warning   func() string // see Config
	hosts     map[string]bool
	port      *listen.Port
	http      *http.Server
	parts     *multiplex.Server
	routes    *routes
	metrics   *metrics
	scraper   scraper
	machines  Machines
	fabrics   Fabrics
	sets      Sets
	pages     pages
	regions   regionRelay
	sites     siteHandler
	subjects  subjectLimitsHandler
	spools    *spool.Folder
	sizes     *files.SizeCache
	decoders  decoderSlots
	region    [1]string
	requests  atomic.Uint64
	date      dateCache
	ending
	under underway
	pool  sync.Pool
	jobs  sync.WaitGroup // requests in the background

	devIssuer func(http.ResponseWriter, *http.Request) bool // see Config
}

// ending is what streams end by.
type ending struct {
	streams context.Context // ends at shutdown
	cut     context.CancelFunc
	live    atomic.Int64 // streams of mesh/live that are open
}

const (
	headerBytes   = 64 << 10
	headerTimeout = peer.HeaderTimeout
	idleTimeout   = 3 * time.Minute
	closeWithin   = 2 * time.Second // at shutdown, for requests under way; others need the rest of the time
)

// New makes a server. Serve starts it.
func New(cfg Config) (*Server, error) {
	s := &Server{service: cfg.Service, warning: cfg.Warning, clock: env.RealClock(), log: cfg.Log, pages: pages{handlers: cfg.Pages}, machines: cfg.Machines, fabrics: cfg.Fabrics, sets: cfg.Sets, devIssuer: cfg.DevIssuer}
	s.sites, s.subjects = siteHandler{&cfg.Service.Sites, plainHost(cfg.SiteDomain)}, subjectLimitsHandler{cfg.Service.SubjectLimits}
	s.spools, s.sizes = cmp.Or(cfg.Spools, &spool.Folder{}), files.NewSizeCache(s.clock)
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	if cfg.PlainRefused && cfg.TLS == nil {
		return nil, errors.New("http: refusing plain HTTP needs a TLS configuration")
	}
	s.port = newPort(&cfg, s.clock)
	s.hosts = make(map[string]bool, 2*len(cfg.Hosts))
	for _, h := range cfg.Hosts {
		h = plainHost(h)
		s.hosts[h], s.hosts["api-"+h] = true, true
	}
	if cfg.Registry == nil {
		cfg.Registry = prometheus.NewRegistry()
	}
	var err error
	if s.routes, err = newRoutes(openapi.All(), handlers); err != nil {
		return nil, err
	}
	s.metrics = newMetrics(cfg.Service, s.routes)
	if err := cfg.Registry.Register(s.metrics); err != nil {
		return nil, fmt.Errorf("http: metrics: %w", err)
	}
	s.scraper = scraper{location: cfg.Registry, tenants: newTenantCollector(cfg.Service), fabrics: cfg.FabricMetrics, log: s.log}
	s.region[0] = cfg.Service.Local().Name
	s.streams, s.cut = context.WithCancel(context.Background())
	s.pool.New = func() any { return new(request) }
	s.under.open, s.under.end = context.WithCancel(context.Background())
	var handler http.Handler = withConnDeadlines(s.serve)
	if s.parts = multiplex.NewServer(handler, s.clock, s.log); cfg.Multiplex {
		handler = withMultiplexing(handler, s.parts)
	}
	s.http = newHTTPServer(handler, func(c net.Conn) { s.port.MarkUsed(c) }, s.log)
	s.http.BaseContext = func(net.Listener) context.Context { return s.under.open }
	s.backend, s.bodyBytes = cfg.Backend, cfg.Service.Limits().BodyBytes
	if s.backend == nil {
		s.backend = dispatch.NewBackend(cfg.Service, nil, s.log)
	}
	s.backend.Register(peer.Protocol, s)
	s.regions = regionRelay{s, &cfg.Service.Scopes}
	cfg.Service.Scopes.Serve(s.regions.serve)
	functions.ServeStatus(cfg.Service)
	pipelines.ServeStatus(cfg.Service)
	return s, nil
}

func newHTTPServer(handler http.Handler, markUsed func(net.Conn), log *slog.Logger) *http.Server {
	connState := func(c net.Conn, state http.ConnState) {
		if state != http.StateNew {
			markUsed(c)
		}
		if state == http.StateHijacked {
			listen.MarkHijacked(c)
		}
	}
	serve := func(w http.ResponseWriter, hr *http.Request) {
		if hr.Header["Upgrade"] != nil { // no other request is hijacked
			defer listen.EndRequest(hr.Context())
		}
		handler.ServeHTTP(w, hr)
	}
	return &http.Server{Handler: http.HandlerFunc(serve), ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout,
		Protocols: protocols(), HTTP2: streams(), MaxHeaderBytes: headerBytes, ConnState: connState, ConnContext: listen.WithConn, ErrorLog: slog.NewLogLogger(complaints{log.Handler()}, slog.LevelDebug)}
}

func newPort(cfg *Config, clock env.Clock) *listen.Port {
	connections := cfg.Connections
	if connections <= 0 {
		connections = 10_000
	}
	return listen.New(listen.Config{Connections: connections, TLS: offered(cfg.TLS, cfg.Protocols), AskCertificates: cfg.AskCertificates, TLSOnly: cfg.PlainRefused, Clock: clock,
		Protocols: cfg.Protocols})
}

// Serve answers on a listener until Shutdown; it returns nil then.
func (s *Server) Serve(l net.Listener) error {
	err := s.http.Serve(s.port.Listener(l))
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serving HTTP on %s: %w", l.Addr(), err)
}

// Shutdown stops accepting, ends the streams and closes connections that never
// asked anything, then waits for other requests: for 2 seconds or until the
// context ends. What runs still is cut off, and has let go of all when Shutdown
// returns; what does not within 2 more seconds is left to itself, with a warning.
func (s *Server) Shutdown(ctx context.Context) error {
	s.cut()
	s.sizes.Close()
	ctx, cancel := context.WithTimeout(ctx, closeWithin)
	defer cancel()
	s.port.Drain(ctx)
	s.port.CloseUnused()
	s.parts.Drain()
	if err := s.http.Shutdown(ctx); err != nil {
		s.log.Warn("requests were cut off", "error", err)
		_ = s.http.Close() // it reports what Shutdown did
	}
	s.parts.Shutdown(ctx)
	s.backend.Drain(ctx)
	s.backend.Abort()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeWithin)
	defer cancel()
	if !s.under.close(last) || !s.backend.Drain(last) {
		s.log.Error("requests that were cut off go on")
	}
	s.jobs.Wait() // they were told to end
	return nil
}

// serve answers a request of a connection.
func (s *Server) serve(w http.ResponseWriter, hr *http.Request) {
	s.under.lock.RLock()
	defer s.under.lock.RUnlock()
	if s.under.open.Err() == nil {
		s.ServeHTTP(w, hr)
	}
}

// withConnDeadlines bounds how long a connection waits for its client before and after a handler.
func withConnDeadlines(serve http.HandlerFunc) http.HandlerFunc {
	clock := env.RealClock()
	return func(w http.ResponseWriter, hr *http.Request) {
		if hr.ContentLength != 0 { // in place of the server's ReadTimeout, which ends requests that take long without a body, too
			_ = http.NewResponseController(w).SetReadDeadline(deadlineIn(clock, peer.BodyTimeout))
		}
		serve(w, hr)
		if hr.ProtoMajor > 1 { // what goes out after this, as the text of an error does, is not waited for longer either
			_ = http.NewResponseController(w).SetWriteDeadline(deadlineIn(clock, stallTimeout))
		}
	}
}

// complaints is where the library writes what goes wrong on connections: mostly what others did, but also requests that
// failed badly, which end their connection alone.
type complaints struct{ slog.Handler }

func (c complaints) Enabled(context.Context, slog.Level) bool { return true }

func (c complaints) Handle(ctx context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "http: panic") {
		r.Level = slog.LevelError
	}
	if !c.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return c.Handler.Handle(ctx, r)
}

// underway is the requests of connections.
type underway struct {
	lock waitlock.RWMutex // each request has a share of it
	open context.Context
	end  context.CancelFunc
}

// close ends them and waits for that; false when the context ended before.
func (u *underway) close(ctx context.Context) bool {
	u.end()
	all := make(chan struct{})
	go func() {
		u.lock.Lock()
		defer u.lock.Unlock()
		close(all)
	}()
	select {
	case <-all:
		return true
	case <-ctx.Done():
		return false
	}
}

// streams bounds a connection of HTTP/2. The requests that may be under way in it are the feeds of a page, however many, and
// what it asks beside them. As much of uploads may wait to be read as the library allows: a line over an ocean needs it.
func streams() *http.HTTP2Config {
	const window = 4<<20 - 1
	return &http.HTTP2Config{MaxConcurrentStreams: 250, MaxReceiveBufferPerConnection: window, MaxReceiveBufferPerStream: window}
}

// offered is a TLS configuration that lets clients choose HTTP/2, or one of the other protocols.
func offered(cfg *tls.Config, others []listen.Protocol) *tls.Config {
	if cfg == nil || len(cfg.NextProtos) > 0 {
		return cfg
	}
	cfg = cfg.Clone()
	cfg.NextProtos = []string{"h2", "http/1.1"}
	for _, p := range others {
		cfg.NextProtos = append(cfg.NextProtos, p.Name)
	}
	return cfg
}

// protocols are those that the library finds in what package listen decrypts: there, HTTP/2 looks as if it came without TLS.
func protocols() *http.Protocols {
	p := new(http.Protocols)
	p.SetHTTP1(true)
	p.SetUnencryptedHTTP2(true)
	return p
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	if s.devIssuer != nil && s.devIssuer(w, hr) {
		return
	}
	if hr = s.serveCommand(w, s.fromSiteToAPI(hr)); hr != nil {
		serveOpaque(s.backend.Dispatcher, s, w, hr, 0)
	}
}

func (s *Server) answer(q *request) {
	hr := q.hr
	address, isSite := s.sites.address(q)
	if isSite {
		address.SetHeaders(q.w.Header())
	}
	if q.relay == nil && !address.OwnOrigin && !s.hostServed(hr.Host) && !s.ownerServesHost(hr) { // the location or owner that forwards has checked its own names
		q.WriteError(api.Fail(api.Misdirected, "%s", quote(hr.Host)))
		return
	}
	if hr.Method == http.MethodOptions && !address.OwnOrigin { // there, a handler may answer it
		q.preflight()
		return
	}
	route := q.route
	if s.backend.Starting.Load() {
		route = q.routeStarting
	} else if isSite {
		q.visitSite(address)
		return
	}
	if err := route(); err != nil {
		q.WriteError(err)
	}
}
