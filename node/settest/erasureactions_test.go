package settest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/node"
)

// startSlowAction calls an action that reads the subject eu:in-action, and then pauses. finish lets it queue a request with what it has
// read, and returns the error of the call.
func startSlowAction(t *testing.T, longest time.Duration) (s erasureShop, finish func() error) {
	paused, resumed := make(chan struct{}), make(chan struct{})
	resume := sync.OnceFunc(func() { close(resumed) })
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/pause" {
			close(paused)
			<-resumed
		}
	}))
	t.Cleanup(receiver.Close)
	t.Cleanup(resume)
	p := newPlanet(t)
	p.configure = func(c *node.Config) {
		c.Functions.Networks, c.Limits.Query.Time, c.Limits.Query.TimeMost = []string{"127.0.0.0/8"}, longest, longest
	}
	p.add("fra/a1")
	s = newErasureShop(p, "eu")
	s.insert("in-action")
	s.await(`PUT /functions/slow {"action": true, "hosts": ["` + receiver.Listener.Addr().String() + `"], "code": "export default async (a, db) => { ` +
		`const {mail} = await db.get('people', a.key); if (a.warm) return; await fetch('` + receiver.URL + `/pause'); ` +
		`await db.request('` + receiver.URL + `/' + mail) }"}`)
	s.await(`POST /functions/slow/call {"key": "eu:in-action", "warm": true}`)
	ended := make(chan error, 1)
	go func() {
		_, err := s.try("fra/a1", "shop", `POST /functions/slow/call {"key": "eu:in-action"}`)
		ended <- err
	}()
	select {
	case <-paused:
	case err := <-ended:
		t.Fatalf("the action has ended early: %v", err)
	}
	return s, func() error { resume(); return <-ended }
}

func TestReceiptCoversTheLateRequestOfAnAction(t *testing.T) {
	t.Parallel()
	s, finish := startSlowAction(t, 6*time.Second)
	s.await(erasureOf("eu:in-action"), `"complete":false`, "function slow: a call of this action")
	if err := finish(); err != nil && !strings.Contains(err.Error(), string(errcode.DeadlineExceeded)) { // a slow machine can miss the deadline
		t.Fatal(err)
	}
	s.erase("in-action")
}

func TestReceiptDoesNotWaitForAnActionThatOnlyFetches(t *testing.T) {
	t.Parallel()
	s := newErasureShop(newPlanet(t, "fra/a1"), "eu")
	s.insert("not-in-action")
	s.await(`PUT /functions/relay {"action": true, "hosts": ["example.com"], "code": "export default (request) => fetch(request.url)"}`)
	s.erase("not-in-action")
}

func TestDroppedActionQueuesNoRequestAfterAReceipt(t *testing.T) {
	t.Parallel()
	s, finish := startSlowAction(t, time.Hour)
	s.await(`PUT /functions/slow {"code": "export default () => 1"}`)
	s.await(erasureOf("eu:in-action"), `"complete":false`, "function slow: a call of this action")
	s.await("DELETE /functions/slow")
	s.await(erasureOf("eu:in-action"), `"complete":true`)
	if err := finish(); err == nil || !strings.Contains(err.Error(), "was removed while") {
		t.Errorf("the request was not refused: %v", err)
	}
	s.must(s.checkFiles("", "in-action@", false))
}

func TestReceiptNamesAnEvictedOutsiderOnceTheParentHasHadData(t *testing.T) {
	t.Parallel()
	p := newPlanet(t)
	p.configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
	p.add("fra/a1")
	p.add("syd/a1")
	s := newErasureShop(p, "eu")
	s.eventually(func() error { return s.replyHas("syd/a1", "shop", "GET /collection", "people") })
	s.stop("syd")
	s.eventually(func() error {
		_, err := s.client("fra/a1", "_system").EvictFromPlanet(s.Context(), client.Eviction{Locations: []string{"syd"}})
		return err
	})
	if receipt := s.await(erasureOf("eu:first"), `"complete":true`).String(); strings.Contains(receipt, "syd") {
		t.Errorf("the parent has had no data of the region, but the receipt is %s", receipt)
	}
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer receiver.Close()
	s.await(`PUT /functions/notify {"hosts": ["` + receiver.Listener.Addr().String() + `"], "code": "export default (a, db) => { db.request('` + receiver.URL + `') }"}`)
	s.await(`POST /functions/notify/call {}`)
	s.await(erasureOf("eu:second"), `"complete":true`, `"evicted":["syd"]`)
}
