package http_test

import (
	"context"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// pluck returns the named string member of each object in list.
func pluck(t *testing.T, list value.Value, member string) (out []string) {
	t.Helper()
	for _, v := range list.Items() {
		out = append(out, field(t, v, member).Str())
	}
	return out
}

func TestStreams(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		if got := w.good(202, "POST", base+"/streams/orders?retention=7d", ""); field(t, got, "result.stream-id").Str() != "c8globals.orders" {
			t.Errorf("created %s", got)
		}
		w.bad(409, 1207, "POST", base+"/streams/orders", "")
		w.bad(400, 10, "POST", base+"/streams/others?retention=soon", "")
		w.good(202, "POST", base+"/streams/inbox?global=false", "")
		if got := w.good(200, "GET", base+"/streams?global=true", ""); strings.Join(pluck(t, field(t, got, "result"), "topic"), " ") != "c8globals.orders" {
			t.Errorf("the list: %s", got)
		}
		w.good(202, "POST", base+"/streams/c8globals.orders/publish?global=true&key=k", "plain text", "Content-Type", "application/json")
		published := w.good(202, "POST", base+"/streams/orders/messages", `[{"value":{"n":1},"eventTime":5},{"payload":"AAE=","key":"k","properties":{"a":"b"}}]`)
		page := w.good(200, "GET", base+"/streams/orders/messages?limit=2", "")
		if first := field(t, page, "result").Items()[0]; field(t, first, "payload").Str() != "cGxhaW4gdGV4dA==" || field(t, first, "key").Str() != "k" {
			t.Errorf("the first message: %s", first)
		}
		rest := w.good(200, "GET", base+"/streams/orders/messages?after="+field(t, page, "next").Str(), "")
		if got := pluck(t, field(t, rest, "result"), "id"); len(got) != 1 || got[0] != field(t, published, "result").Items()[1].Str() {
			t.Errorf("the rest: %s", rest)
		}
		now := w.good(200, "GET", base+"/streams/orders/messages?after=latest", "")
		if field(t, now, "result").Len() != 0 || !value.Equal(field(t, now, "next"), field(t, rest, "next")) {
			t.Errorf("after the latest: %s", now)
		}
		for _, body := range []string{`{}`, `[]`, `[{}]`, `[{"payload":"?"}]`, `[{"value":1,"properties":{"a":1}}]`, `[{"value":1,"due":"now"}]`, `[{"value":1,"valeu":2}]`} {
			w.bad(400, 10, "POST", base+"/streams/orders/messages", body)
		}
		w.bad(400, 10, "GET", base+"/streams/orders/messages?after=yesterday", "")
		w.bad(404, 1203, "POST", base+"/streams/nowhere/publish", "x")
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.bad(400, 1218, "POST", base+"/streams/c/publish", "x")
		w.good(202, "DELETE", base+"/streams/c8globals.orders?force=true", "")
		w.bad(404, 1203, "GET", base+"/streams/orders", "")
	})
}

