package http_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const (
	ordersStream  = base + "/streams/orders"
	readsOrders   = `{"collections":{"orders":["read"]}}`
	writesOrders  = `{"collections":{"orders":["read","write"]}}`
	managesOrders = `{"collections":{"orders":["admin"]}}`
)

// recreateRootSubscription restores root's subscription for the permission matrix test, which does not detect the removal of a local subscription.
func recreateRootSubscription(m *matrix, _ *matrixCaller) string {
	m.sendUnchecked("PUT", base+"/streams/news/subscriptions/mail", `{"type":"shared"}`)
	return ""
}

// dialStream opens a WebSocket of the stream orders as a caller. The socket is nil when the status is not 101.
func (w *world) dialStream(address, kind, rest string, caller []string) (*websocket.Conn, int) {
	w.t.Helper()
	url := "ws://" + address + "/_ws/ws/v2/" + kind + "/persistent/demo/c8global._system/orders" + rest
	socket, reply, err := websocket.Dial(w.t.Context(), url, &websocket.DialOptions{HTTPHeader: http.Header{caller[0]: {caller[1]}}})
	if reply == nil {
		w.t.Fatal(err)
	}
	if socket != nil {
		w.t.Cleanup(func() { _ = socket.CloseNow() })
	}
	return socket, reply.StatusCode
}

// managingCalls are the requests that move, change or remove a subscription of the stream orders.
func managingCalls(name string) [][3]string {
	path := ordersStream + "/subscriptions/" + name
	return [][3]string{
		{"POST", path + "/seek", `{"after":"earliest"}`},
		{"POST", ordersStream + "/clearbacklog/" + name, ""},
		{"POST", base + "/streams/clearbacklog/" + name, ""},
		{"PUT", path, `{"retryDelay":7}`},
		{"DELETE", ordersStream + "/subscription/" + name, ""},
		{"DELETE", base + "/streams/subscription/" + name, ""},
		{"DELETE", path, ""},
	}
}

// consumingCalls are the requests of a consumer that has a lease.
func consumingCalls(name, lease, id string) [][3]string {
	path, held := ordersStream+"/subscriptions/"+name, `"lease":"`+lease+`","ids":["`+id+`"]`
	return [][3]string{
		{"POST", path + "/pull", ""},
		{"POST", path + "/extend", `{"lease":"` + lease + `"}`},
		{"POST", path + "/ack", `{` + held + `}`},
		{"POST", base + "/batch/atomic", `{"operations":[{"op":"ack","stream":"orders","subscription":"` + name + `",` + held + `}]}`},
	}
}

// expectStatus sends each request, and reports those that get another status. It does not use call, because the OpenAPI
// document omits some routes of the compatible API.
func (w *world) expectStatus(status int, calls [][3]string, caller ...string) {
	w.t.Helper()
	for _, c := range calls {
		hr, reply := httptest.NewRequest(c[0], "http://localhost"+c[1], strings.NewReader(c[2])), httptest.NewRecorder()
		hr.Header.Set("Authorization", "apikey "+rootKey)
		for i := 0; i < len(caller); i += 2 {
			hr.Header.Set(caller[i], caller[i+1])
		}
		if w.server.ServeHTTP(reply, hr); reply.Code != status {
			w.t.Errorf("%s %s: status %d, want %d: %s", c[0], c[1], reply.Code, status, reply.Body)
		}
	}
}

