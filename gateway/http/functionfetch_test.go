package http_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// fetchTarget starts a server for actions (non-transactional functions) to fetch from. The query string of a request chooses the response.
func fetchTarget(t *testing.T) (host string, requests *atomic.Int64) {
	t.Helper()
	requests = new(atomic.Int64)
	server := testnet.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, _ := io.ReadAll(r.Body)
		switch query := r.URL.Query(); {
		case query.Has("to"):
			status, _ := strconv.Atoi(query.Get("status"))
			http.Redirect(w, r, query.Get("to"), status)
		case query.Has("endless"):
			<-r.Context().Done()
		case query.Has("large"):
			fmt.Fprint(w, strings.Repeat(" ", 300_000), 7)
		case query.Has("short"):
			w.Header().Set("Content-Length", "300000")
		default:
			fmt.Fprintf(w, `"%s %x %s"`, r.Method, body, r.Header.Get("Authorization"))
		}
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), requests
}

func TestActionFetch(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		first, _ := fetchTarget(t)
		second, _ := fetchTarget(t)
		ungranted, ungrantedRequests := fetchTarget(t)
		w.deploy("get", `export default async url => {
  const signal = url.includes('endless') ? AbortSignal.timeout(5) : undefined
  const response = await fetch(url, {method: 'POST', body: new Uint8Array([0, 255]), headers: {authorization: 'key'}, signal})
  return [await response.json(), response.redirected]
}`, asAction, fmt.Sprintf(`,"strict":true,"hosts":[%q,%q]`, first, second))
		for address, want := range map[string]string{
			first:                      `["POST 00ff key",false]`,
			first + "?status=303&to=/": `["GET  key",true]`,
			first + "?status=307&to=http://" + second:    `["POST 00ff ",true]`,
			first + "?status=307&to=http://" + ungranted: "has redirected: the function may not send requests to",
			ungranted:          "on the command line) (line 3",
			first + "?large":   "[7,false]",
			first + "?short":   "unexpected EOF",
			first + "?endless": "TimeoutError",
		} {
			expectParts(t, w.call("POST", base+"/functions/get/call", `"http://`+address+`"`).body, want)
		}
		if ungrantedRequests.Load() > 0 {
			t.Error("a host that is not granted was reached")
		}
	})
}

func TestActionOfTheGuide(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		host, requests := fetchTarget(t)
		page, err := os.ReadFile("../../docs/functions/actions.md")
		if err != nil {
			t.Fatal(err)
		}
		_, code, _ := strings.Cut(strings.Replace(string(page), "https://pay.example.org", "http://"+host, 1), "```js\n")
		code, _, _ = strings.Cut(code, "```")
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(200, "PUT", base+"/secrets/pay-key", `{"value":"hunter<2>"}`)
		options := asAction + `,"secrets":["pay-key"],"hosts":["` + host + `"]`
		trial := w.good(200, "POST", base+"/functions/try", `{"event":{},"code":`+value.String(code).String()+options+`}`)
		expectParts(t, trial.String(), "a trial sends no request", `"method":"insert"`, `"method":"fetch"`, "Bearer ***")
		w.deploy("checkout", code, options)
		expectParts(t, w.callFunction("checkout", ""), "Bearer hunter<2>")
		if w.expectCount("orders", "1"); requests.Load() != 1 {
			t.Errorf("%d requests were sent", requests.Load())
		}
	})
}

func TestActionsFetchTheirOwnLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		server := testnet.NewServer(t, w.server)
		t.Cleanup(server.Close)
		w.deploy("one", `export default () => 1`, `,"public":true`)
		w.deploy("sum", `export default async url => (await Promise.all(Array.from({length: 20}, async () => (await fetch(url)).json()))).reduce((a, b) => a + b)`,
			asAction, `,"hosts":["`+server.Listener.Addr().String()+`"]`)
		var calls sync.WaitGroup
		for range 5 {
			calls.Go(func() {
				if got := w.call("POST", base+"/functions/sum/call", `"`+server.URL+base+`/web/one"`).body; got != "20" {
					t.Error(got)
				}
			})
		}
		calls.Wait()
	})
}

func TestFetchHandler(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.deploy("app", `export default { async fetch(request, env) {
  const url = new URL(request.url)
  return new Response(await request.arrayBuffer(), {status: 201, headers: [...url.searchParams, ['x-seen', url.pathname + env.db.query('RETURN 1')]]})
} }`, `,"public":true`)
		got := w.call("POST", base+"/web/app/a/b?content-security-policy=default-src+x&strict-transport-security=max-age=1", "\xff\xfe\x00")
		if got.status != 201 || got.body != "\xff\xfe\x00" || got.header.Get("X-Seen") != "/a/b1" || got.header.Get("Strict-Transport-Security") != "" {
			t.Errorf("%+v", got)
		}
		expectParts(t, fmt.Sprint(got.header["Content-Security-Policy"]), "default-src x", "sandbox")
		for _, header := range []string{"set-cookie=a", "www-authenticate=Basic", "www-authenticate=Bearer,Basic", "x-accel-redirect=/", "service-worker-allowed=/"} {
			w.bad(422, 30072, "GET", base+"/web/app?"+header, "")
		}
	})
}

func TestActionOutlivesItsCallerButNotTheServer(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		interruptions := make(chan func(*http.Request), 1)
		payments := testnet.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { (<-interruptions)(r) }))
		t.Cleanup(payments.Close)
		w.good(200, "POST", base+"/collection", `{"name":"paid"}`)
		w.deploy("pay", `export default async (event, db) => { await fetch('`+payments.URL+`'); db.insert('paid', {}) }`,
			asAction, `,"public":true,"hosts":["`+payments.Listener.Addr().String()+`"]`)
		for _, path := range []string{"/functions/pay/call", "/web/pay"} {
			ctx, disconnect := context.WithCancel(t.Context())
			interruptions <- func(*http.Request) { disconnect() }
			hr := httptest.NewRequestWithContext(ctx, "POST", "http://localhost"+base+path, nil)
			hr.Header.Set("Authorization", "apikey "+rootKey)
			w.server.ServeHTTP(httptest.NewRecorder(), hr)
		}
		w.expectCount("paid", "2")
		interruptions <- func(r *http.Request) { w.server.EndRequests(); <-r.Context().Done() } // as a shutdown does
		w.bad(504, 30004, "POST", base+"/functions/pay/call", "")
	})
}
