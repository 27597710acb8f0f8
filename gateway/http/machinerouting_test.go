package http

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

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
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
	if m := w.lastHop.Load(); m != nil {
		answered = m.server
	}
	if answered != w.machines[machine].server {
		w.t.Errorf("%s %s %q: want the answer of machine %q", method, path, header, machine)
	}
}

func TestWhichMachineAnswers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.settles.Store(true) // durable writes count as replicated everywhere
		for _, spec := range []string{`"c"`, `"bank","strong":true`, `"fast","allowAsync":true`, `"agreed","consistency":"stable"`} {
			w.good(200, "POST", base+"/collection", `{"name":`+spec+`}`)
		}
		w.deploy("hello", `export default () => 1`, `,"public":true`)
		session := w.call("POST", base+"/document/c", `{"_key":"a"}`).header.Get(sessionHeader)
		const wrongPassword = "Basic cm9vdDp4"
		for _, runner := range []string{machineroute.Owner, "b", "c"} {
			w.moveFabric(runner, true)
			w.expectAnsweredBy("c", 200, "GET", "/document/c/a", "", sessionHeader, session)
			w.expectAnsweredBy("c", 404, "GET", "/document/c/b", "", "Selvedge-Consistency", "eventual")
			w.expectAnsweredBy("c", 200, "PUT", "/document/c?onlyget=true", `["a"]`)
			w.expectAnsweredBy(runner, 202, "POST", "/document/c", `{"text":"`+strings.Repeat("x", 2*maxShortBodyBytes)+`"}`)
			w.expectAnsweredBy("c", 201, "POST", "/cursor", `{"query":"RETURN 1"}`)
			w.expectAnsweredBy(runner, 200, "POST", "/web/hello", "{}", "Authorization", wrongPassword)
			w.expectAnsweredBy(runner, 200, "GET", "/document/c/a", "", "Selvedge-Consistency", "bounded=1s")
			w.expectAnsweredBy(runner, 200, "GET", "/document/c/a", "", durabilityHeader, "1")
			w.expectAnsweredBy(runner, 400, "GET", "/document/c/a", "", sessionHeader, "?")
			w.expectAnsweredBy(runner, 200, "GET", "/document/c/a", "", transactionHeader, w.openTransaction())
			for _, collection := range []string{"bank", "fast", "agreed", "missing"} {
				w.expectAnsweredBy(runner, 404, "GET", "/document/"+collection+"/a", "")
			}
			w.expectAnsweredBy(machineroute.Owner, 200, "GET", "/database/current", "")
			w.expectAnsweredBy(machineroute.Owner, 401, "GET", "/document/c/a", "", "Authorization", "apikey demo.root.wrong")
			w.expectAnsweredBy(machineroute.Owner, 401, "GET", "/document/c/a", "", "Authorization", wrongPassword)
			w.expectAnsweredBy(machineroute.Owner, 401, "GET", "/changes?ticket=wrong", "")
			w.expectAnsweredBy(machineroute.Owner, 404, "GET", "/document/c/a", "", "Authorization", "apikey other.root.secret")
		}
		w.machines["c"].cutOff.Store(true)
		w.expectAnsweredBy(machineroute.Owner, 200, "GET", "/document/c/a", "")
	})
}

