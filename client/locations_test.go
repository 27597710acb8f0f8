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

// handClock stands still until a test moves it, and its timers fire when they are told.
type handClock struct {
	env.Clock
	now  atomic.Int64
	over chan time.Time
}

type handTimer struct {
	env.Timer
	over chan time.Time
}

func (t handTimer) C() <-chan time.Time { return t.over }

func (c *handClock) Monotonic() time.Duration { return time.Duration(c.now.Load()) }

func (c *handClock) Timer(d time.Duration) env.Timer { return handTimer{c.Clock.Timer(d), c.over} }

// place is a location that notes its calls and answers as it is told.
type place struct {
	*httptest.Server
	mu     sync.Mutex
	calls  []string // method and Idempotency-Key of the caller's choice, or the path of a check
	answer http.HandlerFunc
}

func (p *place) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	p.mu.Lock()
	if r.URL.Path != "/health/ready" {
		p.calls = append(p.calls, r.Method)
	}
	answer := p.answer
	p.mu.Unlock()
	answer(w, r)
}

func (p *place) become(answer http.HandlerFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answer = answer
}

func (p *place) took() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer func() { p.calls = nil }()
	return strings.Join(p.calls, " ")
}

func healthy(w http.ResponseWriter, _ *http.Request) { answer(w, 200, `{"_key":"k"}`) }

func refusing(status, number int, more string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		answer(w, status, fmt.Sprintf(`{"error":true,"code":%d,"errorNum":%d,"errorMessage":"no"%s}`, status, number, more))
	}
}

// two gives a client of two locations.
func two(t *testing.T, cfg Config) (c *Client, fra, syd *place, clock *handClock, pauses *atomic.Int32) {
	t.Helper()
	fra, syd, clock, pauses = &place{answer: healthy}, &place{answer: healthy}, &handClock{Clock: env.RealClock(), over: make(chan time.Time)}, &atomic.Int32{}
	for _, p := range []*place{fra, syd} {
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
		for _, p := range []*place{fra, syd} {
			p.CloseClientConnections()
			p.Close()
		}
	})
	return c, fra, syd, clock, pauses
}

