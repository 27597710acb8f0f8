package node_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// sendAsRoot sends a request to the _system fabric with the root key, and returns the status.
func sendAsRoot(t *testing.T, n *node.Node, method, path, body string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, n.URL()+"/_fabric/_system/_api"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "apikey "+key)
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	_ = reply.Body.Close()
	return reply.StatusCode
}

// usageTotals sums each usage metric of a tenant over the last day.
func usageTotals(t *testing.T, n *node.Node, tenant string) map[string]float64 {
	t.Helper()
	h, err := n.History(tenant, "day")
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]float64{}
	for i, name := range h.Names {
		for _, v := range h.Columns[i] {
			out[name] += max(v, 0)
		}
	}
	return out
}

// A new tenant does not inherit the usage of a deleted tenant with the same name, and so is not billed for it.
func TestUsageIsDeletedWithTenant(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		n := p.Node("fra")
		for _, want := range []float64{1, 1} {
			n.Measure(func() {
				if code, got := requestJSON(t, p, "fra", "POST", "/_api/tenant", `{"name":"acme","passwd":"hay"}`, rootAuth); code != 201 {
					t.Fatalf("%d %v", code, got)
				}
				requestJSON(t, p, "fra", "GET", "/_fabric/_system/_api/collection", "", "bearer "+login(t, p, "fra", "acme", "hay"))
			})
			if got := usageTotals(t, n, "acme"); got["calls"]+got["reads"] != want {
				t.Errorf("used: %v, want %v requests", got, want)
			}
			if code, got := requestJSON(t, p, "fra", "DELETE", "/_api/tenant/acme", "", rootAuth); code != 200 {
				t.Fatalf("%d %v", code, got)
			}
			if got := usageTotals(t, n, "acme"); got["calls"]+got["reads"] != 0 {
				t.Errorf("a deleted tenant still has usage %v", got)
			}
		}
	})
}

func TestUsageOutlivesARestart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		for start := range 2 {
			p.Start("fra")
			n := p.Node("fra")
			p.Fabric("fra", "_system")
			n.Measure(func() {
				for range 3 {
					if status := sendAsRoot(t, n, http.MethodGet, "/collection", ""); status != http.StatusOK {
						t.Errorf("status %d", status)
					}
				}
			})
			n.Measure(func() {}) // an interval without usage
			if got, want := usageTotals(t, n, "demo"), float64(3*(start+1)); got["calls"]+got["reads"] != want || got["bytesOut"] < 10*want || got["writes"] != 0 {
				t.Errorf("after start %d: %v, want %v requests", start, got, want)
			}
			p.Stop("")
		}
	})
}