func (w *world) openTransaction() string {
	return field(w.t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{}}`), "result.id").Str()
}

func TestRequestsWithoutAConnectionReachTheDelegate(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.moveFabric("b", false)
		owner := w.machines[machineroute.Owner].server
		w.server = owner
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(200, "POST", base+"/collection", `{"name":"here","isLocal":true}`)
		batch := w.sendUnchecked("POST", base+"/batch", "--x\r\n\r\nPOST /document/c\r\n\r\n{\"_key\":\"a\"}\r\n--x\r\n\r\nGET /document/c/a\r\n--x--")
		if batch.Header().Get("X-C8-Errors") != "0" {
			t.Errorf("a batch: %s", batch.Body)
		}
		if batch = w.sendUnchecked("POST", base+"/batch", "--x\r\n\r\nPOST /collection\r\nA b: c\r\n\r\n{}\r\n--x--"); !strings.Contains(batch.Body.String(), "HTTP forbids") {
			t.Errorf("a part with a malformed header: %s", batch.Body)
		}
		hr, accepted := httptest.NewRequest("POST", "http://localhost"+base+"/document/c", strings.NewReader(`{}`)), httptest.NewRecorder()
		hr.ProtoMajor, hr.Header = 2, http.Header{"Authorization": {"apikey " + rootKey}, asyncHeader: {"store"}, "Expect": {"100-continue"}}
		owner.ServeHTTP(accepted, hr)
		job := accepted.Header().Get(asyncIDHeader)
		owner.jobs.Wait()
		w.expectAnsweredBy(machineroute.Owner, 202, "PUT", "/job/"+job, "")

		relayed := func(method, path, body string) *locationroute.Reply {
			return owner.ServeForwarded(t.Context(), &locationroute.Request{Method: method, Target: base + path, Host: "syd.example", Body: []byte(body),
				Header: http.Header{"Authorization": {"apikey " + rootKey}}})
		}
		// The reply to a forwarded request names the open transaction (Lease), and carries a version vector (Seen).
		if r := relayed("POST", "/transaction/begin", `{"collections":{}}`); r.Status != 201 || r.Lease == "" || len(r.Seen) == 0 {
			t.Errorf("a transaction of another location: %+v", r)
		}
		if r := relayed("GET", "/collection/here/count", ""); r.Status != 404 {
			t.Errorf("another location sees a local collection: %s", r.Body)
		}
		for name, m := range w.machines {
			w.server = m.server
			w.expectAnsweredBy(name, 421, "GET", "/document/c/a", "", peer.RelayHeader, "1") // only the owner may send this header, not a client
		}
	})
}

func TestMovesFailNoShortRequest(t *testing.T) {
	t.Parallel() // in real time, because writers race with the moves without a pause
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
			}
		})
	}
	for i := range 12 {
		write()
		w.moveFabric([]string{"b", "c", machineroute.Owner}[i%3], false)
	}
	done.Store(true)
	writers.Wait()
	if n, _ := field(t, w.good(200, "GET", base+"/collection/c/count", ""), "count").Int64(); n != written.Load() {
		t.Errorf("%d documents after %d writes", n, written.Load())
	}
}

// Open transactions, cursors and leases block the move of a fabric to another machine. A move closes WebSockets, and keeps
// transaction outcomes, query settings and function logs.
func TestFabricMoveWithOpenClientState(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.moveFabric("b", false)
		wantBusy := func(with string) {
			if err := w.machines["b"].routes.Drain(t.Context(), worldFabric, false); !errors.Is(err, machineroute.ErrBusy) {
				t.Fatalf("a drain with %s: %v", with, err)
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
		producer := w.openSocket(w.listen(), "producer/persistent/demo/c8local._system/s?")
		sendText(t, producer, `{"payload":"YQ=="}`)
		id := field(t, receiveJSON(t, producer), "messageId").Str()
		lease := field(t, w.good(200, "POST", base+"/streams/s/subscriptions/a/pull?wait=60", ""), "lease").Str()
		wantBusy("pulled messages")
		w.good(200, "POST", base+"/streams/s/subscriptions/a/ack", `{"lease":"`+lease+`","ids":["`+id+`"]}`)
		w.good(200, "PUT", base+"/query/properties", `{"slowQueryThreshold":77}`)
		w.deploy("hello", `export default () => console.log('before the move')`, `,"public":true`)
		w.sendUnchecked("GET", base+"/web/hello", "")

		closed := producer.CloseRead(t.Context())
		w.moveFabric("c", false)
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
		w := limitedWorld(t, api.Limits{})
		routes := machineroute.NewTable(machineroute.Config{Clock: w.config.Env.Clock})
		w.server.service.Routes = routes
		w.good(202, "POST", base+"/streams/s", "")
		var requests sync.WaitGroup
		requests.Go(func() { w.good(200, "GET", base+"/streams/s/messages?wait=60", "") })
		sleep := func(padding int) *recorder {
			reply := &recorder{header: http.Header{}, limit: 1 << 10}
			requests.Go(func() {
				hr, _ := http.NewRequest("POST", "http://localhost"+base+"/cursor", strings.NewReader(`{"query":"RETURN SLEEP(50)"}`+strings.Repeat(" ", padding)))
				hr.Header.Set("Authorization", "apikey "+rootKey)
				w.server.ServeHTTP(reply, hr)
			})
			return reply
		}
		asCommand, slow := sleep(0), sleep(maxShortBodyBytes)
		synctest.Wait()
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := routes.Drain(ctx, worldFabric, true)
		if requests.Wait(); err != nil || time.Since(began) != time.Second || !slow.broken.Load() {
			t.Errorf("a forced drain took %s: %v; the query got %s", time.Since(began), err, slow.body)
		}
		if asCommand.status != http.StatusServiceUnavailable || !strings.Contains(string(asCommand.body), "has written nothing") {
			t.Errorf("the command got %s", asCommand.body)
		}
		time.AfterFunc(10*time.Second, func() { routes.Set(worldFabric, machineroute.Owner) })
		w.good(504, "POST", base+"/collection", `{"name":"c"}`, "Selvedge-Deadline", "1s")
		w.good(200, "POST", base+"/collection", `{"name":"c"}`) // the default deadline begins after the move
	})
}
