package http_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func withTLS(cert tls.Certificate) option {
	return with(func(c *Config) { c.TLS = &tls.Config{Certificates: []tls.Certificate{cert}} })
}

// newTLSWorld offers TLS, and returns a client that counts its connections.
func newTLSWorld(t *testing.T) (w *world, address string, client *http.Client, dialed *atomic.Int64) {
	t.Helper()
	cert, roots := certificate(t)
	w = newWorld(t, withTLS(cert))
	dialed = new(atomic.Int64)
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "localhost"},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			dialed.Add(1)
			return testnet.Dial(ctx, network, address)
		}}
	address = w.listen()
	t.Cleanup(transport.CloseIdleConnections)
	return w, address, &http.Client{Transport: transport}, dialed
}

// getAsRoot sends a GET request with root's API key.
func getAsRoot(t *testing.T, client *http.Client, address string) *http.Response {
	t.Helper()
	hr, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	hr.Header.Set("Authorization", "apikey "+rootKey)
	res, err := client.Do(hr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = res.Body.Close() })
	return res
}

// Over TLS, many feeds and ordinary requests share one HTTP/2 connection. WebSockets use separate connections.
func TestManyFeedsOverOneConnection(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, address, client, dialed := newTLSWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		if res := getAsRoot(t, client, "https://"+address+base+"/version"); res.ProtoMajor != 2 {
			t.Fatalf("over TLS the server speaks %s", res.Proto)
		}
		const many = 50
		var feeds [many]*bufio.Scanner
		for i := range feeds {
			feeds[i] = bufio.NewScanner(getAsRoot(t, client, "https://"+address+base+"/changes?collection=c").Body)
		}
		for i := range 3 {
			key := "k" + strconv.Itoa(i)
			w.good(202, "POST", base+"/document/c", `{"_key":"`+key+`"}`)
			if res := getAsRoot(t, client, "https://"+address+base+"/document/c/"+key); res.StatusCode != 200 {
				t.Errorf("a request beside the feeds: %d", res.StatusCode)
			}
			for _, feed := range feeds {
				if _, data := event(t, feed); !strings.Contains(data, `"key":"`+key+`"`) {
					t.Errorf("want %s, got %s", key, data)
				}
			}
		}
		if n := dialed.Load(); n != 1 {
			t.Errorf("%d connections", n)
		}
		socket, _, err := websocket.Dial(t.Context(), "wss://"+address+"/_fabric/_system/_ws/changes?collection=c&since=start",
			&websocket.DialOptions{HTTPClient: client, HTTPHeader: http.Header{"Authorization": {"apikey " + rootKey}}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = socket.CloseNow() }()
		if _, text, err := socket.Read(t.Context()); err != nil || !strings.Contains(string(text), `"key":"k0"`) {
			t.Errorf("over a WebSocket: %s, %v", text, err)
		}
	})
}

// Each HTTP/2 stream has its own write timeout: a slow reader gets everything, and a stalled one is cut off without affecting the others.
func TestHTTP2WriteTimeoutIsPerStream(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.big("c")
		w.big("d") // both collections exceed the flow-control window of a stream
		p := w.serveOverPipes()
		transport := &http.Transport{Protocols: new(http.Protocols), DialContext: func(context.Context, string, string) (net.Conn, error) { return p.dial(), nil }}
		transport.Protocols.SetUnencryptedHTTP2(true)
		defer transport.CloseIdleConnections()
		client := &http.Client{Transport: transport}
		idle := getAsRoot(t, client, "http://localhost"+base+"/export/c?limit=0")
		feed := getAsRoot(t, client, "http://localhost"+base+"/changes?since=now")
		slow := getAsRoot(t, client, "http://localhost"+base+"/export/d?limit=0")
		if n := w.server.Port().SlotsInUse(); n != 3 || slow.ProtoMajor != 2 {
			t.Fatalf("%d connections, %s", n-2, slow.Proto) // both listeners hold a slot for their next Accept
		}
		if text, err := io.ReadAll(&slowReader{slow.Body, 4 << 10, time.Second}); err != nil || len(text) < bigDocuments*bigBytes {
			t.Errorf("the slow reader has %d bytes, %v", len(text), err)
		}
		if text, err := io.ReadAll(idle.Body); err == nil || errors.Is(err, io.EOF) {
			t.Errorf("the reader that took nothing for %v has all %d bytes", 20*time.Minute, len(text))
		}
		w.good(202, "POST", base+"/document/c", `{"_key":"new"}`)
		if _, data := event(t, bufio.NewScanner(feed.Body)); !strings.Contains(data, `"key":"new"`) {
			t.Errorf("the feed beside them: %s", data)
		}
	})
}

// An unauthenticated HTTP/2 client that does not read its response times out, for both a short reply and a console page.
func TestStalledUnauthenticatedClientTimesOut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		pages := map[string]http.Handler{"console": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(make([]byte, 64<<10)) // more than net/http buffers until the handler returns
		})}
		w := newWorld(t, with(func(c *Config) { c.Pages = pages }))
		p := w.serveOverPipes()
		transport := &http.Transport{Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 1},
			DialContext: func(context.Context, string, string) (net.Conn, error) { return p.dial(), nil }}
		transport.Protocols.SetUnencryptedHTTP2(true)
		defer transport.CloseIdleConnections()
		for path, status := range map[string]int{base + "/version": 401, "/console/": 200} {
			hr, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			res, err := transport.RoundTrip(hr)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * StallTimeout)
			if text, err := io.ReadAll(res.Body); err == nil || res.StatusCode != status {
				t.Errorf("%s: after %v there were still %d bytes, status %d", path, 2*StallTimeout, len(text), res.StatusCode)
			}
			_ = res.Body.Close()
		}
	})
}