func TestPull(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/orders", "")
		const mail = base + "/streams/orders/subscriptions/mail"
		w.bad(404, 30061, "POST", mail+"/pull", "")
		w.good(202, "POST", base+"/streams/orders/publish", "0")
		w.good(200, "PUT", mail, `{"type":"shared","attempts":1}`)
		if got := w.good(200, "POST", mail+"/pull", ""); !field(t, got, "lease").IsNull() {
			t.Errorf("a new subscription begins with the next message, not %s", got)
		}
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2},{"value":3}]`)
		got := w.good(200, "POST", mail+"/pull?limit=2", "")
		messageIDs, lease := pluck(t, field(t, got, "result"), "id"), field(t, got, "lease").Str()
		if len(messageIDs) != 2 {
			t.Fatalf("pulled %s", got)
		}
		w.bad(412, 30062, "PUT", mail, `{"type":"exclusive"}`)
		w.bad(409, 30063, "POST", mail+"/ack", `{"lease":"1","ids":["`+messageIDs[0]+`"]}`)
		w.good(200, "POST", mail+"/extend", `{"lease":"`+lease+`","seconds":60}`)
		w.bad(400, 10, "POST", mail+"/extend", `{"lease":"`+lease+`","seconds":100000}`)
		w.bad(409, 30063, "POST", mail+"/extend", `{"lease":"1"}`)
		w.bad(404, 30061, "POST", base+"/streams/orders/subscriptions/none/extend", `{"lease":"`+lease+`"}`)
		ack := `{"lease":"` + lease + `","ids":["` + messageIDs[0] + `"],"failed":["` + messageIDs[1] + `"]}`
		w.good(200, "POST", mail+"/ack", ack)
		w.good(200, "POST", mail+"/ack", `{"lease":"`+lease+`","ids":["`+messageIDs[0]+`"]}`) // a retry after a lost reply
		last := w.good(200, "POST", mail+"/pull", "")
		if got := field(t, last, "result"); got.Len() != 1 || field(t, got.Items()[0], "value").Digits() != "3" {
			t.Fatalf("the last: %s", last)
		}
		dead := w.good(200, "GET", base+"/streams/orders-mail-DLQ/messages?wait=20", "")
		if one := field(t, dead, "result").Items()[0]; field(t, one, "value").Digits() != "2" || field(t, one, "properties.ORIGIN_MESSAGE_ID").Str() != messageIDs[1] {
			t.Errorf("the dead-letter stream: %s", dead)
		}
		w.bad(412, 30062, "DELETE", mail, "")
		w.good(200, "POST", mail+"/ack", `{"lease":"`+field(t, last, "lease").Str()+`","ids":["`+pluck(t, field(t, last, "result"), "id")[0]+`"]}`)
		if names := field(t, w.good(200, "GET", base+"/streams/orders/subscriptions", ""), "result").String(); !strings.HasPrefix(names, `["`) { // existing drivers expect a list of names
			t.Errorf("subscriptions: %s", names)
		}
		if list := w.good(200, "GET", base+"/streams/orders/backlog", ""); field(t, field(t, list, "result").Items()[0], "backlog").Digits() != "0" {
			t.Errorf("the backlog: %s", list)
		}
	})
}

// A consumer declares its subscription at each start, which must not move it.
func TestRedeclaredSubscriptionKeepsPosition(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/orders", "")
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2}]`)
		const mail = base + "/streams/orders/subscriptions/mail"
		const declaration = `{"type":"shared","after":"earliest"}`
		if created := w.good(200, "PUT", mail, declaration); field(t, created, "result.backlog").Digits() != "2" {
			t.Fatalf("created %s", created)
		}
		got := w.good(200, "POST", mail+"/pull?limit=1", "")
		w.good(200, "POST", mail+"/ack", `{"lease":"`+field(t, got, "lease").Str()+`","ids":["`+pluck(t, field(t, got, "result"), "id")[0]+`"]}`)
		for _, body := range []string{declaration, `{"type":"shared","after":"latest","attempts":3}`} {
			if again := w.good(200, "PUT", mail, body); field(t, again, "result.backlog").Digits() != "1" {
				t.Errorf("%s moved it: %s", body, again)
			}
		}
	})
}

// TestRelease checks that released messages are redelivered at once, and that a release does not count as an attempt.
func TestRelease(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/orders", "")
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2}]`)
		const mail = base + "/streams/orders/subscriptions/mail"
		w.good(200, "PUT", mail, `{"attempts":1,"after":"earliest"}`)
		for range 3 {
			got := w.good(200, "POST", mail+"/pull", "")
			list := field(t, got, "result")
			if _, failed := list.Items()[0].Get("failed"); list.Len() != 2 || failed {
				t.Fatalf("pulled %s", got)
			}
			messageIDs := pluck(t, list, "id")
			release := `{"lease":"` + field(t, got, "lease").Str() + `","released":["` + strings.Join(messageIDs, `","`) + `"]}`
			w.good(200, "POST", mail+"/ack", release)
			w.good(200, "POST", mail+"/ack", release) // a retry after a lost reply
		}
	})
}

func TestReadLastNMessages(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/s", "")
		read := func(last string) string {
			t.Helper()
			return strings.Join(pluck(t, field(t, w.good(200, "GET", base+"/streams/s/messages?after=latest-"+last, ""), "result"), "key"), "")
		}
		if got := read("5"); got != "" {
			t.Errorf("an empty stream: %s", got)
		}
		for _, batch := range []string{"abc", "d", "ef", "g"} {
			list := make([]string, len(batch))
			for i := range batch {
				list[i] = `{"value":1,"key":"` + batch[i:i+1] + `"}`
			}
			w.good(202, "POST", base+"/streams/s/messages", "["+strings.Join(list, ",")+"]")
		}
		for n, all := 0, "abcdefg"; n <= 9; n++ {
			if got, want := read(strconv.Itoa(n)), all[max(0, len(all)-n):]; got != want {
				t.Errorf("the last %d: %s, want %s", n, got, want)
			}
		}
		for _, wrong := range []string{"", "x", "-1", "100001"} {
			w.bad(400, 10, "GET", base+"/streams/s/messages?after=latest-"+wrong, "")
		}
	})
}

