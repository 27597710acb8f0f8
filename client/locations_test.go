package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// manualClock advances only when a test sets it. A send on fire makes a timer expire.
type manualClock struct {
	env.Clock
	now  atomic.Int64
	fire chan time.Time
}

type manualTimer struct {
	env.Timer
	fire chan time.Time
}

func (t manualTimer) C() <-chan time.Time { return t.fire }

func (c *manualClock) Monotonic() time.Duration { return time.Duration(c.now.Load()) }

func (c *manualClock) Timer(d time.Duration) env.Timer { return manualTimer{c.Clock.Timer(d), c.fire} }

// fakeLocation is an HTTP server that records its requests and replies with a replaceable handler.
type fakeLocation struct {
	*httptest.Server
	mu      sync.Mutex
	calls   []string // the method of each request, except health checks
	handler http.HandlerFunc
}

func (p *fakeLocation) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	p.mu.Lock()
	if r.URL.Path != "/health/ready" {
		p.calls = append(p.calls, r.Method)
	}
	answer := p.handler
	p.mu.Unlock()
	answer(w, r)
}

func (p *fakeLocation) setHandler(answer http.HandlerFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.handler = answer
}

// takeCalls returns the recorded methods and clears them.
func (p *fakeLocation) takeCalls() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer func() { p.calls = nil }()
	return strings.Join(p.calls, " ")
}

func replyOK(w http.ResponseWriter, _ *http.Request) { answer(w, 200, `{"_key":"k"}`) }

func replyWithError(status, number int, extraJSON string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		answer(w, status, fmt.Sprintf(`{"error":true,"code":%d,"errorNum":%d,"errorMessage":"no"%s}`, status, number, extraJSON))
	}
}

// newFailoverClient returns a client of two fake locations, its clock, and a counter of its pauses between retries.
func newFailoverClient(t *testing.T, cfg Config) (c *Client, fra, syd *fakeLocation, clock *manualClock, pauses *atomic.Int32) {
	t.Helper()
	fra, syd, clock, pauses = &fakeLocation{handler: replyOK}, &fakeLocation{handler: replyOK}, &manualClock{Clock: env.RealClock(), fire: make(chan time.Time)}, &atomic.Int32{}
	for _, p := range []*fakeLocation{fra, syd} {
		p.Server = httptest.NewServer(p)
	}
	cfg.URL = fra.URL + ", " + syd.URL + "/"
	cfg.Pause = func(ctx context.Context, _ time.Duration) error { pauses.Add(1); return ctx.Err() }
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	c.machine.Clock = clock
	t.Cleanup(func() {
		c.CloseIdle()
		for _, p := range []*fakeLocation{fra, syd} {
			p.CloseClientConnections()
			p.Close()
		}
	})
	return c, fra, syd, clock, pauses
}

