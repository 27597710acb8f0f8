//go:build !race

package http_test

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// hotRoute is a request with its allocation limit, which covers everything from Server.ServeHTTP to the store of a location.
type hotRoute struct {
	name               string
	maxAllocations     float64
	method, path, body string // a # in the body stands for a number that changes, and a % for one that never repeats
}

var hotRoutes = []hotRoute{
	{"read", 11, "GET", "/document/places/a", ""},
	{"read with session", 14, "GET", "/document/places/a", ""},
	{"read with token", 20, "GET", "/document/places/a", ""},
	{"query by key", 24, "POST", "/cursor", `{"query":"FOR d IN places FILTER d._key == @k RETURN d","bindVars":{"k":"a"}}`},
	{"query by index", 31, "POST", "/cursor", `{"query":"FOR d IN places FILTER d.name == @k RETURN d","bindVars":{"k":"Lyon"}}`},
	{"get value", 11, "GET", "/kv/pairs/value/a", ""},
	{"insert", 68, "POST", "/document/visits", `{"name":"Oslo","count":1}`},
	{"update", 110, "PATCH", "/document/places/a", `{"count":#}`},
	{"set value", 75, "PUT", "/kv/pairs/value", `{"_key":"a","value":#}`},
	{"publish", 100, "POST", "/streams/sales/publish", `{"sum":7}`},
	{"call function", 97, "POST", "/functions/echo/call", `{"sum":7}`},
	{"sharded read", 18, "GET", "/document/orders/a", ""},
	{"sharded query by key", 105, "POST", "/cursor", `{"query":"FOR d IN orders FILTER d._key == @k RETURN d","bindVars":{"k":"a"}}`},
	{"sharded insert", 90, "POST", "/document/orders", `{"_key":"k%","count":1}`},
	{"sharded insert with a unique key", 240, "POST", "/document/accounts", `{"_key":"k%","email":"%@example.org"}`},
}

// discardedReply is a ResponseWriter that allocates nothing.
type discardedReply struct {
	header http.Header
	status int
}

func (d *discardedReply) Header() http.Header             { return d.header }
func (d *discardedReply) WriteHeader(status int)          { d.status = status }
func (d *discardedReply) Write(b []byte) (int, error)     { return len(b), nil }
func (d *discardedReply) SetReadDeadline(time.Time) error { return nil }

func hotWorld(t testing.TB) *world {
	w := newWorld(t)
	w.good(200, "POST", base+"/collection", `{"name":"places"}`)
	w.good(200, "POST", base+"/collection", `{"name":"visits"}`)
	w.good(201, "POST", base+"/index/persistent?collection=places", `{"fields":["name"]}`)
	w.good(202, "POST", base+"/document/places", `{"_key":"a","name":"Lyon"}`)
	w.good(200, "POST", base+"/kv/pairs", "")
	w.good(202, "PUT", base+"/kv/pairs/value", `[{"_key":"a","value":1}]`)
	w.good(202, "POST", base+"/streams/sales", "")
	w.deploy("echo", `export default (event) => event`)
	return w
}

// shardedWorld is apart from hotWorld, because any placed collection makes all requests of its fabric look for their region.
func shardedWorld(t testing.TB) *world {
	w := newWorld(t)
	const placement = `"placement":{"shardBy":"_key","shards":2}`
	w.good(200, "POST", base+"/collection", `{"name":"orders",`+placement+`}`)
	w.good(200, "POST", base+"/collection", `{"name":"accounts","invariants":{"unique":[["email"]]},`+placement+`}`)
	w.good(202, "POST", base+"/document/orders", `{"_key":"a"}`)
	return w
}

// hotWorlds returns a function that gives the world of a route.
func hotWorlds(t testing.TB) func(hotRoute) *world {
	plain, sharded := hotWorld(t), sync.OnceValue(func() *world { return shardedWorld(t) })
	return func(r hotRoute) *world {
		if strings.HasPrefix(r.name, "sharded") {
			return sharded()
		}
		return plain
	}
}

