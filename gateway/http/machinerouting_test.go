package http_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// expectAnsweredBy checks a request's status, and that the given machine has answered. The location has three machines: its
// owner (leader) and the followers b and c. Any of them can run the fabric; a follower that does is its delegate.
func (w *machinesWorld) expectAnsweredBy(machine string, status int, method, path, body string, header ...string) {
	w.t.Helper()
	w.lastHop.Store(nil)
	if got := w.sendUnchecked(method, base+path, body, header...); got.Code != status || len(got.Header()["X-Gdn-Requestid"]) != 1 {
		w.t.Errorf("%s %s %q: %d %v %s", method, path, header, got.Code, got.Header(), got.Body)
	}
	answered := w.server
	if hop := w.lastHop.Load(); hop != nil {
		answered = w.gateway(*hop)
	}
	if answered != w.gateway(machine) {
		w.t.Errorf("%s %s %q: want the answer of machine %q, while %s runs the fabric", method, path, header, machine, w.runner)
	}
}

func TestWhichMachineAnswers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var behind atomic.Bool // the follower cannot catch up with the owner
		w := newMachinesWorld(t, only(followerC, with(func(c *machineroute.Config) {
			catchUp := c.Sync
			c.Sync = func(ctx context.Context) error {
				if behind.Load() {
					return errors.New("the owner does not answer")
				}
				return catchUp(ctx)
			}
		})))
		for _, spec := range []string{`"c"`, `"bank","strong":true`, `"fast","allowAsync":true`, `"agreed","consistency":"stable"`} {
			w.good(200, "POST", base+"/collection", `{"name":`+spec+`}`)
		}
		w.deploy("hello", `export default () => 1`, `,"public":true`)
		session := w.call("POST", base+"/document/c", `{"_key":"a"}`).header.Get(sessionHeader)
		const wrongPassword = "Basic cm9vdDp4"
		for _, runner := range []string{owner, followerB, followerC} {
			w.moveFabric(runner, true)
			w.expectAnsweredBy(followerC, 200, "GET", "/document/c/a", "", sessionHeader, session)
			w.expectAnsweredBy(followerC, 404, "GET", "/document/c/b", "", "Selvedge-Consistency", "eventual")
			w.expectAnsweredBy(followerC, 200, "PUT", "/document/c?onlyget=true", `["a"]`)
			w.expectAnsweredBy(runner, 202, "POST", "/document/c", `{"text":"`+strings.Repeat("x", 2*MaxShortBodyBytes)+`"}`)
			w.expectAnsweredBy(followerC, 201, "POST", "/cursor", `{"query":"RETURN 1"}`)
			w.expectAnsweredBy(runner, 200, "POST", "/web/hello", "{}", "Authorization", wrongPassword)
			w.expectAnsweredBy(runner, 200, "GET", "/document/c/a", "", "Selvedge-Consistency", "bounded=1s")
			w.expectAnsweredBy(runner, 200, "GET", "/document/c/a", "", durabilityHeader, "1")
			w.expectAnsweredBy(runner, 400, "GET", "/document/c/a", "", sessionHeader, "?")
			w.expectAnsweredBy(runner, 200, "GET", "/document/c/a", "", transactionHeader, w.openTransaction())
			for _, collection := range []string{"bank", "fast", "agreed", "missing"} {
				w.expectAnsweredBy(runner, 404, "GET", "/document/"+collection+"/a", "")
			}
			w.expectAnsweredBy(owner, 200, "GET", "/database/current", "")
			w.expectAnsweredBy(owner, 401, "GET", "/document/c/a", "", "Authorization", "apikey demo.root.wrong")
			w.expectAnsweredBy(owner, 401, "GET", "/document/c/a", "", "Authorization", wrongPassword)
			w.expectAnsweredBy(owner, 401, "GET", "/changes?ticket=wrong", "")
			w.expectAnsweredBy(owner, 404, "GET", "/document/c/a", "", "Authorization", "apikey other.root.secret")
		}
		behind.Store(true)
		w.expectAnsweredBy(owner, 200, "GET", "/document/c/a", "")
	})
}