func TestWhatMovesOn(t *testing.T) {
	t.Parallel()
	hangs := func(w http.ResponseWriter, _ *http.Request) { hangUp(w) }
	for name, c := range map[string]struct {
		fra         http.HandlerFunc // nil: its port refuses connections
		read, write string           // what fra and syd take of a read and of a write
		silent      bool
		onlyRead    bool
	}{
		"refused connection":            {read: "/GET", write: "/POST"},
		"broken connection":             {fra: hangs, read: "GET/GET", write: "POST POST POST/"},
		"silence":                       {silent: true, read: "GET/GET", onlyRead: true},
		"shutting down":                 {fra: refusing(503, 30, ""), read: "GET/GET", write: "POST/POST"},
		"takes no writes":               {fra: refusing(503, 1004, ""), read: "GET/GET", write: "POST/POST"},
		"the store failed in a write":   {fra: refusing(503, 1004, `,"inDoubt":true`), read: "GET/GET", write: "POST POST POST/"},
		"a proxy without a location":    {fra: func(w http.ResponseWriter, _ *http.Request) { answer(w, 503, "none") }, read: "GET/GET", write: "POST/POST"},
		"a proxy without an answer":     {fra: refusing(502, 0, ""), read: "GET/GET", write: "POST POST POST/"},
		"a 502 of the location":         {fra: refusing(502, 4, ""), read: "GET/", write: "POST/"},
		"overloaded":                    {fra: refusing(503, 30001, ""), read: "GET GET GET/", write: "POST POST POST/"},
		"a write ran into its deadline": {fra: refusing(504, 30004, ""), read: "GET/", write: "POST POST/"},
		"a refusal":                     {fra: refusing(404, 1202, ""), read: "GET/", write: "POST/"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, writes := range []bool{false, true} {
				if writes && c.onlyRead {
					continue
				}
				client, fra, syd, clock, pauses := two(t, Config{Retries: 2})
				if fra.become(c.fra); c.silent {
					fra.become(func(_ http.ResponseWriter, r *http.Request) {
						clock.over <- time.Time{}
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
				if got := fra.took() + "/" + syd.took(); got != want {
					t.Errorf("fra and syd took %q, want %q", got, want)
				}
				moved := !strings.HasSuffix(want, "/")
				if (err == nil) != moved || moved && pauses.Load() > 0 {
					t.Errorf("writes %v: %v after %d pauses", writes, err, pauses.Load())
				}
			}
		})
	}
}

// The caller repeats a write that was not answered, with the same key: only the location that may have it knows the key.
func TestKeyStaysWithItsLocation(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, _ := two(t, Config{Retries: -1})
	fra.become(func(w http.ResponseWriter, _ *http.Request) { hangUp(w) })
	mine := WriteOptions{IdempotencyKey: "mine"}
	if _, err := c.Insert(t.Context(), "c", map[string]int{}, mine); err == nil {
		t.Fatal("answered")
	}
	if _, err := c.Get(t.Context(), "c", "k", nil); err == nil || c.URL() != syd.URL {
		t.Fatalf("%v, at %s", err, c.URL())
	}
	fra.become(healthy)
	fra.took()
	for _, o := range []WriteOptions{mine, {}} {
		if _, err := c.Insert(t.Context(), "c", map[string]int{}, o); err != nil {
			t.Error(err)
		}
	}
	if a, b := fra.took(), syd.took(); a != "POST" || b != "POST" {
		t.Errorf("fra took %q, syd %q", a, b)
	}
}

// A location is killed with a write that it has committed and not answered, on a connection that was used before: no other location gets it.
func TestCommittedWriteOfKilledLocation(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, _ := two(t, Config{Retries: 2})
	if _, err := c.Get(t.Context(), "c", "k", nil); err != nil {
		t.Fatal(err)
	}
	fra.become(func(w http.ResponseWriter, _ *http.Request) {
		_ = fra.Listener.Close()
		hangUp(w)
	})
	_, err := c.Insert(t.Context(), "c", map[string]int{}, WriteOptions{})
	if got := fra.took() + "/" + syd.took(); err == nil || got != "GET POST/" {
		t.Errorf("%v; fra and syd took %q", err, got)
	}
}

// A transaction and the rest of a result are where they began.
func TestWhatIsBoundStays(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, _ := two(t, Config{Retries: 1})
	fra.become(func(w http.ResponseWriter, r *http.Request) {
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
	if got := syd.took(); got != "" {
		t.Errorf("syd took %q", got)
	}
	if err := c.Leave(t.Context()); err == nil || !strings.Contains(err.Error(), "give the URL of a single location") {
		t.Errorf("leave: %v", err)
	}
}

// The client returns to the first location once that has been well for a while, not for a moment.
func TestReturn(t *testing.T) {
	t.Parallel()
	c, fra, syd, clock, _ := two(t, Config{})
	checks := make(chan bool, 1)
	health := atomic.Value{} // the answer to a check, none for 503
	fra.become(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health/ready" {
			refusing(503, 30, "")(w, r)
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
	const well, full = `{"readOnly":""}`, `{"readOnly":"the disk is full"}`
	for i, state := range []string{"", well, well, full, well, well, "", well, well, "none"} {
		if c.URL() != syd.URL { // asked before a call, which would go on from there again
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

func TestFeedMovesOn(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, pauses := two(t, Config{})
	fra.become(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, "id: p1\ndata: "+oneChange+"\n\n", 1)
		fra.become(refusing(503, 30, ""))
	})
	var since []string
	syd.become(func(w http.ResponseWriter, r *http.Request) {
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
	if !slices.Equal(since, []string{"p1"}) || pauses.Load() != 1 { // the one after the broken stream
		t.Errorf("syd was asked since %q, after %d pauses", since, pauses.Load())
	}
}

func TestNoneAnswers(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, pauses := two(t, Config{Retries: 2})
	fra.Close()
	syd.Close()
	_, err := c.Get(t.Context(), "c", "k", nil)
	var e *UnreachableError
	if !errors.As(err, &e) || e.URL != fra.URL+", "+syd.URL || pauses.Load() != 2 {
		t.Errorf("%v after %d pauses", err, pauses.Load())
	}
	for _, wrong := range []string{"http://a,", "http://a,b", ","} {
		if _, err := New(Config{URL: wrong}); err == nil {
			t.Errorf("%q is taken", wrong)
		}
	}
}