func TestOnlyCreatorsAndAdminsManageSubscriptions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, scope := range []string{"local", "global"} {
			w := newWorld(t)
			w.good(202, "POST", ordersStream, "")
			ann, writer, admin := w.caller("ann", readsOrders), w.caller("bob", writesOrders), w.caller("eve", managesOrders)
			ticket := []string{"Authorization", "Bearer " + field(t, w.good(201, "POST", base+"/ticket", `{"roles":["ann"]}`), "token").Str()}
			declaration := `{"type":"shared","scope":"` + scope + `"}`
			w.good(200, "PUT", ordersStream+"/subscriptions/mail", declaration)
			w.good(202, "POST", ordersStream+"/publish", "1")
			for _, caller := range [][]string{ann, writer, ticket} {
				w.expectStatus(403, append(managingCalls("mail"), [3]string{"POST", base + "/streams/clearbacklog", ""}), caller...)
			}
			// A read-only caller can repeat the same declaration, and consume.
			w.good(200, "PUT", ordersStream+"/subscriptions/mail", declaration, ann...)
			w.good(200, "POST", ordersStream+"/subscriptions/mail/seek", `{"after":"latest","dryRun":true}`, ann...)
			if got := w.good(200, "POST", ordersStream+"/subscriptions/mail/pull?wait=20", "", ann...); field(t, got, "result").Len() != 1 {
				t.Errorf("%s: the reader pulled %s", scope, got)
			}
			for _, manager := range [][]string{ticket, admin} {
				w.good(200, "PUT", ordersStream+"/subscriptions/own", declaration, ticket...)
				w.good(200, "PUT", ordersStream+"/subscriptions/own", `{"ackTimeout":9000}`, admin...) // does not change the recorded creator
				w.expectStatus(403, managingCalls("own"), ann...)
				w.expectStatus(200, managingCalls("own"), manager...)
			}
		}
	})
}

func TestSocketsDoNotChangeSubscriptionsOfOthers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(202, "POST", ordersStream, "")
		ann := w.caller("ann", readsOrders)
		w.good(200, "PUT", ordersStream+"/subscriptions/mail", `{"type":"shared","attempts":3}`)
		for _, c := range []struct {
			query  string
			status int
		}{{"maxRedeliverCount=1", 403}, {"subscriptionType=Failover", 403}, {"subscriptionType=Shared", 101}} {
			if _, status := w.dialStream(address, "consumer", "/mail?"+c.query, ann); status != c.status {
				t.Errorf("%s: status %d, want %d", c.query, status, c.status)
			}
		}
		if got := w.good(200, "GET", ordersStream+"/backlog", "").String(); !strings.Contains(got, `"attempts":3`) || !strings.Contains(got, `"shared"`) {
			t.Errorf("the subscription changed: %s", got)
		}
	})
}

func TestPrivateSubscriptions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, scope := range []string{"local", "global"} {
			w := newWorld(t)
			w.good(202, "POST", ordersStream, "")
			ann, bob := w.caller("ann", readsOrders), w.caller("bob", writesOrders)
			w.good(200, "PUT", ordersStream+"/subscriptions/mail", `{"type":"shared","private":true,"scope":"`+scope+`"}`, ann...)
			w.good(202, "POST", ordersStream+"/publish", "1")
			got := w.good(200, "POST", ordersStream+"/subscriptions/mail/pull?wait=20", "", ann...)
			calls := consumingCalls("mail", field(t, got, "lease").Str(), pluck(t, field(t, got, "result"), "id")[0])
			w.expectStatus(403, calls, bob...)
			if _, status := w.dialStream(w.listen(), "consumer", "/mail", bob); status != 403 {
				t.Errorf("%s: a WebSocket of another caller gets the status %d", scope, status)
			}
			w.expectStatus(200, calls[:3], ann...)
		}
	})
}

