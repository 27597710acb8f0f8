package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestPromisesAreDeclared creates, changes and removes promises: constraints of a collection that hold across all locations.
func TestPromisesAreDeclared(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		collection, properties := base+"/collection", base+"/collection/c/properties"
		w.good(200, "POST", collection, `{"name":"customers"}`)
		created := w.good(200, "POST", collection, `{"name":"c","strong":{"home":"collection"},"invariants":{"unique":[["email"],["country","passport"]],
		"check":["end > start"],"reference":{"customer":"customers"},"increasing":["highest.amount"]}}`)
		for name, want := range map[string]string{"strong": `{"home":"collection"}`, "isSpot": "true", "strongConsistency": "true", "waitForSync": "true",
			"invariants": `{"check":["end > start"],"increasing":["highest.amount"],"reference":{"customer":"customers"},"unique":[["email"],["country","passport"]]}`} {
			if got := field(t, created, name).String(); got != want {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
		}
		var names []string
		for _, p := range field(t, created, "promises").Items() {
			names = append(names, field(t, p, "name").Str())
			if since, _ := field(t, p, "since").Int64(); field(t, p, "state").Str() != "active" || since <= 0 {
				t.Errorf("want an active constraint on an empty collection at a single location: %s", p)
			}
		}
		if got := strings.Join(names, " "); got != "strong unique(email) unique(country,passport) check(end > start) reference(customer) increasing(highest.amount)" {
			t.Errorf("promises: %s", got)
		}
		// An update replaces the kinds of constraint that it names, and keeps the others. Null removes a kind.
		got := w.good(200, "PUT", properties, `{"invariants":{"check":["end >= start"],"unique":null},"strong":false}`)
		if field(t, got, "invariants").String() != `{"check":["end >= start"],"increasing":["highest.amount"],"reference":{"customer":"customers"}}` || field(t, got, "strong").Bool() {
			t.Errorf("after a change: %s", got)
		}
		w.bad(400, 10, "PUT", properties, `{"invariants":null}`) // an increasing constraint fixes the merge rule, and cannot be removed
		got = w.good(200, "PUT", properties, `{"invariants":{"check":null,"reference":{}}}`)
		if field(t, got, "invariants").Len() != 1 || field(t, got, "promises").Len() != 1 {
			t.Errorf("after the removal of check and reference: %s", got)
		}
		for i, flag := range []string{"strongConsistency", "isSpot"} { // the options of the compatible API
			got := w.good(200, "POST", collection, `{"name":"`+flag+`","waitForSync":false,"`+flag+`":true}`)
			if !field(t, got, "strong").Bool() || !field(t, got, "isSpot").Bool() {
				t.Errorf("%d %s: %s", i, flag, got)
			}
		}
	})
}

func TestUnenforceableConstraintsAreRefused(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		collection := base + "/collection"
		w.good(200, "POST", collection, `{"name":"here","isLocal":true}`)
		w.good(200, "POST", collection, `{"name":"parents"}`)
		w.good(200, "POST", collection, `{"name":"children","strong":true,"invariants":{"reference":{"p":{"collection":"parents","onConflict":"child"}}}}`)
		for text, why := range map[string]string{
			`"isLocal":true,"strong":true`: "local collection", `"isLocal":true,"invariants":{"check":["a > 1"]}`: "local collection",
			`"timeseries":{"time":"at","values":["v"]},"strong":true`: "time series", `"allowAsync":true,"invariants":{"check":["a > 1"]}`: "allowAsync",
			`"waitForSync":false,"strong":true`: "waitForSync", `"waitForSync":false,"invariants":{"unique":[["a"]]}`: "waitForSync",
			`"strong":"yes"`: "want true", `"invariants":{"uniq":[["a"]]}`: "want unique, check", `"invariants":{"uniq":null}`: "want unique, check", `"Invariants":{}`: "want invariants",
			`"invariants":{"reference":{"a":"nothing"}}`: "does not exist", `"invariants":{"reference":{"a":"here"}}`: "local or a time series",
			`"invariants":{"reference":{"a":"children"}}`: "form a chain", `"crdt":{"a.b":{"type":"counter"}},"invariants":{"unique":[["a.c"]]}`: "crdt declaration of a",
			`"crdt":{"a":{"type":"counter"}},"invariants":{"increasing":["a"]}`: "merges as a maximum", `"crdt":{"a":{"type":"max"}},"invariants":{"increasing":["a.b"]}`: "merges as a maximum by b",
			`"invariants":{"increasing":["a.b","a.c"]}`: "merges as a maximum by c", `"invariants":{"increasing":["a.b"],"unique":[["a.d"]]}`: "crdt declaration of a",
		} {
			bad := w.bad(400, 10, "POST", collection, `{"name":"x",`+text+`}`)
			if m := field(t, bad, "errorMessage").Str(); !strings.Contains(m, why) {
				t.Errorf("%s is refused with %q", text, m)
			}
		}
		w.good(200, "POST", collection, `{"name":"u","invariants":{"unique":[["a"]]}}`)
		for _, change := range []string{`{"allowAsync":true}`, `{"waitForSync":false}`, `{"crdt":{"a":{"type":"set"}}}`} {
			w.bad(400, 10, "PUT", collection+"/u/properties", change)
		}
		w.bad(400, 10, "POST", base+"/index?collection=u", `{"type":"ttl","fields":["at"],"expireAfter":1}`)
		w.bad(400, 10, "PUT", collection+"/children/properties", `{"strong":{"home":"collection"}}`)
		w.bad(400, 10, "PUT", collection+"/children/properties", `{"invariants":{"reference":{"p":"parents"}}}`)
		w.bad(400, 10, "POST", base+"/index?collection=parents", `{"type":"ttl","fields":["at"],"expireAfter":1}`)
		w.good(200, "POST", collection, `{"name":"brief"}`)
		w.good(201, "POST", base+"/index?collection=brief", `{"type":"ttl","fields":["at"],"expireAfter":1}`)
		w.bad(400, 10, "PUT", collection+"/brief/properties", `{"invariants":{"unique":[["a"]]}}`)
	})
}

