package http_test

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

const ownMessages = `{"collections":{"*":["read","write"]},"workers":{"*":["read","run"]},"rows":{"orders":"d.owner == @user"},"fields":{"*":{"hide":["pin"]}}}`

func wantMessageValues(t *testing.T, reply value.Value, want string) {
	t.Helper()
	var got []string
	for _, m := range field(t, reply, "result").Items() {
		got = append(got, field(t, m, "value").String())
	}
	if strings.Join(got, " ") != want {
		t.Errorf("got the messages %s, want %s", got, want)
	}
}

func TestRulesApplyToPublishing(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", ordersStream, "")
		ann := w.caller("ann", ownMessages)
		w.caller("fixed", `{"collections":{"orders":["write"]},"rows":{"orders":"d.owner == 'ann'"},"fields":{"orders":{"change":["owner"]}}}`)
		w.deploy("send", `export default (event, db) => { db.publish('orders', event) }`, `,"roles":["fixed"]`)
		w.deploy("forward", `export default (event, db) => { db.publish('orders', event) }`, `,"runAs":"caller"`)
		const own = `{"owner":"ann"}`
		forbidden := []string{`{"owner":"bob"}`, `{"owner":"ann","pin":1}`, `{}`}
		for _, path := range []struct {
			status     int
			path, body string
		}{
			{202, "/streams/orders/publish", "VALUE"},
			{202, "/streams/orders/messages", `[{"value":VALUE}]`},
			{202, "/batch/atomic", `{"operations":[{"op":"publish","stream":"orders","value":VALUE}]}`},
			{201, "/cursor", `{"query":"INSERT @m INTO orders","bindVars":{"m":VALUE}}`},
			{200, "/functions/forward/call", "VALUE"},
			{200, "/functions/send/call", "VALUE"},
		} {
			w.good(path.status, "POST", base+path.path, strings.Replace(path.body, "VALUE", own, 1), ann...)
			for _, message := range forbidden {
				if got := w.sendUnchecked("POST", base+path.path, strings.Replace(path.body, "VALUE", message, 1), ann...); !strings.Contains(got.Body.String(), "may not") {
					t.Errorf("%s with %s: %d %s", path.path, message, got.Code, got.Body)
				}
			}
		}
		id := field(t, field(t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{"write":["orders"]}}`, ann...), "result"), "id").Str()
		w.good(403, "POST", ordersStream+"/publish", forbidden[0], append(ann, transactionHeader, id)...)
		w.good(202, "POST", ordersStream+"/publish", own, append(ann, transactionHeader, id)...)
		w.good(200, "PUT", base+"/transaction/"+id, "", ann...)
		address := w.listen()
		for _, message := range append(forbidden, own) {
			socket, _ := w.dialStream(address, "producer", "", ann)
			_ = socket.Write(t.Context(), websocket.MessageText, []byte(`{"payload":"`+base64.StdEncoding.EncodeToString([]byte(message))+`"}`))
			if _, answer, err := socket.Read(t.Context()); err != nil || strings.Contains(string(answer), `"ok"`) != (message == own) {
				t.Errorf("the frame with %s: %s, %v", message, answer, err)
			}
		}
		if got := field(t, w.good(200, "GET", ordersStream+"/messages", ""), "result"); got.Len() != 8 {
			t.Errorf("the stream has %s, want 8 messages", got)
		}
		w.good(200, "PUT", ordersStream+"?compact=true", "")
		w.expectStatus(403, [][3]string{
			{"POST", ordersStream + "/publish?key=bob", own},
			{"POST", base + "/cursor", `{"query":"INSERT {owner: 'ann', k: 'bob'} INTO orders OPTIONS {keyField: 'k'}"}`},
		}, ann...)
	})
}

func TestRulesApplyToReading(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", ordersStream, "")
		ann, bob := w.caller("ann", ownMessages), w.caller("bob", ownMessages)
		w.good(200, "PUT", ordersStream+"/subscriptions/mail", `{"type":"shared"}`)
		w.good(202, "POST", ordersStream+"/messages", `[{"value":{"owner":"bob"}},{"value":{"owner":"ann","n":1,"pin":7}},{"value":{"owner":"ann","n":2}},{"value":3}]`)
		const first, second, mine = `{"n":1,"owner":"ann"}`, `{"n":2,"owner":"ann"}`, ordersStream + "/subscriptions/mine"
		wantMessageValues(t, w.good(200, "GET", ordersStream+"/messages", "", ann...), first+" "+second)
		wantMessageValues(t, w.good(200, "GET", ordersStream+"/messages?after=latest-1", "", ann...), second)
		wantMembers(t, w.good(200, "GET", base+"/collection/orders/count", "", ann...), map[string]string{"count": "2"})
		wantMembers(t, field(t, w.good(200, "PUT", mine, `{"after":"latest-2","type":"shared"}`, ann...), "result"), map[string]string{"backlog": "2", "private": "true"})
		wantMembers(t, field(t, w.good(200, "POST", mine+"/seek", `{"after":"earliest","dryRun":true}`, ann...), "result"), map[string]string{"backlog": "2"})
		wantMembers(t, w.good(200, "GET", ordersStream+"/subscriptions", "", ann...), map[string]string{"result": `["mine"]`})
		w.good(200, "POST", mine+"/seek", `{"after":"earliest"}`, ann...)
		pulled := w.good(200, "POST", mine+"/pull?limit=1", "", ann...)
		wantMessageValues(t, pulled, first)
		lease, id := field(t, pulled, "lease").Str(), field(t, field(t, pulled, "result").Items()[0], "id").Str()
		w.expectStatus(403, consumingCalls("mine", lease, id), bob...)
		w.expectStatus(403, consumingCalls("mine", lease, id))
		sibling, err := w.access.CreateKey(t.Context(), "demo", "ann", "sibling", "")
		if err != nil {
			t.Fatal(err)
		}
		w.expectStatus(403, consumingCalls("mine", lease, id), "Authorization", "apikey "+sibling)
		w.expectStatus(403, append(consumingCalls("mail", lease, id), [][3]string{
			{"POST", ordersStream + "/clearbacklog/mail", ""},
			{"DELETE", ordersStream + "/subscriptions/mail", ""},
			{"PUT", mine, `{"private":false}`},
			{"PUT", mine + "2", `{"scope":"global"}`},
			{"PUT", mine + "2", `{"attempts":1,"deadLetter":"other"}`},
			{"GET", ordersStream + "/rooms/r", ""},
			{"POST", ordersStream + "/rooms/r", first},
			{"GET", base + "/export/orders", ""},
		}...), ann...)

		// The lease keeps the subscription running, with a message that it has read for the earlier role.
		w.good(200, "PUT", base+"/role/ann", `{"rows":{"orders":"d.owner == 'eve'"}}`)
		w.good(202, "POST", ordersStream+"/publish", `{"owner":"eve"}`)
		wantMessageValues(t, w.good(200, "POST", mine+"/pull?wait=20", "", ann...), `{"owner":"eve"}`)
		if got := field(t, w.good(200, "POST", ordersStream+"/subscriptions/mail/pull", ""), "result"); got.Len() != 5 {
			t.Errorf("the other subscription delivers %s", got)
		}
	})
}

func TestEditingRetainedMessagesNeedsTheRightToPublish(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", ordersStream, "")
		root := &api.Call{Tenant: "demo", FabricName: "_system", Fabric: w.fabric("_system")}
		retained := api.Publication{Stream: "orders", Retain: true, StreamMessage: api.StreamMessage{Key: "k", Payload: []byte("1")}}
		if err := api.StreamsOf(w.server.Service()).PublishAll(t.Context(), root, []api.Publication{retained}); err != nil {
			t.Fatal(err)
		}
		edits := [][3]string{{"PATCH", base + "/document/orders-retained/k", `{"value":2}`}, {"POST", base + "/document/orders-retained", `{"key":"x"}`}}
		w.expectStatus(403, edits, w.caller("ann", `{"collections":{"*":["read","write"],"orders":["read"]}}`)...)
		w.expectStatus(202, edits, w.caller("bob", `{"collections":{"*":["read","write"]}}`)...)
	})
}

func TestWildcardRulesCloseStreams(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", ordersStream, "")
		address := w.listen()
		for name, rules := range map[string]string{"ann": `"rows":{"*":"d.secret != true"}`, "bob": `"fields":{"*":{"hide":["pin"]}}`} {
			caller := w.caller(name, `{"fabric":["read","write"],`+rules+`}`)
			w.expectStatus(403, [][3]string{
				{"GET", ordersStream + "/messages", ""},
				{"PUT", ordersStream + "/subscriptions/mine", `{}`},
				{"POST", ordersStream + "/publish", `{}`},
				{"POST", base + "/cursor", `{"query":"INSERT {} INTO orders"}`},
			}, caller...)
			for kind, rest := range map[string]string{"producer": "", "reader": "", "consumer": "/mine"} {
				if _, status := w.dialStream(address, kind, rest, caller); status != 403 {
					t.Errorf("%s: a %s gets the status %d", rules, kind, status)
				}
			}
		}
	})
}