func TestSeek(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/orders", "")
		if got := w.good(200, "GET", base+"/collection/orders", ""); !field(t, got, "isStream").Bool() {
			t.Errorf("the stream as a collection: %s", got)
		}
		const mail = base + "/streams/orders/subscriptions/mail"
		w.bad(404, 30061, "POST", mail+"/seek", `{"after":"earliest"}`)
		w.good(200, "PUT", mail, `{"type":"shared","attempts":9}`)
		messageIDs := field(t, w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2},{"value":3}]`), "result").Items()
		pull := func(want int) (lease string, first string) {
			t.Helper()
			got := w.good(200, "POST", mail+"/pull?wait=20", "")
			if n := field(t, got, "result").Len(); n != want {
				t.Fatalf("pulled %d messages, want %d: %s", n, want, got)
			}
			return field(t, got, "lease").Str(), field(t, got, "result").Items()[0].String()
		}
		lease, _ := pull(3)
		dryRun := w.good(200, "POST", mail+"/seek", `{"after":"latest","dryRun":true}`)
		if field(t, dryRun, "result.backlog").Digits() != "0" || field(t, dryRun, "result.consumers").Digits() != "1" {
			t.Errorf("the dry run gives %s", dryRun)
		}
		moved := w.good(200, "POST", mail+"/seek", `{"after":"`+messageIDs[0].Str()+`"}`)
		if field(t, moved, "result.backlog").Digits() != "2" || field(t, moved, "result.consumers").Digits() != "0" || field(t, moved, "result.attempts").Digits() != "9" {
			t.Errorf("moved: %s", moved)
		}
		w.bad(409, 30063, "POST", mail+"/ack", `{"lease":"`+lease+`","ids":["`+messageIDs[2].Str()+`"]}`)
		if _, first := pull(2); !strings.Contains(first, `"value":2`) {
			t.Errorf("after the first message comes %s", first)
		}
		for _, body := range []string{`{}`, `{"after":"yesterday"}`, `{"after":1}`, `{"after":"latest","dryrun":true}`} {
			w.bad(400, 10, "POST", mail+"/seek", body)
		}
	})
}

func TestLimitsOfStreams(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := limitedWorld(t, api.Limits{Streams: api.StreamLimits{Messages: 2, MessageBytes: 10, CallBytes: 30, Window: 5, Subscriptions: 1}})
		w.good(202, "POST", base+"/streams/s", "")
		w.bad(413, 1216, "POST", base+"/streams/s/publish", "eleven long")
		w.good(202, "POST", base+"/streams/s/publish", "ten long..")
		w.bad(400, 10, "POST", base+"/streams/s/messages", `[{"value":1},{"value":1},{"value":1}]`)
		w.good(200, "PUT", base+"/streams/s/subscriptions/a", "")
		w.bad(429, 30013, "PUT", base+"/streams/s/subscriptions/b", "")
		w.good(200, "PUT", base+"/streams/s/subscriptions/a", `{"type":"failover"}`)
		w.bad(400, 10, "POST", base+"/streams/s/subscriptions/a/pull?limit=3", "")
		w.bad(400, 10, "PUT", base+"/streams/s/subscriptions/a", `{"type":"mine"}`)
		w.bad(400, 10, "PUT", base+"/streams/s/subscriptions/a", `{"attempts":1,"deadLetter":"s"}`)
	})
}

// openSocket opens a WebSocket of a stream with a one-time password.
func (w *world) openSocket(address, path string) *websocket.Conn {
	w.t.Helper()
	otp := w.good(200, "POST", "/apid/otp", "")
	password, _ := otp.Get("otp")
	path = "ws://" + address + "/_ws/ws/v2/" + path + "otp=" + password.Str()
	s, _, err := websocket.Dial(context.Background(), path, nil)
	if err != nil {
		w.t.Fatalf("%s: %v", path, err)
	}
	w.t.Cleanup(func() { _ = s.CloseNow() })
	if _, res, err := websocket.Dial(context.Background(), path, nil); err == nil || res.StatusCode != http.StatusUnauthorized {
		w.t.Errorf("reusing the one-time password: %v", err)
	}
	return s
}

func sendText(t *testing.T, s *websocket.Conn, text string) {
	t.Helper()
	if err := s.Write(t.Context(), websocket.MessageText, []byte(text)); err != nil {
		t.Fatal(err)
	}
}

func receiveJSON(t *testing.T, s *websocket.Conn) value.Value {
	t.Helper()
	_, text, err := s.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	v, err := value.Parse(text, value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestSocketsOfStreams(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(202, "POST", base+"/streams/orders?global=false", "")
		const topic = "/persistent/demo/c8local._system/c8locals.orders"
		one := w.openSocket(address, "consumer"+topic+"/mail?subscriptionType=Shared&receiverQueueSize=1&negativeAckRedeliveryDelay=1&")
		two := w.openSocket(address, "consumer"+topic+"/mail?subscriptionType=Shared&receiverQueueSize=1&negativeAckRedeliveryDelay=1&")
		reader := w.openSocket(address, "reader"+topic+"?messageId=earliest&")
		producer := w.openSocket(address, "producer"+topic+"?")
		sendText(t, producer, `{"payload":"YQ==","context":"1","properties":{"a":"b"}}`)
		if got := receiveJSON(t, producer); field(t, got, "result").Str() != "ok" || field(t, got, "context").Str() != "1" {
			t.Fatalf("published: %s", got)
		}
		sendText(t, producer, `{"payload":5}`)
		if got := receiveJSON(t, producer); !strings.HasPrefix(field(t, got, "result").Str(), "send-error") {
			t.Errorf("published: %s", got)
		}
		sendText(t, producer, `{"payload":"Yg=="}`)
		receiveJSON(t, producer)
		a, b := receiveJSON(t, one), receiveJSON(t, two)
		if field(t, a, "payload").Str() > field(t, b, "payload").Str() {
			one, two, a, b = two, one, b, a
		}
		if field(t, a, "payload").Str() != "YQ==" || field(t, a, "properties.a").Str() != "b" || field(t, b, "payload").Str() != "Yg==" {
			t.Fatalf("received %s and %s", a, b)
		}
		for _, want := range []string{"YQ==", "Yg=="} {
			if got := receiveJSON(t, reader); field(t, got, "payload").Str() != want {
				t.Errorf("read %s, want %s", got, want)
			}
		}
		// Acknowledging another consumer's message has no effect. A negative acknowledgement of the consumer's own message redelivers it.
		sendText(t, one, `{"messageId":"`+field(t, b, "messageId").Str()+`"}`)
		sendText(t, one, `{"type":"negativeAcknowledge","messageId":"`+field(t, a, "messageId").Str()+`"}`)
		if got := receiveJSON(t, one); field(t, got, "payload").Str() != "YQ==" || field(t, got, "redeliveryCount").Digits() != "1" {
			t.Errorf("received %s again", got)
		}
		_ = two.CloseNow()
		sendText(t, one, `{"messageId":"`+field(t, a, "messageId").Str()+`"}`)
		if got := receiveJSON(t, one); field(t, got, "payload").Str() != "Yg==" {
			t.Errorf("from the consumer that vanished: %s", got)
		}
		w.good(202, "DELETE", base+"/streams/orders", "")
		if _, _, err := one.Read(t.Context()); websocket.CloseStatus(err) == -1 {
			t.Errorf("after the stream was dropped: %v", err)
		}
	})
}

func TestChangesOfACollectionAsMessages(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"people","stream":true}`)
		consumer := w.openSocket(address, "consumer/persistent/demo/c8local._system/people/subs?")
		w.good(202, "POST", base+"/document/people", `{"_key":"kim","n":1}`)
		w.good(202, "PATCH", base+"/document/people/kim", `{"n":2}`)
		w.good(202, "DELETE", base+"/document/people/kim", "")
		for i, want := range []string{`"n":1`, `"n":2`, `"_delete":true`} {
			m := receiveJSON(t, consumer)
			if op := []string{"INSERT", "UPDATE", "DELETE"}[i]; field(t, m, "properties.op").Str() != op || strings.HasPrefix(field(t, m, "publishTime").Str(), "1970") {
				t.Errorf("a message %s, want the op %s and the time of the change", m, op)
			}
			payload, err := base64.StdEncoding.DecodeString(field(t, m, "payload").Str())
			if err != nil || field(t, m, "key").Str() != "kim" || !strings.Contains(string(payload), want) {
				t.Errorf("a message %s of %s (%v), want %s", m, payload, err, want)
			}
			sendText(t, consumer, `{"messageId":"`+field(t, m, "messageId").Str()+`"}`) // the acknowledgement is ignored
		}
	})
}

