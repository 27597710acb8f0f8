package http_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const callerLimitNumber = 30089

// subjectTicket returns the authorization header of a new ticket (short-lived token) for a subject, which is the name of an end user.
func (w *world) subjectTicket(subject string) []string {
	w.t.Helper()
	return []string{"Authorization", "bearer " + field(w.t, w.good(201, "POST", base+"/ticket", `{"roles":["write"],"attributes":{"user":"`+subject+`"}}`), "ticket").Str()}
}

// exhaust repeats a request until a limit refuses it, and checks that the refusal has cost the tenant nothing.
func (w *world) exhaust(limit, method, path, body string, header ...string) {
	w.t.Helper()
	usage := func() (used api.UsageCounters) {
		w.server.Service().EachTenant(func(_ string, u api.UsageCounters) {
			for class, n := range u.Requests {
				used.Requests[class] += n
			}
			used.Out += u.Out
		})
		return used
	}
	for range 1000 {
		before := usage()
		if a := w.call(method, path, body, header...); a.status == http.StatusTooManyRequests {
			if after := usage(); !strings.Contains(a.body, limit) || a.header.Get("Retry-After") == "" || after.Requests != before.Requests || after.Out != before.Out {
				w.t.Errorf("%s: %v %s; the tenant went from %v to %v", path, a.header, a.body, before, after)
			}
			return
		}
	}
	w.t.Errorf("%s was never refused", path)
}

func TestEndUserRateLimits(t *testing.T) {
	t.Parallel() // in real time, because queries are charged for the time that they compute
	w := newWorld(t)
	for _, body := range []string{`{"stream":1}`, `{"streams":-1}`, `{"streams":0.5}`, `[]`} {
		w.good(400, "PUT", base+"/subject-limits", body)
	}
	w.good(200, "PUT", base+"/subject-limits", `{"requestsPerSecond":1}`)
	w.good(200, "GET", base+"/subject-limits", "")
	for _, path := range []string{"/collection", "/version"} {
		w.exhaust("requestsPerSecond of subject", "GET", base+path, "", w.subjectTicket("ann")...)
	}
	w.good(200, "GET", base+"/collection", "", w.subjectTicket("bob")...)
	if metrics := w.call("GET", "/metrics", "").body; !strings.Contains(metrics, `selvedge_caller_limit_refusals_total{limit="requestsPerSecond"} 2`) {
		t.Error("the refusals are not in the metrics")
	}
	w.good(200, "PUT", base+"/subject-limits", `{"queryMillisPerSecond":1}`)
	w.exhaust("queryMillisPerSecond of subject", "POST", base+"/cursor", `{"query":"RETURN LENGTH(UNIQUE(RANGE(1, 5000)))"}`, w.subjectTicket("ann")...)
}

// The limit "streams" counts an end user's open cursors, transactions, jobs and feeds together.
func TestEndUserOpenResourceLimit(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(200, "PUT", base+"/subject-limits", `{"streams":1}`)
		const reads, writes = `{"query":"FOR i IN 1..2 RETURN i","batchSize":1,"ttl":600}`, `{"query":"FOR i IN 1..2 INSERT {} INTO c RETURN i","batchSize":1,"ttl":600}`
		ann := w.subjectTicket("ann")
		feed := "http://" + strings.TrimPrefix(w.listen(), "http://") + base + "/changes?collection=c&ticket=" + strings.TrimPrefix(ann[1], "bearer ")
		expectAtLimit := func() {
			t.Helper()
			w.bad(429, callerLimitNumber, "POST", base+"/cursor", reads, ann...)
			w.bad(429, callerLimitNumber, "POST", base+"/transaction/begin", "", w.subjectTicket("ann")...)
			w.bad(429, callerLimitNumber, "GET", base+"/collection", "", append(ann, asyncHeader, "store")...)
			if status := getWithoutHeaders(t, feed).StatusCode; status != 429 {
				t.Errorf("a feed: %d", status)
			}
		}
		id := field(t, w.good(201, "POST", base+"/cursor", reads, ann...), "id").Str()
		expectAtLimit()
		w.good(200, "PUT", base+"/cursor/"+id, "", ann...)
		id = field(t, w.good(201, "POST", base+"/transaction/begin", "", ann...), "result.id").Str()
		expectAtLimit()
		w.good(200, "DELETE", base+"/transaction/"+id, "", ann...)
		if status := getWithoutHeaders(t, feed).StatusCode; status != 200 {
			t.Fatalf("a feed: %d", status)
		}
		expectAtLimit()
		w.good(201, "POST", base+"/cursor", writes, ann...) // a query that has already written gets its cursor despite the limit
		w.bad(429, callerLimitNumber, "POST", base+"/cursor", writes, ann...)
		w.good(201, "POST", base+"/cursor", reads, w.subjectTicket("bob")...)
	})
}

func TestLimitedEndUserIsServedByOneMachine(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.moveFabric(followerB, true)
		ann := w.subjectTicket("ann")
		w.expectAnsweredBy(followerC, 404, "GET", "/document/c/a", "", ann...)
		w.good(200, "PUT", base+"/subject-limits", `{"streams":1}`)
		w.expectAnsweredBy(followerB, 404, "GET", "/document/c/a", "", ann...)
		w.expectAnsweredBy(followerB, 201, "POST", "/cursor", `{"query":"RETURN 1"}`, ann...)
	})
}

func TestPublicFunctionLimits(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(400, "PUT", base+"/functions/hello", `{"code":"export default () => 1","limits":{"streams":1}}`)
		w.deploy("hello", `export default () => 1`, `,"public":true,"limits":{"requestsPerSecond":2,"streams":1}`)
		w.exhaust("requestsPerSecond of function", "POST", base+"/web/hello", "{}")
	})
}
