package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
)

// proxyTo returns a server, not yet started, that forwards each request first to a machine that is down and then to a handler.
func proxyTo(t *testing.T, owner http.HandlerFunc) *httptest.Server {
	backend := httptest.NewServer(owner)
	t.Cleanup(backend.Close)
	down := NewProxy(func(context.Context) (net.Conn, error) { return nil, net.ErrClosed })
	up := NewProxy(func(context.Context) (net.Conn, error) { return net.Dial("tcp", backend.Listener.Addr().String()) })
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, hr *http.Request) {
		if err := down.Forward(w, hr, nil, Patience{}); !errors.Is(err, dispatch.ErrDeclined) {
			t.Errorf("without a connection: %v", err)
		}
		if err := up.Forward(w, hr, http.Header{"Added": {"by the proxy"}}, Patience{}); err != nil {
			fmt.Fprintf(w, "in doubt %v, bad body %v", errors.Is(err, dispatch.ErrInDoubt), errcode.From(err).Code == errcode.BadParameter)
		}
	}))
	t.Cleanup(front.Close)
	return front
}

func TestProxyKeepsTheRequest(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		front := proxyTo(t, func(w http.ResponseWriter, hr *http.Request) {
			body, _ := io.ReadAll(hr.Body)
			fmt.Fprintln(w, hr.Host, hr.RequestURI, hr.Header["Added"], hr.Header["X-Forwarded-For"], string(body))
		})
		front.EnableHTTP2 = http2
		front.StartTLS()
		hr, _ := http.NewRequest("POST", front.URL+"/a%2Fb?q=1;2", strings.NewReader("body"))
		hr.Host, hr.Header = "fra.example.org", http.Header{"Added": {"by the client"}, "X-Forwarded-For": {"192.0.2.1"}}
		reply, err := front.Client().Do(hr)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(reply.Body)
		if reply.Body.Close(); err != nil || string(got) != "fra.example.org /a%2Fb?q=1;2 [by the proxy] [192.0.2.1] body\n" {
			t.Errorf("%s: %q, %v", reply.Proto, got, err)
		}
	}
}

func TestRetiredProxyConnectionsOnlyFinishTheirReplies(t *testing.T) {
	t.Parallel()
	finish := make(chan struct{})
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, hr *http.Request) {
		if hr.URL.Path == "/feed" {
			_ = http.NewResponseController(w).Flush()
			<-finish
			fmt.Fprint(w, "event")
		}
	}))
	defer backend.Close()
	var refusing atomic.Bool
	proxy := NewProxy(func(context.Context) (net.Conn, error) {
		if refusing.Load() {
			return nil, net.ErrClosed
		}
		return net.Dial("tcp", backend.Listener.Addr().String())
	})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, hr *http.Request) { _ = proxy.Forward(w, hr, nil, Patience{}) }))
	defer front.Close()
	feed, err := front.Client().Get(front.URL + "/feed")
	if err != nil {
		t.Fatal(err)
	}
	defer feed.Body.Close()
	write := func() error {
		return proxy.Forward(httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil), nil, Patience{})
	}
	if err := write(); err != nil {
		t.Error(err)
	}

	refusing.Store(true)
	proxy.RetireConnections()
	if err := write(); !errors.Is(err, dispatch.ErrDeclined) {
		t.Errorf("a later write: %v", err)
	}
	close(finish)
	if got, err := io.ReadAll(feed.Body); err != nil || string(got) != "event" {
		t.Errorf("the open reply ends with %q, %v", got, err)
	}
}