// No caller, not even root, can consume or manage the subscription of a function or pipeline.
func TestFunctionAndPipelineSubscriptionsAreReserved(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, global := range []string{"true", "false"} {
			w := newWorld(t)
			w.good(202, "POST", ordersStream+"?global="+global, "")
			w.deploy("count", "export default () => { throw new Error('later') }", `,"stream":"orders","attempts":100`) // so that its message stays
			name := field(t, w.good(200, "GET", ordersStream+"/subscriptions", ""), "result").Items()[0].Str()
			id := field(t, w.good(202, "POST", ordersStream+"/publish", "1"), "result").Str()
			time.Sleep(time.Second) // the function has had its turn
			calls := append(consumingCalls(name, "1", id), managingCalls(name)...)
			for _, caller := range [][]string{w.caller("ann", readsOrders), {"Authorization", "apikey " + rootKey}} {
				w.expectStatus(403, calls, caller...)
				w.expectStatus(200, [][3]string{{"POST", base + "/streams/clearbacklog", ""}}, caller...) // skips the function's subscription
				if _, status := w.dialStream(w.listen(), "consumer", "/"+name, caller); status != 403 {
					t.Errorf("a WebSocket gets the status %d", status)
				}
				for _, reserved := range []string{"function:next:1", "mqtt:lamp:0123456789ab"} {
					w.bad(403, 11, "PUT", ordersStream+"/subscriptions/"+reserved, "", caller...)
				}
			}
			if got := w.good(200, "GET", ordersStream+"/backlog", "").String(); !strings.Contains(got, `"backlog":1`) {
				t.Errorf("the function lost its message: %s", got)
			}
		}
		w := newWorld(t)
		const program = `{"text":"CREATE STREAM orders (sum DOUBLE); INSERT INTO sums SELECT sum FROM orders;"}`
		w.good(200, "PUT", base+"/pipelines/total", program)
		w.expectStatus(412, append(managingCalls("pipeline-total"), consumingCalls("pipeline-total", "1", "1")...))
		// A pipeline does not adopt a subscription that a reader has created under the pipeline's name.
		w.good(200, "PUT", ordersStream+"/subscriptions/pipeline-next", `{"scope":"global","type":"shared"}`, w.caller("ann", readsOrders)...)
		w.expectStatus(400, [][3]string{{"PUT", base + "/pipelines/next", program}})
	})
}

func TestNonAdminsCannotExhaustSubscriptionLimit(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, scope := range []string{"local", "global"} {
			w := limitedWorld(t, api.Limits{Streams: api.StreamLimits{Subscriptions: 10}})
			w.good(202, "POST", ordersStream, "")
			var counts []int
			for i, caller := range [][]string{w.caller("ann", readsOrders), w.caller("bob", readsOrders), w.caller("kim", writesOrders), nil} {
				n := 0
				for w.call("PUT", fmt.Sprint(ordersStream, "/subscriptions/s", i, "-", n), `{"scope":"`+scope+`","type":"shared"}`, caller...).status == 200 {
					n++
				}
				counts = append(counts, n)
			}
			if fmt.Sprint(counts) != "[10 1 0 1]" {
				t.Errorf("%s: three callers without admin and then root created %v subscriptions", scope, counts)
			}
		}
	})
}

func TestPutKeepsOmittedSettings(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, scope := range []string{"local", "global"} {
			w := newWorld(t)
			w.good(202, "POST", ordersStream+"?retention=30d", "")
			const mail = ordersStream + "/subscriptions/mail"
			ann := w.caller("ann", readsOrders)
			created := w.good(200, "PUT", mail, `{"scope":"`+scope+`","type":"shared","ackTimeout":5000,"retryDelay":20,"attempts":3}`, ann...).String()
			for _, body := range []string{"", `{}`, `{"type":""}`, `{"attempts":3}`} {
				if got := w.call("PUT", mail, body, ann...).body; strings.TrimSpace(got) != created {
					t.Errorf("PUT %s gives %s, want %s", body, got, created)
				}
			}
			if got := w.call("PUT", mail, `{"retryDelay":30}`, ann...).body; strings.TrimSpace(got) != strings.Replace(created, `"retryDelay":20`, `"retryDelay":30`, 1) {
				t.Errorf("after a change of retryDelay: %s", got)
			}
			if got := w.call("PUT", mail, `{"attempts":0}`, ann...); got.status != 200 || strings.Contains(got.body, "deadLetter") {
				t.Errorf("without attempts: %s", got.body)
			}
			w.expectStatus(400, [][3]string{{"PUT", mail, `{"type":1}`}, {"PUT", mail, `{"attempts":"3"}`}, {"PUT", mail, `[]`}, {"PUT", ordersStream, `{"retention":"1d"}`}})
			for _, c := range [][2]string{{"", "30d"}, {"?compact=true", "30d"}, {"?retention=", "3d"}} {
				if got := field(t, w.good(200, "PUT", ordersStream+c[0], ""), "result.retention").Str(); got != c[1] {
					t.Errorf("PUT of the stream with %q: the retention is %s, want %s", c[0], got, c[1])
				}
			}
		}
	})
}

