package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

const incrementTotals = base + "/document/totals?overwriteMode=increment"

func withTotals(t *testing.T) (w *world, expect func(n string)) {
	w = newWorld(t)
	w.good(200, "POST", base+"/collection", `{"name":"totals","crdt":{"n":{"type":"counter"},"secret":{"type":"counter"}},
		"schema":{"rule":{"required":["owner"],"properties":{"n":{"maximum":100}}}}}`)
	return w, func(n string) {
		t.Helper()
		if got := field(t, w.good(200, "GET", base+"/document/totals/a", ""), "n").String(); got != n {
			t.Errorf("n is %s, want %s", got, n)
		}
	}
}

func TestIncrement(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, expect := withTotals(t)
		for range 2 {
			w.good(202, "POST", incrementTotals, `[{"_key":"a","n":2,"owner":"ann"},{"_key":"a","n":3}]`, "Idempotency-Key", "once")
		}
		refused := [][3]string{{"PATCH", base + "/document/totals/a?overwriteMode=increment", `{"n":1}`}}
		for _, body := range []string{`{"n":1,"owner":"ann"}`, `{"_key":"a"}`, `{"_key":"a","n":1,"m":1}`, `{"_key":"a","n":"1"}`, `{"_key":"a","n":0.5}`,
			`{"_key":"a","n":96}`, `{"_key":"b","n":1}`} {
			refused = append(refused, [3]string{"POST", incrementTotals, body})
		}
		w.expectStatus(400, refused)
		expect("5")

		incrementInTx := func(amount string) (commit string, header []string) {
			id, header := w.begin(`{"collections":{"write":"totals"}}`)
			w.good(202, "POST", incrementTotals+"&silent=true", `{"_key":"a","n":`+amount+`}`, header...)
			return base + "/transaction/" + id, header
		}
		first, _ := incrementInTx("50")
		second, _ := incrementInTx("50")
		w.good(202, "POST", incrementTotals, `{"_key":"a","n":1}`)
		w.good(200, "PUT", first, "")
		w.expectStatus(400, [][3]string{{"PUT", second, ""}}) // the schema applies to the sum at the commit
		expect("56")

		// The query misses the sum, although neither value of the other writer lies in its range.
		w.good(201, "POST", base+"/index?collection=totals", `{"type":"persistent","fields":["n"]}`)
		indexed, header := incrementInTx("10")
		w.rowsOf("FOR t IN totals FILTER t.n == 67 RETURN 1", header...)
		w.good(202, "POST", incrementTotals, `{"_key":"a","n":1}`)
		w.expectStatus(409, [][3]string{{"PUT", indexed, ""}})
	})
}

func TestIncrementUnderRowAndFieldRules(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, expect := withTotals(t)
		ann := w.caller("ann", `{"collections":{"totals":["read","write"]},"rows":{"totals":"d.owner == 'ann' AND d.n < 10"},"fields":{"totals":{"hide":["secret"]}}}`)
		w.good(202, "POST", incrementTotals, `{"_key":"b","n":1,"owner":"bob"}`)
		for _, key := range []string{"first", "first", "second", "second"} {
			w.good(202, "POST", incrementTotals, `{"_key":"a","n":2,"owner":"ann"}`, append([]string{"Idempotency-Key", key}, ann...)...)
		}
		w.expectStatus(403, [][3]string{{"POST", incrementTotals, `{"_key":"a","n":6}`}, {"POST", incrementTotals, `{"_key":"a","secret":1}`},
			{"POST", incrementTotals, `{"_key":"c","n":1,"owner":"bob"}`}}, ann...)
		w.expectStatus(409, [][3]string{{"POST", incrementTotals, `{"_key":"b","n":1,"owner":"ann"}`}}, ann...)
		expect("4")
	})
}