// TestFailoverByKindOfFailure checks which failures make a read or a write fail over to the next location.
func TestFailoverByKindOfFailure(t *testing.T) {
	t.Parallel()
	hangs := func(w http.ResponseWriter, _ *http.Request) { hangUp(w) }
	for name, c := range map[string]struct {
		fra         http.HandlerFunc // nil: its port refuses connections
		read, write string           // the requests that each location receives for a read and for a write, as "FRA/SYD"
		silent      bool
		onlyRead    bool
	}{
		"refused connection":            {read: "/GET", write: "/POST"},
		"broken connection":             {fra: hangs, read: "GET/GET", write: "POST POST POST/"},
		"silence":                       {silent: true, read: "GET/GET", onlyRead: true},
		"shutting down":                 {fra: replyWithError(503, 30, ""), read: "GET/GET", write: "POST/POST"},
		"takes no writes":               {fra: replyWithError(503, 1004, ""), read: "GET/GET", write: "POST/POST"},
		"the store failed in a write":   {fra: replyWithError(503, 1004, `,"inDoubt":true`), read: "GET/GET", write: "POST POST POST/"},
		"a proxy without a location":    {fra: func(w http.ResponseWriter, _ *http.Request) { answer(w, 503, "none") }, read: "GET/GET", write: "POST/POST"},
		"a proxy without an answer":     {fra: replyWithError(502, 0, ""), read: "GET/GET", write: "POST POST POST/"},
		"a 502 of the location":         {fra: replyWithError(502, 4, ""), read: "GET/", write: "POST/"},
		"overloaded":                    {fra: replyWithError(503, 30001, ""), read: "GET GET GET/", write: "POST POST POST/"},
		"a write ran into its deadline": {fra: replyWithError(504, 30004, ""), read: "GET/", write: "POST POST/"},
		"a refusal":                     {fra: replyWithError(404, 1202, ""), read: "GET/", write: "POST/"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, writes := range []bool{false, true} {
				if writes && c.onlyRead {
					continue
				}
				client, fra, syd, clock, pauses := newFailoverClient(t, Config{Retries: 2})
				if fra.setHandler(c.fra); c.silent {
					fra.setHandler(func(_ http.ResponseWriter, r *http.Request) {
						clock.fire <- time.Time{}
						<-r.Context().Done()
					})
				} else if c.fra == nil {
					fra.Close()
				}
				want, err := c.read, error(nil)
				if writes {
					want = c.write
					_, err = client.Insert(t.Context(), "c", map[string]int{}, WriteOptions{})
				} else {
					_, err = client.Get(t.Context(), "c", "k", nil)
				}
				if got := fra.takeCalls() + "/" + syd.takeCalls(); got != want {
					t.Errorf("fra and syd received %q, want %q", got, want)
				}
				moved := !strings.HasSuffix(want, "/")
				if (err == nil) != moved || moved && pauses.Load() > 0 {
					t.Errorf("writes %v: %v after %d pauses", writes, err, pauses.Load())
				}
			}
		})
	}
}

// When the caller retries an unanswered write with the same idempotency key, the retry goes to the original location: no other one knows the key.
func TestKeyStaysWithItsLocation(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, _ := newFailoverClient(t, Config{Retries: -1})
	fra.setHandler(func(w http.ResponseWriter, _ *http.Request) { hangUp(w) })
	mine := WriteOptions{IdempotencyKey: "mine"}
	if _, err := c.Insert(t.Context(), "c", map[string]int{}, mine); err == nil {
		t.Fatal("the insert succeeded although its connection broke")
	}
	if _, err := c.Get(t.Context(), "c", "k", nil); err == nil || c.URL() != syd.URL {
		t.Fatalf("%v, at %s", err, c.URL())
	}
	fra.setHandler(replyOK)
	fra.takeCalls()
	for _, o := range []WriteOptions{mine, {}} {
		if _, err := c.Insert(t.Context(), "c", map[string]int{}, o); err != nil {
			t.Error(err)
		}
	}
	if a, b := fra.takeCalls(), syd.takeCalls(); a != "POST" || b != "POST" {
		t.Errorf("fra received %q, syd %q", a, b)
	}
}

// A location dies after committing a write and before replying, on a reused connection. The client must not send the write to another location.
func TestCommittedWriteOfKilledLocation(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, _ := newFailoverClient(t, Config{Retries: 2})
	if _, err := c.Get(t.Context(), "c", "k", nil); err != nil {
		t.Fatal(err)
	}
	fra.setHandler(func(w http.ResponseWriter, _ *http.Request) {
		_ = fra.Listener.Close()
		hangUp(w)
	})
	_, err := c.Insert(t.Context(), "c", map[string]int{}, WriteOptions{})
	if got := fra.takeCalls() + "/" + syd.takeCalls(); err == nil || got != "GET POST/" {
		t.Errorf("%v; fra and syd received %q", err, got)
	}
}

