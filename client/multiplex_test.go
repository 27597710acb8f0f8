package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/multiplex"
)

// isPart reports whether a request arrived as a part, that is, over the multiplexed connection instead of as plain HTTP.
func isPart(r *http.Request) bool { return r.RequestURI == "" }

// newMultiplexedClient returns a client with an open multiplexed connection to the handler, on a TLS server that also offers
// HTTP/2. cfg.URL may name further locations.
func newMultiplexedClient(t *testing.T, cfg Config, h http.HandlerFunc) *Client {
	t.Helper()
	parts := multiplex.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/ready") {
			w.WriteHeader(http.StatusOK)
			return
		}
		h(w, r)
	}), env.RealClock(), slog.New(slog.DiscardHandler))
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !multiplex.Requested(r) || parts.Serve(w, r, strings.TrimSuffix(r.URL.Path, "/batch")) != nil {
			h(w, r)
		}
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	cfg.URL, cfg.Pause = server.URL+cfg.URL, func(context.Context, time.Duration) error { return nil }
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	c.http = server.Client()
	c.multiplexed = newMultiplexPool(&cfg, c.http.Transport, c.machine.Clock)
	t.Cleanup(func() {
		c.CloseIdle()
		parts.Shutdown(context.Background())
		server.Close()
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ready := multiplex.Request{Fields: multiplex.Fields{multiplex.Method: "GET", multiplex.Target: "/cursor/ready"}}
	for c.multiplexed.Enter(server.URL, SystemFabric).Do(ctx, &ready, new(multiplex.Reply)) != nil {
		if err := env.Sleep(ctx, c.machine.Clock, time.Millisecond); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestMultiplexedRequestEqualsPlainRequest(t *testing.T) {
	t.Parallel()
	seen := make(chan string, 1)
	c := newMultiplexedClient(t, Config{APIKey: "k", Consistency: "stable", Durability: 2, Deadline: time.Minute}, func(w http.ResponseWriter, r *http.Request) {
		for _, name := range []string{"Accept-Encoding", "Content-Length", "User-Agent"} {
			r.Header.Del(name)
		}
		seen <- fmt.Sprintln(isPart(r), r.Method, r.URL.RequestURI(), r.ContentLength, r.Header)
		w.Header().Set("Selvedge-Session", "after")
		answer(w, 202, `{"_rev":"2"}`)
	})
	update := func(c Client) string {
		c.SetSession("before")
		meta, err := c.Update(t.Context(), "c", "a/ä", map[string]any{"n": 1}, WriteOptions{IfRev: "1", IdempotencyKey: "once"})
		if err != nil || meta.Rev != "2" || c.Session() != "after" {
			t.Fatalf("%+v, %v, session %q", meta, err, c.Session())
		}
		return <-seen
	}
	plain := *c
	plain.multiplexed = nil
	if part, request := update(*c), update(plain); part != "true"+strings.TrimPrefix(request, "false") {
		t.Errorf("a part and a request differ:\n%s%s", part, request)
	}
}

func TestAbortedMultiplexedCallIsRetriedOnlyIfSafe(t *testing.T) {
	t.Parallel()
	keys := make(chan string, 10)
	c := newMultiplexedClient(t, Config{Retries: 1}, func(_ http.ResponseWriter, r *http.Request) {
		keys <- r.Header.Get("Idempotency-Key")
		panic(http.ErrAbortHandler)
	})
	if _, err := c.Insert(t.Context(), "c", 1, WriteOptions{}); err == nil || len(keys) != 2 {
		t.Fatalf("an insert ran %d times: %v", len(keys), err)
	}
	if first, second := <-keys, <-keys; first == "" || first != second {
		t.Errorf("the keys %q and %q", first, second)
	}
	if _, err := c.Query(t.Context(), Query{Text: "INSERT {} INTO c"}); !errors.As(err, new(*UnreachableError)) || len(keys) != 1 {
		t.Errorf("a query ran %d times: %v", len(keys), err)
	}
}

func TestMultiplexedCallsFollowRedirectsAndFailOver(t *testing.T) {
	t.Parallel()
	second, _ := serve(t, Config{}, func(w http.ResponseWriter, _ *http.Request) { answer(w, 200, `{"_key":"elsewhere"}`) })
	var stopping atomic.Bool
	c := newMultiplexedClient(t, Config{URL: "," + second.URL()}, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case stopping.Load():
			answer(w, 503, fmt.Sprintf(`{"errorNum":%d}`, numShuttingDown))
		case strings.HasSuffix(r.URL.Path, "/old"):
			http.Redirect(w, r, "moved", http.StatusPermanentRedirect)
		default:
			answer(w, 200, `{"_key":"moved"}`)
		}
	})
	for _, want := range []string{"moved", "elsewhere"} {
		if meta, err := c.Get(t.Context(), "c", "old", nil); err != nil || meta.Key != want {
			t.Errorf("%+v, %v; want %s", meta, err, want)
		}
		stopping.Store(true)
	}
}

func TestWhichClientsMultiplex(t *testing.T) {
	t.Parallel()
	for i, cfg := range []Config{{}, {DisableMultiplexing: true}, {HTTP: &http.Client{Transport: &http.Transport{}}}} {
		if c, err := New(cfg); err != nil || (c.multiplexed != nil) != (i == 0) {
			t.Errorf("%+v: %v", cfg, err)
		}
	}
}
