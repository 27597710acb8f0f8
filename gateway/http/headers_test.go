package http_test

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A connection gets the common fields as text, and any other writer in its map.
func TestConnectionHasTheHeadersOfAnyWriter(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(202, "POST", base+"/document/c", `{"_key":"long","text":"`+strings.Repeat("x", 100_000)+`"}`)
		c := w.serveOverPipes().dial()
		defer func() { _ = c.Close() }()
		replies := bufio.NewReader(c)
		// A reply has no token once its write is stable, unless the session has seen another fabric.
		token := string(session.Append(nil, session.Reply{Tenant: "demo", Name: "other", Fabric: w.fabric("_system"), Seen: clock.Vector{}.With(99, 1)}))
		for _, r := range []struct{ method, path, body string }{
			{"POST", "/document/c", `{}`}, {"GET", "/document/c/long", ""}, {"HEAD", "/document/c/long", ""}, {"GET", "/document/c/missing", ""},
			{"POST", "/cursor", `{"query":"RETURN 1"}`}, {"GET", "/collection", ""},
		} {
			time.Sleep(time.Second)
			want := w.call(r.method, base+r.path, r.body, "User-Agent", "Mozilla/5.0", "Selvedge-Session", token)
			writeRequestHead(t, c, r.method, r.path, fmt.Sprintf("User-Agent: Mozilla/5.0\r\nSelvedge-Session: %s\r\nContent-Length: %d\r\n", token, len(r.body)))
			if r.body != "" {
				_, _ = io.WriteString(c, r.body) // reading the reply reports a failure
			}
			got, err := http.ReadResponse(replies, &http.Request{Method: r.method})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := io.Copy(io.Discard, got.Body); err != nil || got.StatusCode != want.status {
				t.Fatalf("%v: status %d, %v", r, got.StatusCode, err)
			}
			if date, err := http.ParseTime(got.Header.Get("Date")); err != nil || time.Since(date).Abs() >= time.Second {
				t.Errorf("%v: the date is %v: %v", r, date, err)
			}
			for _, name := range []string{"Date", "Content-Length"} {
				delete(got.Header, name)
				delete(want.header, name)
			}
			varying := []string{"Etag", "Location", "Selvedge-Session", "X-Gdn-Requestid", "X-Gdn-Responsetime"}
			for _, h := range []http.Header{got.Header, want.header} {
				for _, name := range varying {
					if h.Get(name) != "" {
						h[name] = []string{fmt.Sprint(len(h[name]), " values")}
					}
				}
			}
			if !maps.EqualFunc(got.Header, want.header, slices.Equal) || got.Header.Get("Selvedge-Session") == "" {
				t.Errorf("%v:\n%v, want\n%v", r, got.Header, want.header)
			}
		}
	})
}
