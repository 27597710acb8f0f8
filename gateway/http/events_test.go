package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// Every way of changing a document publishes a change event.
func TestEveryWritingPathPublishes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders","events":true}`)
		w.good(202, "POST", base+"/document/orders", `{"_key":"a","n":1}`)
		w.good(202, "POST", base+"/document/orders", `[{"_key":"b","n":1}]`)
		w.good(202, "PATCH", base+"/document/orders/a", `{"n":2}`)
		w.good(202, "PUT", base+"/document/orders/a", `{"m":3}`)
		w.good(200, "POST", base+"/import/orders", `{"data":[{"_key":"c","n":1}]}`)
		w.good(201, "POST", base+"/cursor", `{"query":"FOR o IN orders FILTER o.n == 1 UPDATE o WITH {n: 4} IN orders"}`)
		w.good(202, "POST", base+"/batch/atomic", `{"operations":[{"op":"insert","collection":"orders","key":"d","document":{}},{"op":"remove","collection":"orders","key":"d"},{"op":"remove","collection":"orders","key":"b"}]}`)
		w.good(200, "PUT", base+"/collection/orders/truncate", "")
		var got []string
		for _, m := range field(t, w.good(200, "GET", base+"/streams/orders:events/messages?after=earliest", ""), "result").Items() {
			e := field(t, m, "value")
			got = append(got, field(t, e, "type").Str()+" "+field(t, e, "key").Str())
		}
		want := "insert a, insert b, update a, update a, insert c, update b, update c, remove b, remove a, remove c"
		if text := strings.Join(got, ", "); text != want {
			t.Errorf("published: %s; want %s", text, want)
		}
		w.bad(400, 10, "POST", base+"/streams/orders:events/messages", `[{"value":1}]`)
		w.bad(400, 10, "PUT", base+"/collection/orders:events/properties", `{"events":true}`)
		w.good(202, "POST", base+"/streams/plain", "")
		w.good(200, "PUT", base+"/collection/plain/properties", `{"events":false}`) // what a client has read may be sent back
		w.bad(400, 10, "PUT", base+"/collection/plain/properties", `{"events":true}`)
		w.good(200, "DELETE", base+"/collection/orders", "")
		w.bad(404, 1203, "GET", base+"/streams/orders:events/messages", "")
	})
}

// TestEventsFollowTheRightsOfTheCollection has callers who see all of a collection, a part of it, and nothing.
func TestEventsFollowTheRightsOfTheCollection(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		w.good(200, "PUT", base+"/collection/customers/properties", `{"events":true}`)
		w.good(202, "PATCH", base+"/document/customers/ann", `{"city":"Rome"}`)
		const messages = base + "/streams/customers:events/messages?after=earliest"
		all := w.caller("all", `{"collections":{"customers":["read"]}}`)
		if list := field(t, w.good(200, "GET", messages, "", all...), "result"); list.Kind() != value.KindArray || list.Len() != 1 {
			t.Errorf("a reader of the collection sees %s", list)
		}
		for name, role := range map[string]string{"fields": `{"collections":{"customers":["read"]},"fields":{"customers":{"hide":["password"]}}}`,
			"rows": `{"collections":{"customers":["read"]},"rows":{"customers":"d._key == @user"}}`} {
			header := w.caller(name, role)
			w.bad(403, 11, "GET", messages, "", header...)
			w.bad(403, 11, "GET", base+"/export/customers:events", "", header...)
		}
		w.bad(404, 1203, "GET", messages, "", w.caller("none", `{"collections":{"orders":["read"]}}`)...)
	})
}

// A change event can become a dead letter even if its two documents exceed the size limit for published messages.
func TestOversizedEventBecomesDeadLetter(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"scans","events":true}`)
		w.good(202, "POST", base+"/document/scans", `{"_key":"a","n":1,"text":"`+strings.Repeat("x", 3<<20)+`"}`)
		const mail = base + "/streams/scans:events/subscriptions/mail"
		w.good(200, "PUT", mail, `{"attempts":1,"deadLetter":"dead","after":"latest"}`)
		w.good(202, "PATCH", base+"/document/scans/a", `{"n":2}`)
		got := w.good(200, "POST", mail+"/pull", "")
		w.good(200, "POST", mail+"/ack", `{"lease":"`+field(t, got, "lease").Str()+`","failed":["`+pluck(t, field(t, got, "result"), "id")[0]+`"]}`)
		w.good(200, "POST", mail+"/pull", "")
		if n := field(t, w.good(200, "GET", base+"/streams/dead/messages?wait=20", ""), "result").Len(); n != 1 {
			t.Errorf("%d dead messages, want the event", n)
		}
	})
}
