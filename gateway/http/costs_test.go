package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestCosts checks the reported coordination cost of a document write and of a query: whether each constraint (promise) can be
// enforced locally or needs another location.
func TestCosts(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.createRemoteStrongCollection("each", schema.HomeDocument) // a collection whose documents another location owns
		w.good(200, "POST", base+"/collection", `{"name":"stock","strong":{"home":"collection"},"crdt":{"n":{"type":"counter","min":0,"max":10}},"invariants":{"unique":[["code"]]}}`)
		w.good(200, "POST", base+"/collection", `{"name":"plain"}`)
		w.good(202, "POST", base+"/document/stock", `{"_key":"k","n":4}`)
		for _, c := range []struct{ path, want string }{
			{"/cost/plain/k", `[]`},
			{"/cost/each/k", `home `},
			{"/cost/stock/k", `{"cost":"local","promise":"strong"},{"cost":"local","promise":"unique(code)"},` +
				`{"cost":"local while rights last: 4 to subtract and 6 to add left here","down":4,"promise":"n","up":6}`},
		} {
			if got := field(t, w.good(200, "GET", base+c.path, ""), "result").String(); !strings.Contains(got, c.want) {
				t.Errorf("%s: %s", c.path, got)
			}
		}
		w.bad(404, 1203, "GET", base+"/cost/none/k", "")
		got := w.good(200, "POST", base+"/query/explain", queryOf("FOR s IN stock INSERT {} INTO each"))
		if costs := field(t, got, "costs").String(); !strings.Contains(costs, `"collection":"each","cost":"at the home of each document`) || strings.Contains(costs, "stock") {
			t.Errorf("the query costs %s", costs)
		}
		if got := w.good(200, "POST", base+"/query/explain", queryOf("FOR s IN stock RETURN s")); strings.Contains(got.String(), `"costs"`) {
			t.Errorf("a query that reads costs %s", got)
		}
	})
}
