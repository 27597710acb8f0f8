package multiplex

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	clientTimeout = 3 * time.Minute // for a client that sends or reads nothing
	// lingerTimeout is how long a drained connection waits for the client to close it. Closing first could discard replies in transit.
	lingerTimeout = 500 * time.Millisecond
	maxHeaders    = 64 // of the opening request, because each part gets a copy
)

// Server answers multiplexed requests.
type Server struct {
	handler http.Handler
	clock   env.Clock
	log     *slog.Logger
	workers workerPool

	mu       sync.Mutex // orders upgraded.Add before the wait of Shutdown
	upgraded sync.WaitGroup
	draining context.Context
	drain    context.CancelFunc
	stopped  context.Context
	stop     context.CancelFunc
}

// NewServer returns a server that passes each part (one multiplexed request) to the handler.
func NewServer(handler http.Handler, clock env.Clock, log *slog.Logger) *Server {
	s := &Server{handler: handler, clock: clock, log: log}
	s.draining, s.drain = context.WithCancel(context.Background())
	s.stopped, s.stop = context.WithCancel(context.Background())
	return s
}

// Requested reports whether a request asks for multiplexing, so that Serve can take it.
func Requested(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.RawQuery == "" && len(r.Header) <= maxHeaders && (isUpgradeRequest(r) || r.Header.Get("Content-Type") == MediaType)
}

func isUpgradeRequest(r *http.Request) bool {
	return r.ProtoMajor == 1 && r.ProtoMinor == 1 && r.ContentLength == 0 && r.Header.Get("Upgrade") == Protocol &&
		strings.EqualFold(r.Header.Get("Connection"), "upgrade")
}

// Serve answers the parts of a request, whose targets are below the escaped path prefix. After an error no part has run, and
// the caller writes the reply.
func (s *Server) Serve(w http.ResponseWriter, r *http.Request, prefix string) error {
	c := newServerConn(s, r, prefix)
	defer c.abort()
	if isUpgradeRequest(r) {
		return s.serveUpgrade(w, r, c)
	}
	return s.servePost(w, r, c)
}

func (s *Server) serveUpgrade(w http.ResponseWriter, r *http.Request, c *serverConn) error {
	s.mu.Lock()
	if s.draining.Err() != nil {
		s.mu.Unlock()
		return http.ErrServerClosed
	}
	s.upgraded.Add(1)
	s.mu.Unlock()
	defer s.upgraded.Done()
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return fmt.Errorf("upgrading the connection: %w", err)
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.stopped, cancel)()
	go func() {
		defer cancel()
		if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+Protocol+"\r\n\r\n"); err == nil {
			_ = c.out.run(conn, c.hasRunningParts) // the client has gone
		}
	}()
	go func() {
		defer cancel()
		for in := bufio.NewReaderSize(buffered, maxRequestBytes); ; {
			if f, err := readFrame(in, maxRequestBytes); err != nil || !c.receive(f) {
				return
			}
		}
	}()
	c.supervise(ctx)
	c.abort()
	_ = conn.Close() // the client learns of a failure by its missing replies
	return nil
}

// servePost reads the whole body first, because HTTP/1.1 and most proxies are half duplex.
func (s *Server) servePost(w http.ResponseWriter, r *http.Request, c *serverConn) error {
	out := flushWriter{w, http.NewResponseController(w), s.clock}
	_ = out.control.SetReadDeadline(out.deadline()) // the read reports a closed connection
	frames, err := readPost(http.MaxBytesReader(w, r.Body, maxPostBytes))
	if err != nil {
		return err
	}
	_ = out.control.SetReadDeadline(time.Time{})
	w.Header().Set("Content-Type", MediaType)
	w.Header().Set("Cache-Control", "no-store, no-transform")
	w.Header().Set("X-Accel-Buffering", "no")
	defer context.AfterFunc(r.Context(), c.abort)()
	go func() {
		for _, f := range frames {
			c.receive(f)
		}
		c.stopAccepting()
		<-c.drained
		c.out.close()
	}()
	_ = c.out.run(out, c.hasRunningParts) // the client has gone
	c.abort()
	<-c.drained
	return nil
}

func readPost(body io.Reader) (frames []frame, err error) {
	for in := bufio.NewReader(body); ; {
		f, err := readFrame(in, maxRequestBytes)
		switch {
		case errors.Is(err, io.EOF):
			return frames, nil
		case err != nil:
			return nil, fmt.Errorf("frame %d: %w", len(frames), err)
		case f.kind != kindRequest || int(f.id) != len(frames) || len(frames) == maxParts:
			return nil, fmt.Errorf("frame %d: want at most %d requests, numbered from 0", len(frames), maxParts)
		}
		frames = append(frames, f)
	}
}

// Drain tells the clients of upgraded connections to send no more parts. Running parts continue.
func (s *Server) Drain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drain()
}

// Shutdown drains the upgraded connections, which http.Server does not track, and cuts them off when the context ends.
func (s *Server) Shutdown(ctx context.Context) {
	s.Drain()
	defer context.AfterFunc(ctx, s.stop)()
	s.upgraded.Wait()
	s.workers.close()
}

// flushWriter sends each write at once, and cuts off a client that stops reading.
type flushWriter struct {
	w       io.Writer
	control *http.ResponseController
	clock   env.Clock
}

func (w flushWriter) deadline() time.Time { return time.UnixMilli(w.clock.WallMs()).Add(clientTimeout) }

func (w flushWriter) Write(data []byte) (int, error) {
	_ = w.control.SetWriteDeadline(w.deadline()) // the write reports a closed connection
	n, err := w.w.Write(data)
	if err == nil {
		err = w.control.Flush()
		_ = w.control.SetWriteDeadline(time.Time{})
	}
	return n, err
}
