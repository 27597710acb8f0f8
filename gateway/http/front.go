package http

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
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

// NewFront returns a Front that uses the logger, protocols and connection settings of cfg. notReady says why a load balancer should avoid this
// machine, or returns "".
func NewFront(cfg Config, d *dispatch.Dispatcher, notReady func() string) *Front {
	port := newPort(&cfg, env.RealClock())
	var handler http.Handler = withConnDeadlines(func(w http.ResponseWriter, hr *http.Request) {
		if live, isProbe := healthProbe(hr); isProbe {
			if reason := notReady(); reason != "" {
				writeNotReady(w, live, reason)
				return
			}
		}
		if s := serverOf(d); s != nil {
			s.ServeHTTP(w, hr)
			return
		}
		serveOpaque(d, nil, w, hr, 0)
	})
	f := &Front{port: port}
	if cfg.Multiplex {
		f.multiplexer = multiplex.NewServer(handler, env.RealClock(), cfg.Log)
		handler = withMultiplexing(handler, f.multiplexer)
	}
	f.http = newHTTPServer(handler, port.MarkUsed, cfg.Log)
	return f
}

// NewInnerFront returns a Front for the requests that other machines of the location proxy to this one. It has no stall timeout, because
// those machines detect stalled clients themselves.
func NewInnerFront(connections int, d *dispatch.Dispatcher, log *slog.Logger) *Front {
	port := listen.New(listen.Config{Connections: connections, NoStallTimeout: true})
	handler := withConnDeadlines(func(w http.ResponseWriter, hr *http.Request) {
		hr, hops := peer.FromMachine(hr)
		serveOpaque(d, serverOf(d), w, hr, hops)
	})
	return &Front{port: port, http: newHTTPServer(handler, port.MarkUsed, log)}
}

// serverOf returns the current Server of a machine, or nil.
func serverOf(d *dispatch.Dispatcher) *Server {
	if b := d.Backend(); b != nil {
		return b.Gateway(peer.Protocol).(*Server)
	}
	return nil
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
	f.port.Drain(ctx)
	f.port.CloseUnused()
	if f.multiplexer != nil {
		f.multiplexer.Drain()
		defer f.multiplexer.Shutdown(ctx)
	}
	if f.http.Shutdown(ctx) != nil {
		_ = f.http.Close() // its error would only repeat that of Shutdown
	}
}

// healthProbe reports whether a request asks for a health page, and whether that is the one for liveness.
func healthProbe(hr *http.Request) (liveness, ok bool) {
	var p path
	if !strings.Contains(hr.URL.Path, "/health/") || hr.Method != http.MethodGet && hr.Method != http.MethodHead || p.cut(hr.URL) != nil {
		return false, false
	}
	return p.at(1) == "live", p.at(0) == "health"
}

// writeBareError answers on a machine that has no Server.
func writeBareError(w http.ResponseWriter, e *errcode.Error) {
	if e.RetryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(e.RetryAfter))
	}
	writeBareJSON(w, e.Status, e.AppendJSON(nil))
}

func writeNotReady(w http.ResponseWriter, healthy bool, reason string) {
	status := http.StatusServiceUnavailable
	if healthy {
		status = http.StatusOK
	}
	body, _ := json.Marshal(map[string]any{"live": true, "ready": false, "reasons": []string{reason}, "readOnly": ""}) // these types cannot fail
	writeBareJSON(w, status, body)
}

func writeBareJSON(w http.ResponseWriter, status int, body []byte) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.Header().Set("Access-Control-Allow-Origin", "*")
	w.WriteHeader(status)
	_, _ = w.Write(body) // an error means that the client has disconnected
}
