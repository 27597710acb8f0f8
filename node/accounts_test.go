package node_test

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// awaitText polls url as root until the response contains all parts.
func awaitText(t *testing.T, url string, parts ...string) {
	t.Helper()
	testplanet.Await(t, url+" shows "+strings.Join(parts, ", "), func() bool {
		_, _, text := page(t, url, key)
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
	})
}

// In a location with several machines, followers report their metrics, usage and audit entries ("accounts") to the leader (the
// owner). The two nodes here share no data, so the owner can learn only from those reports.
func TestFollowerReportsMetricsUsageAndAudit(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		owner, follower := testplanet.New(t, "fra").Node("fra"), testplanet.New(t, "fra").Node("fra")
		unlink := node.LinkAccounts(t.Context(), owner, follower)
		post := func(path, body string) {
			t.Helper()
			if status := sendAsRoot(t, follower, http.MethodPost, path, body); status >= http.StatusMultipleChoices {
				t.Fatalf("%s: status %d", path, status)
			}
		}
		post("/collection", `{"name": "relayed"}`)
		post("/cursor", `{"query": "FOR i IN 1..9 RETURN i", "batchSize": 1}`)
		counters := []string{`selvedge_queries_total{event="started"} 1`, `selvedge_http_requests_total{class="2xx",method="POST"} 2`,
			`selvedge_http_operations_total{class="2xx",operation="createCollection"} 1`, `selvedge_tenant_requests_total{class="queries",tenant="demo"} 1`}
		awaitText(t, owner.URL()+"/metrics", append(counters, `selvedge_open{what="cursors"} 1`)...)
		awaitText(t, owner.URL()+"/_fabric/_system/_api/audit", `"relayed"`)
		unlink()
		awaitText(t, owner.URL()+"/metrics", append(counters, `selvedge_open{what="cursors"} 0`)...)
		owner.Measure(func() {})
		if got := usageTotals(t, owner, "demo"); got["queries"] != 1 {
			t.Errorf("the history of usage has %v", got)
		}
	})
}

// sendTo sends a request to a machine, and returns the status and the body.
func sendTo(p *testplanet.Planet, at, credential, method, path, body string) (int, string) {
	p.Helper()
	r, err := http.NewRequestWithContext(p.Ctx(), method, p.URL(at)+path, strings.NewReader(body))
	p.Must(err)
	r.Header.Set("Authorization", credential)
	r.Close = true
	reply, err := http.DefaultClient.Do(r)
	p.Must(err)
	text, err := io.ReadAll(reply.Body)
	p.Must(errors.Join(err, reply.Body.Close()))
	return reply.StatusCode, string(text)
}

// The owner's metrics, audit log and tenant limits also cover a fabric that runs on a follower.
func TestAccountingCoversDelegatedFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Limits.Tenant.Streams = 1 }
		p.Add("fra/a1", "fra/a2")
		createFabric(p, "shop")
		owner := p.Owner("fra")
		send := func(method, path, body string) string {
			t.Helper()
			status, text := sendTo(p, owner, rootAuth, method, path, body)
			if status >= http.StatusMultipleChoices {
				t.Fatalf("%s %s: %d %s", method, path, status, text)
			}
			return text
		}
		const shop = "/_fabric/shop/_api"
		moveFabric(p, "shop", p.Peers(owner)[0])
		for _, name := range []string{"open", "secret"} {
			send("PUT", shop+"/pipelines/"+name, `{"active": false, "text": "CREATE STREAM a (n LONG); INSERT INTO b SELECT n FROM a;"}`)
		}
		send("POST", shop+"/streams/a/messages", `[{"value": {"n": 1}}, {"value": {"n": 2}}]`)
		send("POST", shop+"/cursor", `{"query": "RETURN 1"}`)
		send("POST", shop+"/collection", `{"name": "relayed"}`)
		url, backlog := p.URL(owner), `selvedge_pipeline_backlog_messages{fabric="shop",pipeline="open"} 2`
		awaitText(t, url+"/metrics", backlog, `pipeline="secret"`, `selvedge_queries_total{event="started"} 1`,
			`selvedge_http_operations_total{class="2xx",operation="createCollection"} 2`, `selvedge_tenant_requests_total{class="writes",tenant="demo"} 1`)
		awaitText(t, url+"/_api/audit", `"relayed"`)
		if log := send("GET", "/_api/audit", ""); strings.Count(log, `"relayed"`) != 1 {
			t.Errorf("a forwarded request has several entries: %s", log)
		}

		send("PUT", shop+"/role/watcher", `{"workers": {"open": ["read"]}}`)
		watcher := field(t, send("POST", "/_api/key", `{"keyid": "watcher"}`), "key")
		send("PUT", shop+"/apikey/watcher/roles", `["watcher"]`)
		p.Await("a role sees its pipeline", func() bool {
			_, _, text := page(t, url+"/metrics", watcher)
			if strings.Contains(text, `pipeline="secret"`) {
				t.Fatal("a role sees a pipeline that it may not read")
			}
			return strings.Contains(text, backlog)
		})

		// The owner forwards this MQTT client to the machine that runs the fabric.
		device, err := testnet.Dial(p.Ctx(), "tcp", p.Machine(owner).Config.HTTP.Listen)
		p.Must(err)
		defer func() { _ = device.Close() }()
		connect := []byte("\x10\x00\x00\x04MQTT\x04\xc2\x00\x00")
		for _, text := range []string{"device", "shop:apikey", key} { // client id, user name, password
			connect = append(append(connect, 0, byte(len(text))), text...)
		}
		connect[1] = byte(len(connect) - 2)
		_, err = device.Write(connect)
		p.Must(err)
		var connack [4]byte
		if _, err := io.ReadFull(device, connack[:]); err != nil || connack[3] != 0 {
			t.Fatalf("CONNACK %v: %v", connack, err)
		}
		awaitText(t, url+"/metrics", "selvedge_mqtt_connections 1\n", `selvedge_tenant_requests_total{class="streams",tenant="demo"} 1`)
		if status, text := sendTo(p, owner, rootAuth, "GET", "/_api/mesh/live", ""); status != http.StatusTooManyRequests {
			t.Errorf("a second stream, at another machine: %d %s", status, text)
		}
	})
}