// A WebSocket creates a missing stream only if its name has the prefix that the drivers of the compatible API add.
func TestWebSocketCreatesOnlyPrefixedStreams(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		consumer := w.openSocket(address, "consumer/persistent/demo/c8local._system/c8locals.fresh/mail?")
		producer := w.openSocket(address, "producer/persistent/demo/c8local._system/c8locals.fresh?")
		sendText(t, producer, `{"payload":"test"}`)
		if got := receiveJSON(t, consumer); field(t, got, "payload").Str() != "test" {
			t.Errorf("received %s", got)
		}
		if got := w.good(200, "GET", base+"/streams/fresh", ""); field(t, got, "result.local").Bool() != true {
			t.Errorf("the stream %s", got)
		}
		otp := w.good(200, "POST", "/apid/otp", "")
		unprefixed := "ws://" + address + "/_ws/ws/v2/producer/persistent/demo/c8global._system/typo?otp=" + field(t, otp, "otp").Str()
		if _, res, err := websocket.Dial(t.Context(), unprefixed, nil); err == nil || res.StatusCode != http.StatusNotFound {
			t.Errorf("a name without c8globals. must not create a stream: %v", err)
		}
	})
}

func TestPublishConvertsOnlyText(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/s", "")
		for _, c := range []struct{ contentType, body, want string }{
			{"application/octet-stream", "\xff\xfe\x00\xd8", `"payload":"//4A2A=="`},
			{"application/json", "\xfe\xff\x01", `"payload":"/v8B"`},
			{"", "\xef\xbb\xbf\x00", `"payload":"77u/AA=="`},
			{"", "\xff\xfe7\x00", `"value":7`},
			{"Text/Plain", "\xff\xfea\x00", `"payload":"YQ=="`},
			{"application/yaml; charset=utf-8", "\ufeffa", `"payload":"YQ=="`},
		} {
			for _, async := range []string{"", "true"} {
				last := field(t, w.good(200, "GET", base+"/streams/s/messages?after=latest", ""), "next").Str()
				w.sendUnchecked("POST", base+"/streams/s/publish", c.body, "Content-Type", c.contentType, asyncHeader, async)
				synctest.Wait()
				wantText(t, w.good(200, "GET", base+"/streams/s/messages?after="+last, ""), c.want)
			}
		}
	})
}

