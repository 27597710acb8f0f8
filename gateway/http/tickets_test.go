package http_test

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// getWithoutHeaders sends a GET without custom headers, as a browser does.
func getWithoutHeaders(t *testing.T, address string) *http.Response {
	t.Helper()
	hr, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultTransport.RoundTrip(hr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = res.Body.Close() })
	return res
}

// feedTicketQuery creates a ticket (short-lived token) for the change feed of collection c, and returns the query string that opens the feed.
func (w *world) feedTicketQuery(header ...string) string {
	w.t.Helper()
	v := w.good(201, "POST", base+"/changes/ticket?collection=c", "", header...)
	return url.Values{"collection": {"c"}, "since": {field(w.t, v, "since").Str()}, "ticket": {field(w.t, v, "ticket").Str()}}.Encode()
}

// A ticket opens feeds without headers, and nothing is missed between the ticket and the feed.
func TestTicketsOpenFeeds(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var log noted
		w := newWorld(t, with(func(c *Config) {
			c.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		}))
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(200, "POST", base+"/collection", `{"name":"d"}`)
		query := w.feedTicketQuery()
		w.good(202, "POST", base+"/document/c", `{"_key":"between"}`)
		feed := getWithoutHeaders(t, "http://"+address+base+"/changes?"+query)
		if feed.StatusCode != 200 || feed.Header.Get("Access-Control-Allow-Origin") != "*" {
			t.Fatalf("%d %v", feed.StatusCode, feed.Header)
		}
		if _, data := event(t, bufio.NewScanner(feed.Body)); !strings.Contains(data, `"key":"between"`) {
			t.Errorf("event: %s", data)
		}
		socket, _, err := websocket.Dial(t.Context(), "ws://"+address+"/_fabric/_system/_ws/changes?"+query, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = socket.CloseNow() }()
		if _, text, err := socket.Read(t.Context()); err != nil || !strings.Contains(string(text), `"key":"between"`) {
			t.Errorf("message: %s, %v", text, err)
		}
		fabricTicket := field(t, w.good(201, "POST", base+"/changes/ticket", ""), "ticket").Str()
		params, _ := url.ParseQuery(query)
		for path, want := range map[string]int{
			base + "/changes?collection=d&ticket=" + fabricTicket: 200, base + "/changes?ticket=" + fabricTicket: 200,
			base + "/changes?collection=d&ticket=" + params.Get("ticket"): 403, base + "/changes?ticket=" + params.Get("ticket"): 403,
			"/_fabric/other/_api/changes?ticket=" + fabricTicket: 404, "/_tenant/other/_fabric/_system/_api/changes?ticket=" + fabricTicket: 403,
			base + "/changes?ticket=x": 401, base + "/changes?ticket=": 401,
			base + "/document/c/between?" + query: 401, base + "/export/c?" + query: 401, base + "/changes/ticket?" + query: 401, base + "/mesh/live?" + query: 401,
		} {
			if got := getWithoutHeaders(t, "http://"+address+path); got.StatusCode != want {
				reply, _ := io.ReadAll(got.Body)
				t.Errorf("%s: %d, want %d: %.200s", path, got.StatusCode, want, reply)
			}
		}
		w.bad(401, 11, "GET", base+"/document/c/between", "", "Authorization", "bearer "+fabricTicket)
		w.bad(404, 1203, "POST", base+"/changes/ticket?collection=none", "")
		w.bad(400, 10, "POST", base+"/changes/ticket?since=whenever", "")
		w.bad(405, 405, "GET", base+"/changes/ticket", "")
		if logged := log.text(); !strings.Contains(logged, "/changes") || strings.Contains(logged, fabricTicket) || strings.Contains(logged, params.Get("ticket")) {
			t.Errorf("the log has a ticket, or no requests: %s", logged)
		}
	})
}

// A feed that was opened with a ticket ends when the API key that created the ticket is deleted.
func TestTicketFeedsEndWithTheirKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		created := w.good(201, "POST", "/_api/key", `{"keyid":"reader"}`)
		query := w.feedTicketQuery("Authorization", "apikey "+field(t, created, "key").Str())
		feed := getWithoutHeaders(t, "http://"+address+base+"/changes?"+query)
		w.good(202, "DELETE", "/_api/key/reader", "")
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { // a feed rechecks its credential when it has a change to send
			defer close(done)
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				w.good(202, "POST", base+"/document/c", value.Object().String())
			}
		}()
		text, err := io.ReadAll(feed.Body)
		cancel()
		<-done
		if err != nil || !strings.Contains(string(text[max(0, len(text)-400):]), `"code":401`) {
			t.Errorf("the feed ends with %v: %.300s", err, text[max(0, len(text)-300):])
		}
		if got := getWithoutHeaders(t, "http://"+address+base+"/changes?"+query); got.StatusCode != 401 {
			t.Errorf("reopened: %d", got.StatusCode)
		}
	})
}
