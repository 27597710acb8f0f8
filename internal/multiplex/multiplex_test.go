package multiplex

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// rig is a test fixture: a client and a server that are connected by pipes. A "part" is one request that is multiplexed over their connection.
type rig struct {
	server   *Server
	pool     *Pool
	endpoint *Endpoint
	release  chan struct{} // closing it unblocks the requests for /document/slow
	waiting  atomic.Int64
	dials    atomic.Int64
	proxy    http.HandlerFunc // answers in place of the server, unless nil
	accepted chan net.Conn
}

func (r *rig) Addr() net.Addr { return &net.TCPAddr{} }
func (r *rig) Close() error   { close(r.accepted); return nil }
func (r *rig) Accept() (net.Conn, error) {
	if conn, ok := <-r.accepted; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (r *rig) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	switch strings.TrimPrefix(hr.URL.Path, "/_api/document/") {
	case "slow":
		r.waiting.Add(1)
		defer r.waiting.Add(-1)
		select {
		case <-r.release:
		case <-hr.Context().Done():
			return
		}
	case "silent":
		return
	case "panic":
		w.WriteHeader(http.StatusOK)
		panic("on purpose")
	case "cut":
		_ = http.NewResponseController(w).SetWriteDeadline(time.UnixMilli(1))
	case "long":
		_, _ = w.Write([]byte("a"))
		_, _ = w.Write(bytes.Repeat([]byte("0123456"), 100_000))
	case "c/a/b":
		fmt.Fprintln(w, hr.URL.RequestURI(), hr.Host, hr.RemoteAddr, hr.Header["Authorization"], hr.Header["Selvedge-Region"], hr.Header["Idempotency-Key"], hr.Header["Upgrade"])
	}
	if session := hr.Header.Get("Selvedge-Session"); session != "" {
		w.Header().Set("Selvedge-Session", session)
	}
	w.WriteHeader(http.StatusOK)
	w.Header().Set("Selvedge-Session", "too late")
	_, _ = io.Copy(w, hr.Body)
}

func withRig(t *testing.T, proxy http.HandlerFunc, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{release: make(chan struct{}), accepted: make(chan net.Conn), proxy: proxy}
		clock := env.RealClock()
		r.server = NewServer(r, clock, slog.New(slog.DiscardHandler))
		front := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, hr *http.Request) {
			if r.dials.Add(1); r.proxy != nil {
				r.proxy(w, hr)
			} else if !Requested(hr) || r.server.Serve(w, hr, "/_api") != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})}
		go func() { _ = front.Serve(r) }()
		r.pool = NewPool(&http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			r.accepted <- far
			return near, nil
		}}, http.Header{"Authorization": {"mine"}, "Selvedge-Region": {"eu"}, "Idempotency-Key": {"shared"}}, clock)
		defer front.Close()
		defer r.server.Shutdown(t.Context())
		defer r.pool.CloseIdle()
		r.triggerDial()
		test(t, r)
	})
}

// triggerDial simulates enough concurrent calls for the pool to open a multiplexed connection.
func (r *rig) triggerDial() {
	for range minOverlaps + 1 {
		r.endpoint = r.pool.Enter("http://localhost", "f")
		defer r.endpoint.Leave()
	}
	synctest.Wait()
}

func (r *rig) post(ctx context.Context, target string) (reply Reply, err error) {
	err = r.endpoint.Do(ctx, &Request{Fields: Fields{Method: "POST", Target: target, Region: "us"}}, &reply)
	return reply, err
}

func (r *rig) expect(t *testing.T, target string, want error) string {
	t.Helper()
	reply, err := r.post(t.Context(), target)
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", target, err, want)
	}
	return string(reply.Body)
}

