package http_test

import (
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// startRedirectServer starts a server that redirects with the status in the request's path. It counts the requests that follow a redirect.
func startRedirectServer(t *testing.T) (address string, redirectsFollowed *atomic.Int64) {
	t.Helper()
	redirectsFollowed = new(atomic.Int64)
	server := testnet.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, err := strconv.Atoi(r.URL.Path[1:])
		if err != nil {
			redirectsFollowed.Add(1)
			return
		}
		w.Header().Set("Location", "/moved?"+r.URL.RawQuery)
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	return server.URL, redirectsFollowed
}

// A function's outgoing request does not follow a redirect. It becomes a fault (dead letter), unless it has a reply stream.
func TestRedirectedRequestIsFault(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address, followed := startRedirectServer(t)
		w.good(202, "POST", base+"/streams/answers", "")
		w.good(200, "PUT", base+"/secrets/key", `{"value":"hunter2"}`)
		w.deploy("hook", `export default (url, db, { secrets }) => {
  for (const status of [301, 302, 303, 307, 308]) db.request(url + '/' + status + '?key=' + secrets.get('key'), {body: 1})
  db.request(url + '/302?key=' + secrets.get('key'), {reply: 'answers'})
}`, `,"secrets":["key"],"hosts":["`+strings.TrimPrefix(address, "http://")+`"]`)
		w.callFunction("hook", `"`+address+`"`)
		for _, fault := range w.awaitMessages("hook-faults", 5) {
			if !strings.Contains(fault, "/moved?key=***") || strings.Contains(fault, "hunter2") {
				t.Errorf("the fault is %s", fault)
			}
		}
		if got := w.awaitMessages("answers", 1)[0]; !strings.Contains(got, `"location":"/moved?key=***","status":302`) {
			t.Errorf("the answer is %s", got)
		}
		if n := followed.Load(); n > 0 {
			t.Errorf("%d redirects were followed", n)
		}
	})
}

func TestRedirectedSinkIsFault(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address, followed := startRedirectServer(t)
		w.good(200, "PUT", base+"/pipelines/p", `{"text":"CREATE STREAM s (status LONG); `+
			`CREATE SINK web WITH (type = 'http', publisher.url = '`+address+`/{{status}}') (status LONG); INSERT INTO web SELECT status FROM s;"}`)
		w.good(202, "POST", base+"/streams/s/messages", `[{"value":{"status":301}},{"value":{"status":302}},{"value":{"status":307}},{"value":{"status":308}}]`)
		for _, fault := range w.awaitMessages("p-faults", 4) {
			if !strings.Contains(fault, `"error":"the request of the sink was answered with 30`) || !strings.Contains(fault, "again; redirects are not followed") || !strings.Contains(fault, "/moved") {
				t.Errorf("the fault is %s", fault)
			}
		}
		if n := followed.Load(); n > 0 {
			t.Errorf("%d redirects were followed", n)
		}
	})
}