func TestLooselyTypedStreamInput(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const mail = base + "/streams/s/subscriptions/mail"
		w.good(202, "POST", base+"/streams/s", "")
		w.good(200, "PUT", mail, `{"type":"shared","retryDelay":1}`)
		w.good(202, "POST", base+"/streams/s/messages", `[{"value":1,"key":42}]`)
		got := w.good(200, "POST", mail+"/pull?wait=1", "")
		if !strings.Contains(got.String(), `"key":"42"`) {
			t.Errorf("a numeric key: %s", got)
		}
		failed := `{"lease":"` + field(t, got, "lease").Str() + `","failed":["` + pluck(t, field(t, got, "result"), "id")[0] + `"],"delay":`
		w.good(200, "POST", mail+"/ack", failed+`"5000"}`)
		if got := w.good(200, "POST", mail+"/pull?wait=3", ""); field(t, got, "result").Len() != 0 {
			t.Errorf("during the delay: %s", got)
		}
		w.bad(400, 10, "PUT", base+"/streams/s?retention=7d", `{"compact":true}`)
		if got := w.good(200, "PUT", base+"/streams/s?retention=7d", `{"compact":false}`); field(t, got, "result.compact").Bool() || field(t, got, "warnings").Len() != 1 {
			t.Errorf("compact in the body: %s", got)
		}
		w.bad(400, 10, "POST", mail+"/ack", failed+`"soon"}`)
	})
}
