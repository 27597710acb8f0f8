package http_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// openStream requests a public function over a connection.
func openStream(t *testing.T, w *world, tail string) *http.Response {
	t.Helper()
	server := testnet.NewServer(t, w.server)
	t.Cleanup(server.Close)
	reply, err := http.Get(server.URL + w.inFabric(base) + "/web/" + tail)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = reply.Body.Close() })
	return reply
}

func expectChunk(t *testing.T, reply *http.Response, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(reply.Body, got); err != nil || string(got) != want {
		rest, _ := io.ReadAll(reply.Body)
		t.Fatalf("got %s%s, %v; want %s", got, rest, err, want)
	}
}

func TestFetchedBodyStreamsAcrossMachinesAndADeploy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		chunks, cancelled := make(chan string, 1), make(chan struct{})
		upstream := testnet.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Via", "1.1 cache")
			w.Header().Set("Set-Cookie", "a=b")
			for {
				w.(http.Flusher).Flush()
				select {
				case text := <-chunks:
					fmt.Fprint(w, text)
				case <-r.Context().Done():
					close(cancelled)
					return
				}
			}
		}))
		t.Cleanup(upstream.Close)
		w.deploy("proxy", `export default { fetch: () => fetch('`+upstream.URL+`') }`, asAction, `,"public":true,"hosts":["`+upstream.Listener.Addr().String()+`"]`)
		w.moveFabric(followerB, true)
		reply := openStream(t, w.world, "proxy")
		if reply.Header.Get("Via") == "" || reply.Header.Get("Set-Cookie") != "" {
			t.Error(reply.Header)
		}
		chunks <- "one"
		expectChunk(t, reply, "one")
		w.deploy("proxy", `export default () => 2`, asAction, `,"public":true`)
		expectChunk(t, openStream(t, w.world, "proxy"), "2")
		chunks <- "two"
		expectChunk(t, reply, "two")
		_ = reply.Body.Close()
		<-cancelled
	})
}

func TestEndsOfAStreamedReply(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		aborted := make(chan struct{})
		witness := testnet.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { close(aborted) }))
		t.Cleanup(witness.Close)
		w.deploy("feed", `export default { fetch(request) {
  const mode = new URL(request.url).pathname
  if (mode === '/watch') request.signal.addEventListener('abort', () => setTimeout(() => fetch('`+witness.URL+`')))
  return new Response(new ReadableStream({
    start(c) {
      c.enqueue(new TextEncoder().encode('one'))
      if (mode === '/close') setTimeout(() => c.close())
      if (mode === '/fail') setTimeout(() => c.error(new Error('private')))
    },
    pull(c) { if (mode === '/flood') c.enqueue(new Uint8Array(50000)) },
  }), {headers: mode === '/cookie' ? {'set-cookie': 'a=b'} : {}})
} }`, asAction, `,"public":true,"hosts":["`+witness.Listener.Addr().String()+`"]`)
		for mode, complete := range map[string]bool{"close": true, "fail": false} {
			if body, err := io.ReadAll(openStream(t, w, "feed/"+mode).Body); string(body) != "one" || (err == nil) != complete {
				t.Errorf("%s: %s, %v", mode, body, err)
			}
		}
		expectParts(t, w.call("GET", base+"/web/feed/cookie", "").body, "needs an origin of its own")
		for range 2 {
			expectParts(t, w.call("POST", base+"/web/feed/close", "", "Idempotency-Key", "k").body, "one")
		}
		_ = openStream(t, w, "feed/watch").Body.Close()
		<-aborted

		open := openStream(t, w, "feed/idle")
		expectChunk(t, open, "one")
		w.most.Store(&api.TenantLimits{EgressPerDay: 300_000})
		if n, err := io.Copy(io.Discard, openStream(t, w, "feed/flood").Body); err == nil || n < 100_000 || n > 600_000 {
			t.Errorf("beyond the limit of egress: %d bytes, %v", n, err)
		}
		w.server.CutStreams() // as a shutdown does
		if _, err := io.ReadAll(open.Body); err == nil {
			t.Error("a stream looks complete after a shutdown")
		}
	})
}

