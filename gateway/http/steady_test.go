package http_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// pipeListener is a listener whose connections are pipes: they have no buffers, and their deadlines run in virtual time.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (p *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipeListener) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// dial returns the client's end of a new connection. Its deadline of five virtual hours keeps tests from hanging.
func (p *pipeListener) dial() net.Conn {
	ours, theirs := net.Pipe()
	_ = ours.SetDeadline(time.Now().Add(5 * time.Hour))
	p.conns <- theirs
	return ours
}

// serveOverPipes runs the server on a pipeListener until the test ends.
func (w *world) serveOverPipes() *pipeListener {
	w.t.Helper()
	p := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	done := make(chan error, 1)
	go func() { done <- w.server.Serve(p) }()
	w.t.Cleanup(func() {
		if err := w.server.Shutdown(context.Background()); err != nil {
			w.t.Error(err)
		}
		if err := <-done; err != nil {
			w.t.Error(err)
		}
	})
	return p
}

// writeRequestHead writes the request line and the headers of a request by root.
func writeRequestHead(t *testing.T, c net.Conn, method, path, header string) {
	t.Helper()
	if _, err := fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: apikey %s\r\n%s\r\n", method, base+path, rootKey, header); err != nil {
		t.Fatal(err)
	}
}

// slowReader limits the size of each Read, and pauses before it.
type slowReader struct {
	io.Reader
	bytes int
	pause time.Duration
}

func (s *slowReader) Read(b []byte) (int, error) {
	time.Sleep(s.pause)
	return s.Reader.Read(b[:min(len(b), s.bytes)])
}

// A slow but steady client receives each kind of long response in full, and can then reuse the connection.
func TestSlowReadersGetCompleteResponses(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ name, method, path, body string }{
		{"export", "GET", "/export/c?limit=0", ""},
		{"export of a query", "POST", "/export", `{"query":"FOR d IN c RETURN d"}`},
		{"cursor", "POST", "/cursor", `{"query":"FOR d IN c RETURN d","batchSize":1000}`},
	} {
		t.Run(test.name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := newWorld(t, with(func(c *node.Config) { c.Limits.Query.TimeMost = 2 * time.Hour }))
				w.big("c")
				c := w.serveOverPipes().dial()
				defer func() { _ = c.Close() }()
				writeRequestHead(t, c, test.method, test.path, fmt.Sprintf("Content-Length: %d\r\n", len(test.body)))
				if _, err := io.WriteString(c, test.body); err != nil {
					t.Fatal(err)
				}
				from := bufio.NewReader(&slowReader{c, 1 << 10, time.Second}) // 5 MB in 80 minutes
				res, err := http.ReadResponse(from, nil)
				if err != nil {
					t.Fatal(err)
				}
				text, err := io.ReadAll(res.Body)
				if err != nil || len(text) < bigDocuments*bigBytes || !strings.HasSuffix(string(text), "}") {
					t.Fatalf("%d bytes, %v", len(text), err)
				}
				time.Sleep(IdleTimeout - time.Second)
				writeRequestHead(t, c, "GET", "/collection/c/count", "")
				if res, err = http.ReadResponse(from, nil); err != nil || res.StatusCode != 200 {
					t.Errorf("the next request on this connection: %v, %v", res, err)
				}
			})
		})
	}
}

// A client that stops reading is disconnected, and its connection slot is freed.
func TestStalledReadersAreDisconnected(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/export/c?limit=0", "/changes?since=start", "/document/c/k0001"} {
		t.Run(path, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := newWorld(t)
				w.big("c")
				c := w.serveOverPipes().dial()
				defer func() { _ = c.Close() }()
				writeRequestHead(t, c, "GET", path, "")
				time.Sleep(2 * StallTimeout)
				synctest.Wait()
				if n := w.server.Port().SlotsInUse(); n != 2 { // both listeners hold a slot for their next Accept
					t.Errorf("%d connections are open", n-2)
				}
			})
		})
	}
}

// A steady upload may outlast both the request's deadline and the stall timeout. A stalled upload is refused.
func TestSlowUploadsArrive(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		p := w.serveOverPipes()
		c := p.dial()
		defer func() { _ = c.Close() }()
		row := fmt.Sprintf(`{"fill":"%s"}`+"\n", strings.Repeat("x", 1000))
		const rows = 600
		writeRequestHead(t, c, "POST", "/import?collection=c", fmt.Sprintf("Content-Length: %d\r\n", rows*len(row)))
		for range rows {
			time.Sleep(time.Second)
			if _, err := io.WriteString(c, row); err != nil {
				t.Fatal(err)
			}
		}
		res, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(res.Body); err != nil || !strings.Contains(string(text), `"created":600`) {
			t.Errorf("%s, %v", text, err)
		}
		silent := p.dial() // sends less than its Content-Length
		defer func() { _ = silent.Close() }()
		writeRequestHead(t, silent, "POST", "/import?collection=c", "Content-Length: 100000\r\n")
		if _, err := io.WriteString(silent, row); err != nil {
			t.Fatal(err)
		}
		began := w.server.Service().Monotonic()
		if res, err = http.ReadResponse(bufio.NewReader(silent), nil); err != nil || res.StatusCode != 400 {
			t.Errorf("an upload that stops is answered with %v, %v", res, err)
		}
		if took := w.server.Service().Monotonic() - began; took > StallTimeout+time.Second {
			t.Errorf("an upload that stops is given %v", took)
		}
	})
}

// A WebSocket with a slow reader stays open, both during a long message and while idle.
func TestSlowWebSocketsStayOpen(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		p := w.serveOverPipes()
		client := &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			c := p.dial()
			return &slowConn{Conn: c, reader: slowReader{c, 1 << 10, time.Second}}, nil
		}}}
		socket, _, err := websocket.Dial(t.Context(), "ws://localhost/_fabric/_system/_ws/changes", &websocket.DialOptions{HTTPClient: client,
			HTTPHeader: http.Header{"Authorization": {"apikey " + rootKey}}})
		if err != nil {
			t.Fatal(err)
		}
		var pinging sync.WaitGroup
		defer pinging.Wait()
		defer func() { _ = socket.CloseNow() }()
		socket.SetReadLimit(-1)
		for _, size := range []int{1 << 20, 10} { // the first takes 17 minutes; the second follows an idle period
			pinging.Go(func() { _ = socket.Ping(t.Context()) })
			pinging.Go(func() {
				time.Sleep(10 * Heartbeat)
				w.good(202, "POST", base+"/document/c", fmt.Sprintf(`{"fill":"%s"}`, strings.Repeat("x", size)))
			})
			if _, text, err := socket.Read(t.Context()); err != nil || len(text) < size {
				t.Fatalf("%d bytes: %v", len(text), err)
			}
		}
	})
}

type slowConn struct {
	net.Conn
	reader slowReader
}

func (u *slowConn) Read(b []byte) (int, error) { return u.reader.Read(b) }
