package node_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/node"
)

// awaitText waits until the answer to a GET of root contains all the parts.
func awaitText(t *testing.T, url string, parts ...string) {
	t.Helper()
	eventually(t, url+" shows "+strings.Join(parts, ", "), func() bool {
		_, _, text := page(t, url, key)
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
	})
}

// The two locations share no data, so the owner learns only from reports.
func TestOwnerKeepsAccountsOfFollower(t *testing.T) {
	t.Parallel()
	a, b := startDev(t, "fra", t.TempDir()), startDev(t, "fra", t.TempDir())
	defer closeDev(t, a)
	defer closeDev(t, b)
	owner, follower := a.Node("fra"), b.Node("fra")
	leave := node.LinkAccounts(t.Context(), owner, follower)
	post := func(path, body string) {
		t.Helper()
		if status := ask(t, follower, http.MethodPost, path, body); status >= http.StatusMultipleChoices {
			t.Fatalf("%s: status %d", path, status)
		}
	}
	post("/collection", `{"name": "relayed"}`)
	post("/cursor", `{"query": "FOR i IN 1..9 RETURN i", "batchSize": 1}`)
	counters := []string{`selvedge_queries_total{event="started"} 1`, `selvedge_http_requests_total{class="2xx",method="POST"} 2`,
		`selvedge_http_operations_total{class="2xx",operation="createCollection"} 1`, `selvedge_tenant_requests_total{class="queries",tenant="demo"} 1`}
	awaitText(t, owner.URL()+"/metrics", append(counters, `selvedge_open{what="cursors"} 1`)...)
	awaitText(t, owner.URL()+"/_fabric/_system/_api/audit", `"relayed"`)
	leave()
	awaitText(t, owner.URL()+"/metrics", append(counters, `selvedge_open{what="cursors"} 0`)...)
	owner.Measure(func() {})
	if got := usedBy(t, owner, "demo"); got["queries"] != 1 {
		t.Errorf("the history of usage has %v", got)
	}
}
