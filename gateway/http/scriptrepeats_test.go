package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A transaction script runs once per caller and idempotency key. A retry gets the first result.
func TestScriptRunsOncePerIdempotencyKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		ann := w.caller("ann", `{"collections":{"c":["read","write"]}}`)
		script := func(params string) string {
			return `{"action":"function (p) { const db = require('@arangodb').db; db.c.insert({p}); db.c.insert({p}); if (p) return db.c.count() }","params":` + params + `}`
		}
		for _, test := range []struct {
			key, params, result, count string
			caller                     []string
		}{
			{"one", "1", "2", "2", ann},
			{"one", "1", "2", "2", ann},
			{"one", "1", "4", "4", nil}, // the key of another caller
			{"two", "0", "null", "6", nil},
			{"two", "0", "null", "6", nil},
		} {
			reply := w.good(200, "POST", base+"/transaction", script(test.params), append([]string{"Idempotency-Key", test.key}, test.caller...)...)
			if got := field(t, reply, "result").String(); got != test.result {
				t.Errorf("%+v: result %s", test, got)
			}
			w.expectCount("c", test.count)
		}
		w.bad(422, 30012, "POST", base+"/transaction", script("2"), "Idempotency-Key", "one")
		w.bad(422, 30012, "POST", base+"/transaction", `{"action":"function () { return 1 }","params":1}`, "Idempotency-Key", "one")
	})
}

func TestScriptRetryReturnsOriginalRevision(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(200, "POST", base+"/collection", `{"name":"bank","strong":true}`)
		for collection, level := range map[string]string{"c": "session", "bank": "strong"} {
			body := `{"action":"function () { return require('@arangodb').db.` + collection + `.insert({}) }"}`
			header := []string{"Idempotency-Key", collection, "Selvedge-Consistency", level}
			first, again := w.good(200, "POST", base+"/transaction", body, header...), w.good(200, "POST", base+"/transaction", body, header...)
			if first.String() != again.String() {
				t.Errorf("%s, then %s", first, again)
			}
			w.expectCount(collection, "1")
		}
	})
}

func TestScriptWithLargeResultRunsOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		const body = `{"action":"function () { require('@arangodb').db.c.insert({}); return 'x'.repeat(300000) }"}`
		w.good(200, "POST", base+"/transaction", body, "Idempotency-Key", "large")
		w.bad(422, 30012, "POST", base+"/transaction", body, "Idempotency-Key", "large")
		w.expectCount("c", "1")
	})
}
