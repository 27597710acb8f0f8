package client

import (
	"net/http"
	"testing"
)

// TestFailoverToLaggingLocation gives a client a session with a write that only one location has. When that location fails,
// calls at the other one time out, unless AllowStale is set.
func TestFailoverToLaggingLocation(t *testing.T) {
	t.Parallel()
	upToDate := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Selvedge-Session", "seen-at-fra")
		replyOK(w, r)
	}
	lagging := func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Selvedge-Session") != "" {
			replyWithError(504, numDeadlineExceeded, "")(w, r)
			return
		}
		replyOK(w, r)
	}
	for _, stale := range []bool{false, true} {
		for name, do := range map[string]func(*Client) error{
			"read": func(c *Client) error { _, err := c.Get(t.Context(), "c", "k", nil); return err },
			"write": func(c *Client) error {
				_, err := c.Insert(t.Context(), "c", map[string]int{}, WriteOptions{})
				return err
			},
		} {
			c, fra, syd, _, _ := newFailoverClient(t, Config{AllowStale: stale})
			fra.setHandler(upToDate)
			syd.setHandler(lagging)
			if err := do(c); err != nil {
				t.Fatal(err)
			}
			fra.CloseClientConnections()
			fra.Listener.Close()
			c.CloseIdle() // as if the client had noticed the closed connections
			if err := do(c); (err == nil) != stale || !stale && StatusOf(err) != 504 {
				t.Errorf("%s, stale %v: %v", name, stale, err)
			}
		}
	}
	// The client also fails over from a reachable but lagging location to one that has the session's writes.
	c, fra, syd, _, _ := newFailoverClient(t, Config{})
	syd.setHandler(upToDate)
	fra.setHandler(replyWithError(503, numReadOnly, ""))
	if _, err := c.Get(t.Context(), "c", "k", nil); err != nil {
		t.Fatal(err)
	}
	fra.setHandler(lagging)
	c.locations.current = 0 // as if fra had passed its health checks
	if _, err := c.Get(t.Context(), "c", "k", nil); err != nil {
		t.Errorf("the read did not fail over: %v", err)
	}
}