// sender returns a function that sends the request.
func (r hotRoute) sender(t testing.TB, w *world) func() {
	body, reply := strings.NewReader(r.body), &discardedReply{header: http.Header{}}
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	hr := httptest.NewRequestWithContext(ctx, r.method, "http://localhost"+base+r.path, body)
	hr.Header.Set("Authorization", "apikey "+rootKey)
	switch r.name {
	case "read with session":
		hr.Header.Set("Selvedge-Session", w.call(r.method, base+r.path, "").header.Get("Selvedge-Session"))
	case "read with token":
		token, err := w.access.Sign(access.Identity{Tenant: "demo", User: access.RootUser})
		if err != nil {
			t.Fatal(err)
		}
		hr.Header.Set("Authorization", "bearer "+token)
	}
	text, next := strings.ReplaceAll(r.body, "#", "2"), strings.ReplaceAll(r.body, "#", "3")
	return func() {
		text, next = next, text
		if body.Reset(text); strings.Contains(text, "%") {
			body.Reset(strings.ReplaceAll(text, "%", strconv.FormatUint(rand.Uint64(), 36)))
		}
		clear(reply.header)
		if w.server.ServeHTTP(reply, hr); reply.status/100 != 2 {
			t.Fatalf("%s: status %d", r.name, reply.status)
		}
	}
}

// Other goroutines, emptied pools and growing trees can only add allocations, so the minimum of many samples is the route's own count.
func TestHotRouteAllocations(t *testing.T) {
	const minSamples, maxSamples = 20, 300
	t.Cleanup(waitlock.WaitPlainly())
	worldOf := hotWorlds(t)
	for _, r := range hotRoutes {
		w, lowest := worldOf(r), math.Inf(1)
		for i := 0; i < minSamples || lowest > r.maxAllocations && i < maxSamples; i++ {
			// Each sample gets a new session token. One that a background commit has outdated costs an allocation in every request.
			lowest = min(lowest, testing.AllocsPerRun(1, r.sender(t, w)))
		}
		if t.Logf("%s: %v allocations", r.name, lowest); lowest > r.maxAllocations {
			t.Errorf("%s exceeds its limit of %v allocations: find the new ones with -bench HotRoutes -memprofile, or raise the limit in hotRoutes", r.name, r.maxAllocations)
		}
	}
}

// The count includes net/http's own allocations, which grow with the fields in the header map of a reply.
func TestAllocationsOverAConnection(t *testing.T) {
	t.Cleanup(waitlock.WaitPlainly())
	c := hotWorld(t).serveOverPipes().dial()
	defer func() { _ = c.Close() }()
	reply := make([]byte, 4096)
	for _, r := range []hotRoute{
		{"query by key", 44, "POST", "/cursor", `{"query":"FOR d IN places FILTER d._key == @k RETURN d","bindVars":{"k":"a"}}`},
		{"insert", 88, "POST", "/document/visits", `{"name":"Oslo","count":1}`},
	} {
		request := fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: apikey %s\r\nContent-Length: %d\r\n\r\n%s",
			r.method, base+r.path, rootKey, len(r.body), r.body)
		lowest := math.Inf(1)
		for range 100 {
			lowest = min(lowest, testing.AllocsPerRun(1, func() {
				_, _ = c.Write(request) // the read reports a failure
				if n, err := c.Read(reply); err != nil || !bytes.HasPrefix(reply, []byte("HTTP/1.1 20")) {
					t.Fatalf("%s: %q, %v", r.name, reply[:n], err)
				}
			}))
		}
		if t.Logf("%s: %v allocations", r.name, lowest); lowest > r.maxAllocations {
			t.Errorf("%s exceeds its limit of %v allocations", r.name, r.maxAllocations)
		}
	}
}

func BenchmarkHotRoutes(b *testing.B) {
	worldOf := hotWorlds(b)
	for _, r := range hotRoutes {
		w := worldOf(r)
		b.Run(r.name, func(b *testing.B) {
			send := r.sender(b, w)
			b.ReportAllocs()
			for b.Loop() {
				send()
			}
		})
	}
}