func TestWriteOnlyCallerCanPublishButNotConsume(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(202, "POST", ordersStream, "")
		w.good(200, "PUT", ordersStream+"/subscriptions/mail", "")
		id := field(t, w.good(202, "POST", ordersStream+"/publish", `"secret"`), "result").Str()
		device := w.caller("device", `{"collections":{"orders":["write"]}}`)
		publishing := [][3]string{
			{"POST", ordersStream + "/publish", "1"},
			{"POST", ordersStream + "/messages", `[{"value":2}]`},
			{"POST", base + "/batch/atomic", `{"operations":[{"op":"publish","stream":"orders","value":3}]}`},
			{"POST", ordersStream + "/rooms/hall", "1"},
		}
		query := [][3]string{{"POST", base + "/cursor", `{"query":"INSERT {n: 4} INTO orders"}`}}
		w.expectStatus(202, publishing, device...)
		w.expectStatus(201, query, device...)
		txID := field(t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{"write":["orders"]}}`, device...), "result.id").Str()
		w.expectStatus(202, publishing[:3], append(device, "x-gdn-trxid", txID)...)
		w.good(200, "PUT", base+"/transaction/"+txID, "", device...)
		producer, status := w.dialStream(address, "producer", "", device)
		if producer == nil {
			t.Fatalf("the producer gets the status %d", status)
		}
		if sendText(t, producer, `{"payload":"NQ=="}`); field(t, receiveJSON(t, producer), "result").Str() != "ok" {
			t.Error("the message of the producer was refused")
		}
		if got := field(t, w.good(200, "GET", ordersStream+"/messages", ""), "result"); got.Len() != 9 {
			t.Errorf("the stream has %d messages, want 9: %s", got.Len(), got)
		}

		reading := append(consumingCalls("mail", "1", id), [][3]string{{"GET", ordersStream + "/messages", ""}, {"GET", ordersStream + "/backlog", ""},
			{"GET", ordersStream + "/subscriptions", ""}, {"PUT", ordersStream + "/subscriptions/own", ""}, {"GET", ordersStream + "/rooms/hall", ""},
			{"GET", base + "/collection/orders/count", ""}}...)
		w.expectStatus(403, reading, device...)
		for kind, rest := range map[string]string{"reader": "", "consumer": "/mail"} {
			if _, status := w.dialStream(address, kind, rest, device); status != 403 {
				t.Errorf("a %s gets the status %d", kind, status)
			}
		}
		// Only the message of the query meets the row rule.
		limited := w.caller("limited", `{"collections":{"orders":["write"]},"rows":{"orders":"d.n == 4"}}`)
		w.expectStatus(403, publishing, limited...)
		w.expectStatus(201, query, limited...)
	})
}

func TestASubscriptionThatIsOpenByDefaultWarns(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", ordersStream, "")
		for i, body := range []string{`{}`, `{"private":false}`, `{"private":true}`, `{}`} {
			if _, warns := w.good(200, "PUT", ordersStream+"/subscriptions/mail", body).Get("warnings"); warns != (i == 0) {
				t.Errorf("request %d warns: %t", i, warns)
			}
		}
	})
}
