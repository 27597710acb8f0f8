package http

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/multiplex"
)

// Front keeps client connections open across a change of leader. A location can consist of several machines, one of which leads it. A
// machine replaces its Server, which handles API requests, when it gains or loses that role. The connections therefore belong to the
// Front, which outlives the Server.
type Front struct {
	port        *listen.Port
	http        *http.Server
	multiplexer *multiplex.Server // nil without multiplexing
}

// NewFront returns a Front that uses the logger and connection settings of cfg. mqtt serves a connection until it ends.
func NewFront(cfg Config, handler http.Handler, mqtt func(net.Conn)) *Front {
	port := newPort(&cfg, env.RealClock(), func(conn net.Conn) bool {
		mqtt(conn)
		return true
	})
	f := &Front{port: port, http: newHTTPServer(handler, port.MarkUsed, cfg.Log)}
	if cfg.Multiplex {
		f.multiplexer = multiplex.NewServer(handler, env.RealClock(), cfg.Log)
		f.http.Handler = withMultiplexing(handler, f.multiplexer)
	}
	return f
}

// NewInnerFront returns a Front for the requests that other machines of the location proxy to this one. It has no stall timeout, because
// those machines detect stalled clients themselves.
func NewInnerFront(connections int, handler http.Handler, log *slog.Logger) *Front {
	port := listen.New(listen.Config{Connections: connections, NoStallTimeout: true})
	return &Front{port: port, http: newHTTPServer(handler, port.MarkUsed, log)}
}

// Serve answers on a listener until Shutdown; it returns nil then.
func (f *Front) Serve(l net.Listener) error {
	if err := f.http.Serve(f.port.Listener(l)); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serving HTTP on %s: %w", l.Addr(), err)
	}
	return nil
}

// Shutdown stops accepting, and waits for requests until the context ends.
func (f *Front) Shutdown(ctx context.Context) {
	f.port.CloseUnused()
	if f.multiplexer != nil {
		f.multiplexer.Drain()
		defer f.multiplexer.Shutdown(ctx)
	}
	if f.http.Shutdown(ctx) != nil {
		_ = f.http.Close() // its error would only repeat that of Shutdown
	}
}

// TryHTTP answers a request that a Front has received. It returns false without effect once the Server's shutdown has cancelled the
// context s.streams. The shutdown waits for running requests through s.relays.lock, and aborts them by cancelling s.relays.open.
func (s *Server) TryHTTP(w http.ResponseWriter, hr *http.Request) bool {
	if !s.relays.lock.TryRLock() {
		return false
	}
	defer s.relays.lock.RUnlock()
	if s.streams.Err() != nil {
		return false
	}
	ctx, cancel := context.WithCancel(hr.Context())
	defer cancel()
	aborted := make(chan struct{})
	abort := func() { // Shutdown cannot close the Front's connections, so their deadlines are set to the past
		control := http.NewResponseController(w)
		_, _ = control.SetReadDeadline(brokenOff), control.SetWriteDeadline(brokenOff)
	}
	stopAbort := context.AfterFunc(s.relays.open, func() {
		defer close(aborted)
		abort()
		cancel()
	})
	defer func() {
		if !stopAbort() {
			<-aborted
			abort() // the handler may have extended the deadlines, and an empty reply would mean success
		}
	}()
	s.serve(w, hr.WithContext(ctx))
	return true
}

// TryMQTT is TryHTTP for a connection that speaks MQTT.
func (s *Server) TryMQTT(conn net.Conn) bool { return s.streams.Err() == nil && s.speakMQTT(conn) }

// HealthProbe reports whether a request asks for a health page, and whether that is the one for liveness.
func HealthProbe(hr *http.Request) (liveness, ok bool) {
	var p path
	if !strings.Contains(hr.URL.Path, "/health/") || hr.Method != http.MethodGet && hr.Method != http.MethodHead || p.cut(hr.URL) != nil {
		return false, false
	}
	return p.at(1) == "live", p.at(0) == "health"
}