func advanceTime(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestEachPartHasItsOwnReply(t *testing.T) {
	t.Parallel()
	withRig(t, nil, func(t *testing.T, r *rig) {
		var calls sync.WaitGroup
		began := time.Now()
		go r.expect(t, "/document/slow", nil)
		for i := range 100 {
			calls.Go(func() {
				var reply Reply
				own := fmt.Sprint(i)
				err := r.endpoint.Do(t.Context(), &Request{Fields: Fields{Method: "PUT", Target: "/document/c", Session: own}, Body: []byte(own)}, &reply)
				if err != nil || string(reply.Body) != own || reply.Fields[Session] != own || reply.Status != 200 {
					t.Errorf("call %d: %+v, %v", i, reply, err)
				}
			})
		}
		for _, name := range []string{"silent", "panic", "cut"} {
			r.expect(t, "/document/"+name, ErrBroken)
		}
		if got := r.expect(t, "/document/long", nil); got != "a"+strings.Repeat("0123456", 100_000) {
			t.Errorf("a long reply has %d bytes", len(got))
		}
		calls.Wait()
		if reply, _ := r.post(t.Context(), "/cursor"); reply.Fields[Session] != "" || len(reply.Body) > 0 || time.Since(began) > 0 {
			t.Errorf("a reused worker gave %+v after %s of virtual time", reply, time.Since(began))
		}
		close(r.release)
		synctest.Wait()
	})
}

// A part inherits the host, credentials and path prefix of the request that opened the connection, and can reach only the allowed routes.
func TestPartsInheritCredentialsAndPathPrefix(t *testing.T) {
	t.Parallel()
	withRig(t, nil, func(t *testing.T, r *rig) {
		if got := r.expect(t, "/document/c/a%2Fb?x=1", nil); got != "/_api/document/c/a%2Fb?x=1 localhost pipe [mine] [eu] [] []\n" {
			t.Errorf("the handler saw %s", got)
		}
		for _, target := range []string{"", "/user", "/batch", "document/c", "//user", "/document/../../user", "/_fabric/g/_api/cursor", "/kv/c", "/kv//value", "/kv/c/truncate",
			"/document/%zz", "/document/c\r\nHost: x", "/document/c?a b", "/document/" + strings.Repeat("x", maxRequestBytes)} {
			r.expect(t, target, ErrNotRun)
		}
	})
}

func TestCancellationEndsOnePart(t *testing.T) {
	t.Parallel()
	withRig(t, nil, func(t *testing.T, r *rig) {
		go r.expect(t, "/document/slow", nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := r.post(ctx, "/document/slow")
		if synctest.Wait(); !errors.Is(err, context.DeadlineExceeded) || r.waiting.Load() != 1 {
			t.Errorf("%v, and %d parts still run", err, r.waiting.Load())
		}
		r.expect(t, "/cursor", ErrNotRun) // the client has retired the connection, because no frame arrived during the cancelled call
		close(r.release)
		advanceTime(2 * redialDelay)
		r.triggerDial()
		r.expect(t, "/cursor", nil)
	})
}

func TestTimeoutOfAReply(t *testing.T) {
	t.Parallel()
	withRig(t, nil, func(t *testing.T, r *rig) {
		err := r.endpoint.Do(t.Context(), &Request{Fields: Fields{Method: "GET", Target: "/document/slow"}, Timeout: time.Second}, new(Reply))
		if synctest.Wait(); fmt.Sprint(err) != "nothing came for 1s" || r.waiting.Load() != 0 {
			t.Errorf("%v, and %d parts still run", err, r.waiting.Load())
		}
	})
}

func TestShutdownDrains(t *testing.T) {
	t.Parallel()
	for _, want := range []error{nil, ErrBroken} {
		withRig(t, nil, func(t *testing.T, r *rig) {
			go r.expect(t, "/document/slow", want)
			synctest.Wait()
			r.server.Drain()
			advanceTime(time.Second)
			if r.expect(t, "/cursor", ErrNotRun); want == nil {
				close(r.release)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			r.server.Shutdown(ctx)
			synctest.Wait()
		})
	}
}

func TestServerLimitsPartsAndBufferedReplies(t *testing.T) {
	t.Parallel()
	withRig(t, nil, func(t *testing.T, r *rig) {
		stream, err := r.endpoint.dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for id := range uint32(maxParts + 1) {
			_, _ = stream.Write(appendFrame(nil, frame{id: id, kind: kindRequest}, &Fields{Method: "GET", Target: "/document/slow"}))
		}
		if f, err := readFrame(bufio.NewReader(stream), 0); err != nil || f.id != maxParts || f.kind != kindRefused {
			t.Errorf("a part beyond the limit: %+v, %v", f, err)
		}
		pings, sent := bytes.Repeat(appendFrame(nil, frame{kind: kindPing}, nil), maxQueuedBytes/3), make(chan error)
		go func() {
			_, err := stream.Write(pings)
			sent <- err
		}()
		synctest.Wait()
		if _ = stream.Close(); <-sent == nil {
			t.Error("the server buffers all replies for a client that reads none")
		}
		if synctest.Wait(); r.waiting.Load() != 0 {
			t.Errorf("%d parts outlive their connection", r.waiting.Load())
		}
	})
}

func TestIdleConnectionsEnd(t *testing.T) {
	t.Parallel()
	withRig(t, nil, func(t *testing.T, r *rig) {
		stream, err := r.endpoint.dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		advanceTime(2 * idleInterval)
		for range 2 * minOverlaps { // calls that do not overlap open no connection
			r.pool.Enter("http://localhost", "f").Leave()
		}
		synctest.Wait()
		r.expect(t, "/cursor", ErrNotRun)
		if rest, _ := io.ReadAll(stream); !bytes.Equal(rest, appendFrame(nil, frame{kind: kindGoAway}, nil)) {
			t.Errorf("the server ended with %v", rest)
		}
	})
}

func TestFallback(t *testing.T) {
	t.Parallel()
	swallow := func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		fmt.Fprintf(conn, "HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: %s\r\n\r\n", Protocol)
		_, _ = io.Copy(io.Discard, conn)
	}
	for _, proxy := range []http.HandlerFunc{http.NotFound, swallow} {
		withRig(t, proxy, func(t *testing.T, r *rig) {
			r.expect(t, "/cursor", ErrNotRun)
			advanceTime(time.Minute)
			if r.triggerDial(); r.dials.Load() != 1 {
				t.Errorf("%d attempts within a minute", r.dials.Load())
			}
			r.proxy = nil
			advanceTime(declinedRedialDelay)
			r.triggerDial()
			r.expect(t, "/cursor", nil)
		})
	}
}

// FuzzFrames checks that parsing round-trips, and that the server answers each part of an accepted body exactly once.
func FuzzFrames(f *testing.F) {
	const sample = "\x00\x00\x00\x14\x00\x00\x00\x00\x01" + "\x01\x00\x04POST\x02\x00\x07/cursor\x00{}"
	if got := appendFrame(nil, frame{0, kindRequest, []byte("{}")}, &Fields{Method: "POST", Target: "/cursor"}); string(got) != sample {
		f.Fatalf("the format has changed: %q", got)
	}
	for _, seed := range []string{"", sample, sample + sample, sample[:5], sample[:9], sample[9:], "\xff" + sample, sample + "\x00\x00\x00\x03\x00\x00\x00\x01\x01\x01\xff\xff"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var fields Fields
		if body, ok := fields.parse(data); ok && !bytes.Equal(appendFrame(nil, frame{payload: body}, &fields)[prefixBytes:], data) {
			t.Errorf("parsed as %q and %q", fields, body)
		}
		server, recorded := NewServer(http.NotFoundHandler(), env.RealClock(), slog.New(slog.DiscardHandler)), httptest.NewRecorder()
		defer server.Shutdown(t.Context())
		var parts []frame
		if server.Serve(recorded, httptest.NewRequest("POST", "/", bytes.NewReader(data)), "/_api") == nil {
			parts, _ = readPost(bytes.NewReader(data))
		}
		ended, in := map[uint32]bool{}, bufio.NewReader(recorded.Body)
		for range parts {
			last, err := readFrame(in, maxReplyBytes)
			if err != nil || ended[last.id] || last.kind != kindReply && last.kind != kindRefused {
				t.Fatalf("%+v, %v", last, err)
			}
			ended[last.id] = true
		}
		if _, err := in.ReadByte(); err == nil {
			t.Error("more replies than parts")
		}
	})
}
