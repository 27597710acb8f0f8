package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestSeal runs an auction. Sealing closes an increasing field to further writes; the result is final only once no bid of
// another location can still arrive.
func TestSeal(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.addSyd()
		w.good(200, "POST", base+"/collection", `{"name":"lots","invariants":{"increasing":["highest.amount"]}}`)
		heal := w.loseSyd()
		w.good(202, "POST", base+"/document/lots", `{"_key":"vase"}`)
		const lot = base + "/document/lots/vase"
		if got := w.good(202, "PATCH", lot, `{"highest":{"amount":7,"by":"ada"}}`); !field(t, got, "provisional").Bool() {
			t.Errorf("a bid: %s", got)
		}
		if _, provisional := w.good(202, "PATCH", lot, `{"name":"vase"}`).Get("provisional"); provisional {
			t.Error("a write that is not a bid is marked provisional")
		}
		if got := w.bad(409, 30041, "PATCH", lot, `{"highest":{"amount":7,"by":"bob"}}`); field(t, got, "present.by").Str() != "ada" {
			t.Errorf("a bid that is too low: %s", got)
		}
		if got := w.good(200, "GET", lot+"/seal", ""); !field(t, got, "sealed").IsNull() || field(t, got, "final").Bool() || field(t, got, "field").Str() != "highest.amount" {
			t.Errorf("before the seal: %s", got)
		}
		first := w.good(200, "PUT", lot+"/seal", `{"field":"highest"}`)
		if field(t, first, "sealed").Str() == "" || field(t, first, "final").Bool() || field(t, first, "value.by").Str() != "ada" {
			t.Errorf("sealed: %s", first)
		}
		w.bad(409, 30042, "PATCH", lot, `{"highest":{"amount":8}}`)
		w.bad(504, 30004, "GET", lot+"/seal?wait=true", "", "Selvedge-Deadline", "5ms")
		w.bad(504, 30004, "GET", lot+"/seal", "", "Selvedge-Deadline", "5ms", "Selvedge-Consistency", "stable")
		heal()
		w.converge()
		again := w.good(200, "PUT", lot+"/seal?wait=true", "")
		if field(t, again, "sealed").Str() != field(t, first, "sealed").Str() || !field(t, again, "final").Bool() {
			t.Errorf("sealed again: %s, first %s", again, first)
		}
		w.bad(400, 10, "PUT", lot+"/seal", `{"field":"name"}`)
		w.bad(400, 10, "PUT", lot+"/seal", `{"field":7}`)
		w.bad(404, 1202, "GET", base+"/document/lots/none/seal", "")
		w.bad(404, 1202, "PUT", base+"/document/lots/none/seal", "")
		w.bad(405, 405, "DELETE", lot+"/seal", "")
	})
}