// Transactions and query cursors never fail over from the location where they began.
func TestTransactionsAndCursorsDoNotFailOver(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, _ := newFailoverClient(t, Config{Retries: 1})
	fra.setHandler(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/begin"):
			answer(w, 201, `{"result":{"id":"7"}}`)
		case strings.HasSuffix(r.URL.Path, "/cursor"):
			answer(w, 201, `{"result":[1],"hasMore":true,"id":"8"}`)
		default:
			answer(w, 503, `{"error":true,"errorNum":30,"errorMessage":"shutting down"}`)
		}
	})
	rows, err := c.Query(t.Context(), Query{Text: "RETURN 1"})
	if err != nil || !rows.Next(t.Context()) || rows.Next(t.Context()) || rows.Err() == nil {
		t.Errorf("%v, %v", err, rows)
	}
	tx, err := c.At(fra.URL + "," + syd.URL)
	if err != nil {
		t.Fatal(err)
	}
	begun, err := tx.Begin(t.Context(), TransactionOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := begun.Get(t.Context(), "c", "k", nil); err == nil || begun.Commit(t.Context()) == nil {
		t.Error("a transaction went on elsewhere")
	}
	if got := syd.takeCalls(); got != "" {
		t.Errorf("syd received %q", got)
	}
	if err := c.Leave(t.Context()); err == nil || !strings.Contains(err.Error(), "give the URL of a single location") {
		t.Errorf("leave: %v", err)
	}
}

// The client returns to the first location only after several consecutive successful health checks.
func TestFailbackAfterHealthChecks(t *testing.T) {
	t.Parallel()
	c, fra, syd, clock, _ := newFailoverClient(t, Config{})
	checks := make(chan bool, 1)
	health := atomic.Value{} // body of the reply to a health check; "" for status 503
	fra.setHandler(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health/ready" {
			replyWithError(503, 30, "")(w, r)
			return
		}
		if text := health.Load().(string); text != "" {
			answer(w, 200, text)
		} else {
			answer(w, 503, "{}")
		}
		checks <- true
	})
	get := func() {
		t.Helper()
		if _, err := c.Get(t.Context(), "c", "k", nil); err != nil {
			t.Fatal(err)
		}
	}
	get()
	const writable, full = `{"readOnly":""}`, `{"readOnly":"the disk is full"}`
	for i, state := range []string{"", writable, writable, full, writable, writable, "", writable, writable, "none"} {
		if c.URL() != syd.URL { // check before the next call, which would fail over to syd again
			t.Fatalf("back after %d checks", i)
		}
		get() // too early for a check
		health.Store(state)
		clock.now.Add(int64(checkInterval))
		get()
		<-checks
		for !c.locations.tryBeginCheck() { // until the check has been counted
			runtime.Gosched()
		}
		c.locations.endCheck()
	}
	if c.URL() != fra.URL {
		t.Errorf("still at %s", c.URL())
	}
}

func TestFeedResumesAtNextLocation(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, pauses := newFailoverClient(t, Config{})
	fra.setHandler(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, "id: p1\ndata: "+oneChange+"\n\n", 1)
		fra.setHandler(replyWithError(503, 30, ""))
	})
	var since []string
	syd.setHandler(func(w http.ResponseWriter, r *http.Request) {
		since = append(since, r.URL.Query().Get("since"))
		_, _ = fmt.Fprintf(w, "id: p2\ndata: "+oneChange+"\n\n", 2)
	})
	feed := c.Changes(FeedConfig{Since: FromStart})
	defer func() { _ = feed.Close() }()
	for _, want := range []string{"p1", "p2"} {
		if m, err := feed.Next(t.Context()); err != nil || m.Token != want {
			t.Errorf("%+v, %v, want %s", m, err, want)
		}
	}
	if !slices.Equal(since, []string{"p1"}) || pauses.Load() != 1 { // one pause, after the broken stream
		t.Errorf("syd was asked since %q, after %d pauses", since, pauses.Load())
	}
}

func TestAllLocationsUnreachable(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, pauses := newFailoverClient(t, Config{Retries: 2})
	fra.Close()
	syd.Close()
	_, err := c.Get(t.Context(), "c", "k", nil)
	var e *UnreachableError
	if !errors.As(err, &e) || e.URL != fra.URL+", "+syd.URL || pauses.Load() != 2 {
		t.Errorf("%v after %d pauses", err, pauses.Load())
	}
	for _, wrong := range []string{"http://a,", "http://a,b", ","} {
		if _, err := New(Config{URL: wrong}); err == nil {
			t.Errorf("%q is accepted", wrong)
		}
	}
}