func TestCheckConstraintsAreEnforced(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		document, properties := base+"/document/c", base+"/collection/c/properties"
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(202, "POST", document, `{"_key":"bad","start":5,"end":3}`)
		w.good(202, "POST", document, `{"_key":"open","start":5}`)
		declared := w.bad(409, 30022, "PUT", properties, `{"invariants":{"check":["end > start"]}}`)
		if m := field(t, declared, "errorMessage").Str(); !strings.Contains(m, "check(end > start)") || !strings.Contains(m, "bad") || strings.Contains(m, "open") {
			t.Errorf("refused with %q", m)
		}
		w.good(202, "PATCH", document+"/bad", `{"end":6}`)
		w.bad(400, 10, "PUT", properties, `{"invariants":{"check":["end > DATE_NOW()"]}}`)
		w.bad(400, 10, "PUT", properties, `{"invariants":{"check":["_key > 'a'"]}}`)
		if got := w.good(200, "PUT", properties, `{"invariants":{"check":["end > start"],"unique":[["email"]]}}`); strings.Contains(got.String(), "pending") {
			t.Errorf("pending although no document violates it: %s", got)
		}
		for method, body := range map[string]string{"PATCH": `{"start":7}`, "PUT": `{"start":7,"end":1}`} {
			refused := w.bad(409, 30022, method, document+"/bad", body)
			if m := field(t, refused, "errorMessage").Str(); !strings.Contains(m, "check(end > start)") || !strings.Contains(m, "c/bad") {
				t.Errorf("refused with %q", m)
			}
		}
		w.bad(409, 30022, "POST", document, `{"start":2,"end":1}`)
		w.bad(409, 30022, "POST", document, `{"start":{},"end":{"a":1}}`)
		w.good(202, "PATCH", document+"/bad", `{"start":7,"end":8}`)
		w.good(202, "DELETE", document+"/bad", "")
		w.bad(400, 10, "PUT", properties, `{"crdt":{"end":{"type":"max"}}}`)
	})
}

// TestQueriesObeyUniqueConstraints checks that a query cannot duplicate a unique value, but can swap two of them.
func TestQueriesObeyUniqueConstraints(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c","invariants":{"unique":[["n"]]}}`)
		query := func(text string) string { return `{"query":"` + text + `"}` }
		w.good(201, "POST", base+"/cursor", query(`INSERT {_key: 'a', n: 1} INTO c`))
		w.good(201, "POST", base+"/cursor", query(`INSERT {_key: 'b', n: 2} INTO c`))
		w.bad(409, 1210, "POST", base+"/cursor", query(`INSERT {n: 1} INTO c`))
		w.bad(409, 1210, "POST", base+"/cursor", query(`UPDATE 'a' WITH {n: 2} IN c`))
		w.good(201, "POST", base+"/cursor", query(`FOR d IN c UPDATE d WITH {n: 3 - d.n} IN c`))
		if got := w.good(201, "POST", base+"/cursor", query(`FOR d IN c SORT d._key RETURN d.n`)); field(t, got, "result").String() != "[2,1]" {
			t.Errorf("after the exchange: %s", got)
		}
	})
}
