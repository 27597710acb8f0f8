package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/replication"
)

// A read without a consistency level uses its collection's default, and sees the writes that arrive while it waits.
func TestDefaultConsistency(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.bad(400, 10, "POST", base+"/collection", `{"name":"c","consistency":"eventual"}`)
		w.bad(400, 10, "POST", base+"/collection", `{"name":"c","consistency":"strong"}`)
		w.bad(400, 10, "POST", base+"/collection", `{"name":"c","consistency":"bounded"}`)
		w.good(200, "POST", base+"/collection", `{"name":"c","consistency":"bounded=500ms"}`)
		w.good(200, "POST", base+"/collection", `{"name":"plain"}`)
		w.good(200, "POST", base+"/kv/pairs", `{}`)
		w.good(200, "PUT", base+"/collection/pairs/properties", `{"consistency":"bounded=1s"}`)
		for name, want := range map[string]string{"c": "bounded=500ms", "plain": "session", "pairs": "bounded=1s"} {
			if got := field(t, w.good(200, "GET", base+"/collection/"+name, ""), "consistency").Str(); got != want {
				t.Errorf("%s has consistency %q, want %q", name, got, want)
			}
		}
		w.good(202, "POST", base+"/document/c", `{"_key":"k","n":0}`)
		w.good(202, "POST", base+"/document/plain", `{"_key":"k"}`)
		w.good(202, "PUT", base+"/kv/pairs/value", `[{"_key":"k","value":1}]`)
		for _, c := range []struct {
			method, path, body string
			age                int64 // the expected staleness bound in ms; 0 for no wait
		}{
			{"GET", "/document/c/k", "", 500},
			{"PUT", "/document/c?onlyget=true", `["k"]`, 500},
			{"GET", "/collection/c/count", "", 500},
			{"GET", "/kv/pairs/value/k", "", 1000},
			{"GET", "/document/plain/k", "", 0},
			{"POST", "/document/c", `{}`, 0},
			{"POST", "/cursor", queryOf("FOR d IN plain RETURN d"), 0},
			{"POST", "/cursor", queryOf("FOR d IN c FOR p IN pairs RETURN d"), 500},
			{"POST", "/cursor", queryOf("FOR p IN plain RETURN DOCUMENT(CONCAT('c/', p._key))"), 500},
			{"POST", "/cursor", queryOf("FOR n IN 1..2 RETURN DOCUMENT(CONCAT('c/', n))"), 500},
			{"POST", "/cursor", `{"query":"RETURN DOCUMENT('c/k')","options":{"stream":true}}`, 500},
			{"POST", "/cursor", `{"query":"RETURN DOCUMENT('plain/k')","options":{"stream":true}}`, 0},
			{"POST", "/cursor", queryOf("FOR d IN c INSERT {} INTO plain"), 500},
		} {
			w.awaited.Store(nil) // forgets the last recorded wait for replication
			if a := w.call(c.method, base+c.path, c.body); a.status >= 300 {
				t.Errorf("%s %s %s: %d %s", c.method, c.path, c.body, a.status, a.body)
			}
			if want := w.awaited.Load(); (want != nil) != (c.age > 0) || want != nil && (!want.Fresh || want.AgeMs != c.age) {
				t.Errorf("%s %s %s waits for %+v, want an age of %d ms", c.method, c.path, c.body, want, c.age)
			}
			w.awaited.Store(nil)
			if w.call(c.method, base+c.path, c.body, "Selvedge-Consistency", "session"); w.awaited.Load() != nil {
				t.Errorf("%s %s %s waits though the request says session", c.method, c.path, c.body)
			}
		}
		if got := w.good(201, "POST", base+"/cursor", `{"query":"RETURN DOCUMENT('c/k').n","options":{"stream":true}}`); field(t, got, "result").String() != "[0]" {
			t.Errorf("a streamed query that names no collection: %s", got)
		}
		w.good(201, "POST", base+"/cursor", queryOf("RETURN DOCUMENT('plain/k')"), "Selvedge-Consistency", "strong")
		writeDuringWait := func(replication.Want) { w.good(202, "PATCH", base+"/document/c/k", `{"n":1}`) }
		w.arrives.Store(&writeDuringWait)
		if got := w.good(201, "POST", base+"/cursor", queryOf("FOR d IN c FILTER d._key == 'k' RETURN d.n")); field(t, got, "result").Items()[0].Digits() != "1" {
			t.Errorf("the query misses the write that arrived during the wait: %s", got)
		}
		w.arrives.Store(nil)
		w.loseSyd()
		w.good(200, "PUT", base+"/collection/c/properties", `{"consistency":"stable"}`)
		w.bad(504, 30004, "GET", base+"/document/c/k", "")
		w.good(200, "PUT", base+"/collection/c/properties", `{"consistency":null}`)
		w.good(200, "GET", base+"/document/c/k", "")
	})
}