// eventsWorld deploys the action "events", which sends "one", and "two" after release. Its paths /fail and /flood do as they say.
func eventsWorld(t *testing.T) (w *world, server *httptest.Server, release func()) {
	t.Helper()
	w, released := newWorld(t), make(chan struct{})
	gate := testnet.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		select {
		case <-released:
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(gate.Close)
	w.deploy("events", `export default { fetch: ({url}) => new Response(new ReadableStream({
  start(c) { c.enqueue(new TextEncoder().encode('one')) },
  async pull(c) {
    if (url.endsWith('/flood')) return c.enqueue(new Uint8Array(50000))
    await fetch('`+gate.URL+`')
    if (url.endsWith('/fail')) throw new Error()
    c.enqueue(new TextEncoder().encode('two'))
    c.close()
  },
}), {headers: {'content-type': 'text/event-stream', run: crypto.randomUUID()}}) }`, asAction, `,"public":true,"hosts":["`+gate.Listener.Addr().String()+`"]`)
	server = testnet.NewUnstartedServer(t, WithConnDeadlines(w.server.ServeHTTP))
	t.Cleanup(server.Close)
	return w, server, func() { close(released) }
}

func TestStreamedReplyEndsWithItsVisitor(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, server, release := eventsWorld(t)
		server.Start()
		open := func(user string) *http.Response {
			request := httptest.NewRequestWithContext(t.Context(), "GET", server.URL+base+"/web/events", nil)
			request.RequestURI = ""
			request.Header.Set("Authorization", w.ticketWith(`{"roles":["read"],"attributes":{"user":"` + user + `"}}`)[1])
			reply, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = reply.Body.Close() })
			expectChunk(t, reply, "one")
			return reply
		}
		expectRest := func(reply *http.Response, want string) {
			t.Helper()
			if rest, err := io.ReadAll(reply.Body); string(rest) != want || (err == nil) != (want != "") {
				t.Errorf("got %q, %v; want %q", rest, err, want)
			}
		}
		idle, busy, other := open("idle"), open("busy"), open("other")
		w.good(200, "POST", base+"/ticket/revoke", `{"subject":"idle"}`)
		expectRest(idle, "")
		w.good(200, "POST", base+"/ticket/revoke", `{"subject":"busy"}`)
		release()
		expectRest(busy, "")
		expectRest(other, "two")
	})
}

func TestEventsStreamWithAnIdempotencyKeyAndInHTTP10(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		_, server, release := eventsWorld(t)
		server.Start()
		open := func() (net.Conn, *http.Response) {
			conn, err := testnet.Dial(t.Context(), "tcp", server.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			fmt.Fprint(conn, "GET "+base+"/web/events HTTP/1.0\r\nHost: localhost\r\nIdempotency-Key: k\r\n\r\n")
			reply, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			return conn, reply
		}
		conn, first := open()
		expectChunk(t, first, "one")
		_ = conn.Close()
		release()
		_, repeat := open()
		if expectChunk(t, repeat, "onetwo"); repeat.Header.Get("Run") != first.Header.Get("Run") {
			t.Error("the repeat has run the action again")
		}
	})
}

func TestStreamedRepliesInHTTP2(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, server, release := eventsWorld(t)
		server.EnableHTTP2 = true
		server.StartTLS()
		client := server.Client()
		transport := client.Transport.(*http.Transport)
		transport.DialContext, transport.HTTP2 = testnet.Dial, &http.HTTP2Config{MaxReceiveBufferPerStream: 1000}
		open := func(path string) *http.Response {
			reply, err := client.Get(server.URL + base + "/web/events" + path)
			if err != nil || reply.ProtoMajor != 2 {
				t.Fatal(reply, err)
			}
			t.Cleanup(func() { _ = reply.Body.Close() })
			expectChunk(t, reply, "one")
			return reply
		}
		stalled, failing, complete := open("/flood"), open("/fail"), open("/")
		release()
		if rest, err := io.ReadAll(complete.Body); string(rest) != "two" || err != nil {
			t.Errorf("beside a stalled stream: %s, %v", rest, err)
		}
		if _, err := io.ReadAll(failing.Body); err == nil {
			t.Error("a failed stream looks complete")
		}
		w.most.Store(&api.TenantLimits{Streams: 1})
		if reply := open("/"); reply.ContentLength != int64(len("onetwo")) {
			t.Error("a reply streams beyond the tenant's limit")
		}
		w.server.CutStreams()
		if _, err := io.ReadAll(stalled.Body); err == nil {
			t.Error("a stalled stream looks complete after a shutdown")
		}
	})
}