func (w *world) openTransaction() string {
	return field(w.t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{}}`), "result.id").Str()
}

func TestRequestsWithoutAConnectionReachTheDelegate(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.moveFabric(followerB, false)
		w.server = w.gateway(owner)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(200, "POST", base+"/collection", `{"name":"here","isLocal":true}`)
		batch := w.sendUnchecked("POST", base+"/batch", "--x\r\n\r\nPOST /document/c\r\n\r\n{\"_key\":\"a\"}\r\n--x\r\n\r\nGET /document/c/a\r\n--x--")
		if batch.Header().Get("X-C8-Errors") != "0" {
			t.Errorf("a batch: %s", batch.Body)
		}
		if batch = w.sendUnchecked("POST", base+"/batch", "--x\r\n\r\nPOST /collection\r\nA b: c\r\n\r\n{}\r\n--x--"); !strings.Contains(batch.Body.String(), "HTTP forbids") {
			t.Errorf("a part with a malformed header: %s", batch.Body)
		}
		hr, accepted := httptest.NewRequest("POST", "http://localhost"+w.inFabric(base)+"/document/c", strings.NewReader(`{}`)), httptest.NewRecorder()
		hr.ProtoMajor, hr.Header = 2, http.Header{"Authorization": {"apikey " + rootKey}, asyncHeader: {"store"}, "Expect": {"100-continue"}}
		w.server.ServeHTTP(accepted, hr)
		job := accepted.Header().Get(asyncIDHeader)
		w.awaitJobs()
		w.expectAnsweredBy(owner, 202, "PUT", "/job/"+job, "")

		relayed := func(method, path, body string) *locationroute.Reply {
			return w.server.ServeForwarded(t.Context(), &locationroute.Request{Method: method, Target: w.inFabric(base + path), Host: "syd.example", Body: []byte(body),
				Header: http.Header{"Authorization": {"apikey " + rootKey}}})
		}
		// The reply to a forwarded request names the open transaction (Lease), and carries a version vector (Seen).
		if r := relayed("POST", "/transaction/begin", `{"collections":{}}`); r.Status != 201 || r.Lease == "" || len(r.Seen) == 0 {
			t.Errorf("a transaction of another location: %+v", r)
		}
		if r := relayed("GET", "/collection/here/count", ""); r.Status != 404 {
			t.Errorf("another location sees a local collection: %s", r.Body)
		}
		for _, name := range allMachines {
			w.server = w.gateway(name)
			w.expectAnsweredBy(name, 421, "GET", "/document/c/a", "", peer.RelayHeader, "1") // only the owner may send this header, not a client
		}
	})
}

func TestMovesFailNoShortRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		var writers sync.WaitGroup
		var done atomic.Bool
		var written atomic.Int64
		write := func() {
			if got := w.sendUnchecked("POST", base+"/document/c", `{}`); got.Code != 202 {
				t.Errorf("%d %s", got.Code, got.Body)
			}
			written.Add(1)
		}
		for range 3 {
			writers.Go(func() {
				for !done.Load() {
					write()
					time.Sleep(time.Millisecond)
				}
			})
		}
		for i := range 12 {
			write()
			w.moveFabric([]string{followerB, followerC, owner}[i%3], false)
		}
		done.Store(true)
		writers.Wait()
		if n, _ := field(t, w.good(200, "GET", base+"/collection/c/count", ""), "count").Int64(); n != written.Load() {
			t.Errorf("%d documents after %d writes", n, written.Load())
		}
	})
}

// Open transactions, cursors and leases block the move of a fabric to another machine. A move closes WebSockets, and keeps
// transaction outcomes, query settings and function logs.
func TestFabricMoveWithOpenClientState(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.moveFabric(followerB, false)
		wantBusy := func(with string) {
			if err := w.tryMove(followerC, false); err == nil || !strings.Contains(err.Error(), "has open transactions") {
				t.Fatalf("a move with %s: %v", with, err)
			}
		}
		transaction := w.openTransaction()
		wantBusy("a transaction")
		w.good(200, "PUT", base+"/transaction/"+transaction, "")
		cursor := field(t, w.good(201, "POST", base+"/cursor", `{"query":"FOR i IN 1..9 RETURN i","batchSize":1}`), "id").Str()
		wantBusy("a cursor")
		w.good(202, "DELETE", base+"/cursor/"+cursor, "")
		w.good(202, "POST", base+"/streams/s?global=false", "")
		w.good(200, "PUT", base+"/streams/s/subscriptions/a", `{}`)
		producer := w.openSocket(w.listen(), "producer/persistent/demo/c8local.shop/s?")
		sendText(t, producer, `{"payload":"YQ=="}`)
		id := field(t, receiveJSON(t, producer), "messageId").Str()
		lease := field(t, w.good(200, "POST", base+"/streams/s/subscriptions/a/pull?wait=60", ""), "lease").Str()
		wantBusy("pulled messages")
		w.good(200, "POST", base+"/streams/s/subscriptions/a/ack", `{"lease":"`+lease+`","ids":["`+id+`"]}`)
		w.good(200, "PUT", base+"/query/properties", `{"slowQueryThreshold":77}`)
		w.deploy("hello", `export default () => console.log('before the move')`, `,"public":true`)
		w.sendUnchecked("GET", base+"/web/hello", "")

		closed := producer.CloseRead(t.Context())
		w.moveFabric(followerC, false)
		<-closed.Done()
		w.good(200, "PUT", base+"/transaction/"+transaction, "")
		for path, want := range map[string]string{"/query/properties": ":77", "/functions/hello/logs": "before the move"} {
			if got := w.call("GET", base+path, ""); !strings.Contains(got.body, want) {
				t.Errorf("%s after a move: %s", path, got.body)
			}
		}
	})
}

func TestRequestsThatWaitDuringAMove(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := startMachines(t, []string{owner})
		w.open("demo", "shop")
		w.shop = "shop"
		routes, shop := w.server.Service().Routes, machineroute.Fabric{Tenant: "demo", Name: w.shop}
		w.good(202, "POST", base+"/streams/s", "")
		var requests sync.WaitGroup
		requests.Go(func() { w.good(200, "GET", base+"/streams/s/messages?wait=60", "") })
		sleep := func(padding int) *Recorder {
			reply := NewRecorder()
			requests.Go(func() {
				hr, _ := http.NewRequest("POST", "http://localhost"+w.inFabric(base)+"/cursor", strings.NewReader(`{"query":"RETURN SLEEP(50)"}`+strings.Repeat(" ", padding)))
				hr.Header.Set("Authorization", "apikey "+rootKey)
				w.server.ServeHTTP(reply, hr)
			})
			return reply
		}
		asCommand, slow := sleep(0), sleep(MaxShortBodyBytes)
		synctest.Wait()
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := routes.Drain(ctx, shop, true)
		if requests.Wait(); err != nil || time.Since(began) != time.Second || !slow.Broken() {
			t.Errorf("a forced drain took %s: %v; the query got %s", time.Since(began), err, slow.Text())
		}
		if asCommand.Status() != http.StatusServiceUnavailable || !strings.Contains(asCommand.Text(), "has written nothing") {
			t.Errorf("the command got %s", asCommand.Text())
		}
		time.AfterFunc(10*time.Second, func() { routes.Set(shop, machineroute.Owner) })
		w.good(504, "POST", base+"/collection", `{"name":"c"}`, "Selvedge-Deadline", "1s")
		w.good(200, "POST", base+"/collection", `{"name":"c"}`) // the default deadline begins after the move
	})
}