func TestProxyTellsALostReplyFromABadBody(t *testing.T) {
	t.Parallel()
	front := proxyTo(t, func(_ http.ResponseWriter, hr *http.Request) {
		_, _ = io.Copy(io.Discard, hr.Body)
		panic(http.ErrAbortHandler)
	})
	front.Start()
	for _, c := range []struct{ line, rest, want string }{
		{"GET /_api/document/c/k", "\r\n", "in doubt true, bad body false"},
		{"POST /_api/document/c", "Content-Length: 2\r\n\r\n{}", "in doubt true, bad body false"},
		{"POST /_api/document/c", "Transfer-Encoding: chunked\r\n\r\nnonsense\r\n", "in doubt false, bad body true"},
	} {
		conn, err := net.Dial("tcp", front.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: localhost\r\n%s", c.line, c.rest)
		reply, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(reply.Body); string(got) != c.want {
			t.Errorf("%s %q: %s", c.line, c.rest, got)
		}
	}
}

type readDeadlineRecorder struct {
	http.ResponseWriter
	deadline time.Time
}

func (r *readDeadlineRecorder) SetReadDeadline(at time.Time) error {
	r.deadline = at
	return nil
}

func TestReplayedBodyLeavesNoReadDeadline(t *testing.T) {
	t.Parallel()
	w := new(readDeadlineRecorder)
	_, err := io.ReadAll(&proxiedBody{body: strings.NewReader("{}"), control: http.NewResponseController(w), clock: env.RealClock()})
	if err != nil || !w.deadline.IsZero() {
		t.Errorf("a long query would be cancelled at %s: %v", w.deadline, err)
	}
}

// slowReader takes a minute for each read.
type slowReader struct{ io.Reader }

func (r slowReader) Read(into []byte) (int, error) {
	<-time.After(time.Minute)
	return r.Reader.Read(into)
}

func TestProxyTimeoutLeavesOutTheTransfers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			if hr, err := http.ReadRequest(bufio.NewReader(far)); err == nil {
				_, _ = io.Copy(io.Discard, hr.Body)
				fmt.Fprint(far, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nConnection: close\r\n\r\n")
				<-time.After(time.Minute)
				fmt.Fprint(far, "reply")
			}
		}()
		w, proxy := httptest.NewRecorder(), NewProxy(func(context.Context) (net.Conn, error) { return near, nil })
		err := proxy.Forward(w, httptest.NewRequest("POST", "/", slowReader{strings.NewReader("body")}), nil, Patience{Timeout: time.Second})
		if err != nil || w.Body.String() != "reply" {
			t.Errorf("%q, %v", w.Body, err)
		}
	})
}

func TestProxyWaitsWhileThePeerIsAlive(t *testing.T) {
	t.Parallel()
	for _, freezes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const work = time.Minute
			began := time.Now()
			proxy := NewProxy(func(context.Context) (net.Conn, error) {
				near, far := net.Pipe()
				go func() {
					defer far.Close()
					hr, err := http.ReadRequest(bufio.NewReader(far))
					if isProbe := err == nil && hr.RequestURI == "*"; !isProbe || freezes && time.Since(began) > work/2 {
						<-time.After(work)
					}
					fmt.Fprint(far, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
				}()
				return near, nil
			})
			err := proxy.Forward(httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil), nil, Patience{time.Second, true})
			if took := time.Since(began); freezes != errors.Is(err, dispatch.ErrInDoubt) || freezes && (took < work/2 || took > work/2+time.Second) {
				t.Errorf("freezes %t: %v after %s", freezes, err, took)
			}
			<-time.After(2 * work) // the last connection may have only just begun its own wait
		})
	}
}

// A new connection to a frozen machine fails by its own timeout, which is shorter than a long deadline.
func TestProxyTakesNoFailedDialForAnAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const deadline = 20 * time.Second
		near, far := net.Pipe()
		defer far.Close()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		connections := make(chan net.Conn, 1)
		connections <- near
		proxy := NewProxy(func(context.Context) (net.Conn, error) {
			select {
			case conn := <-connections:
				return conn, nil
			case <-time.After(3 * time.Second):
				return nil, fmt.Errorf("machine: %w", context.DeadlineExceeded)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		began := time.Now()
		err := proxy.Forward(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", "/", nil), nil, Patience{deadline, true})
		if took := time.Since(began); !errors.Is(err, dispatch.ErrInDoubt) || took != deadline {
			t.Errorf("%v after %s", err, took)
		}
		<-time.After(deadline) // the last dial ends
	})
}
