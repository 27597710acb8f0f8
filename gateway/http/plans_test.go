package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestPlans covers tenant plans, which are named sets of limits.
func TestPlans(t *testing.T) {
	testnet.Run(t, func(t *testing.T) { // virtual time keeps the per-minute request counter from resetting
		w := newWorld(t)
		other := []string{"Authorization", "apikey other.root.secret"}
		w.bad(403, 11, "GET", base+"/plans", "", other...)
		w.bad(403, 11, "PUT", base+"/plan/team", `{"limits":{}}`, other...)
		for _, body := range []string{`{}`, `[]`, `{"limits":{"stream":1}}`, `{"limits":{"streams":0}}`, `{"limits":{"streams":"1"}}`, `{"limits":{"streams":1.5}}`} {
			w.bad(400, 10, "PUT", base+"/plan/team", body)
		}
		w.bad(400, 10, "PUT", base+"/plan/unlimited", `{"limits":{}}`)
		w.good(200, "PUT", base+"/plan/team", `{"limits":{"collections":1,"fabrics":1}}`)
		w.good(200, "PATCH", base+"/tenant/other", `{"plan":"team"}`)
		w.good(200, "POST", base+"/collection", `{"name":"first"}`, other...)
		w.bad(429, 30046, "POST", base+"/collection", `{"name":"second"}`, other...)
		w.good(200, "PUT", base+"/plan/team", `{"limits":{"collections":2,"requests-per-minute":1000}}`)
		w.good(200, "POST", base+"/collection", `{"name":"second"}`, other...)
		usage := w.good(200, "GET", base+"/usage", "", other...)
		if limits := field(t, usage, "limits").String(); field(t, usage, "plan").Str() != "team" || !strings.Contains(limits, `{"most":2,"name":"collections","unit":"collections","used":2}`) {
			t.Errorf("usage: %s", usage)
		}
		w.good(200, "PUT", base+"/plan/team", `{"limits":{"requests-per-minute":1}}`)
		w.bad(429, 30046, "GET", base+"/collection", "", other...)
		w.good(200, "GET", base+"/collection", "") // the operator's tenant has no plan
		w.bad(409, 30048, "DELETE", base+"/plan/team", "")
		w.bad(404, 30047, "DELETE", base+"/plan/nothing", "")
		if got := w.bad(404, 30047, "PATCH", base+"/tenant/other", `{"plan":"gold"}`); field(t, got, "errorMessage").Str() != "plan not found: gold" {
			t.Errorf("a plan that does not exist: %s", got)
		}
		w.good(200, "PUT", base+"/plan/free", `{"limits":{"streams":1}}`)
		w.good(200, "DELETE", base+"/plan/free", "")
		if all := w.good(200, "GET", base+"/plans", "").String(); !strings.Contains(all, `"streams":20`) || !strings.Contains(all, `{"limits":{},"name":"unlimited"}`) {
			t.Errorf("plans: %s", all)
		}
	})
}
