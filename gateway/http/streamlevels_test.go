package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestStreamLevels grants the compatible API's access levels (none, ro, wo, rw) on streams. They never apply to collections.
func TestStreamLevels(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann := w.createUser("ann")
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(202, "POST", base+"/document/orders", `{"_key":"k"}`)
		for _, name := range []string{"open", "closed", "inbox", "news"} {
			w.good(202, "POST", base+"/streams/"+name, "")
		}
		grant := func(subject, level string) {
			t.Helper()
			w.good(200, "PUT", "/_api/user/ann/database/_system"+subject, `{"grant":"`+level+`"}`)
		}
		expect := func(stream string, reads, publishes bool) {
			t.Helper()
			if a := w.call("GET", base+"/streams/"+stream+"/messages?after=earliest", "", ann...); (a.status == 200) != reads {
				t.Errorf("reading %s: %d %s", stream, a.status, a.body)
			}
			if a := w.call("POST", base+"/streams/"+stream+"/messages", `[{"value":1}]`, ann...); (a.status == 202) != publishes {
				t.Errorf("publishing to %s: %d %s", stream, a.status, a.body)
			}
		}
		grant("/stream/closed", "none")
		grant("/stream/c8globals.inbox", "wo")
		grant("/stream/news", "ro")
		expect("open", true, true)
		expect("closed", false, false)
		expect("inbox", false, true)
		expect("news", true, false)
		expectList := func(query, want string, header ...string) {
			t.Helper()
			if got := field(t, w.good(200, "GET", "/_api/user/ann/database/_system/stream"+query, "", header...), "result").String(); got != want {
				t.Errorf("the list%s is %s, want %s", query, got, want)
			}
		}
		expectList("", `{"c8globals.inbox":"wo","inbox":"wo","news":"ro","open":"rw"}`)

		grant("/stream/*", "none")
		expectList("?full=true", `{"c8globals.inbox":"wo","closed":"none","inbox":"wo","news":"ro","open":"none"}`)
		expectList("?full=true", `{"c8globals.inbox":"wo","closed":"none","inbox":"wo","news":"ro"}`, ann...)
		grant("/collection/open", "rw")
		expect("open", false, false)
		expect("news", true, false)
		w.good(200, "GET", base+"/document/orders/k", "", ann...)

		grant("", "none")
		grant("/stream/*", "rw")
		grant("/stream/orders", "rw")
		expect("open", true, true)
		expect("closed", false, false)
		w.bad(404, 1203, "GET", base+"/document/orders/k", "", ann...)
	})
}

func TestStreamLevelsCoverDeadLetters(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann := w.createUser("ann")
		w.good(200, "POST", base+"/collection", `{"name":"orders","events":true}`)
		w.good(202, "POST", base+"/streams/closed", "")
		for stream, dead := range map[string]string{"closed": "first", "orders:events": "second"} {
			w.good(200, "PUT", "/_api/user/ann/database/_system/stream/"+stream, `{"grant":"none"}`)
			w.good(200, "PUT", base+"/streams/"+stream+"/subscriptions/s", `{"attempts":1,"deadLetter":"`+dead+`"}`)
		}
		w.good(202, "DELETE", base+"/streams/closed", "") // its dead letters stay
		for _, dead := range []string{"first", "second"} {
			if a := w.call("GET", base+"/streams/"+dead+"/messages?after=earliest", "", ann...); a.status != 403 {
				t.Errorf("reading %s: %d %s", dead, a.status, a.body)
			}
		}
	})
}
