package node_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestPipelineMetricsRespectPermissions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		send := func(credential, method, path, body string) string {
			t.Helper()
			code, text := sendRequest(t, p.Node("fra"), credential, method, path, body)
			if code >= http.StatusMultipleChoices {
				t.Fatalf("%s %s: %d %s", method, path, code, text)
			}
			return text
		}
		send(rootAuth, "POST", "/_api/tenant", `{"email":"kim@acme.example","passwd":"hay"}`)
		kim := "bearer " + login(t, p, "fra", "kim_acme.example", "hay")
		for name, credential := range map[string]string{"open": rootAuth, "secret": rootAuth, "own": kim} {
			send(credential, "PUT", "/_api/pipelines/"+name, `{"active": false, "text": "CREATE STREAM a (n LONG); INSERT INTO b SELECT n FROM a;"}`)
		}
		send(rootAuth, "POST", "/_api/streams/a/messages", `[{"value": {"n": 1}}, {"value": {"n": 2}}]`)
		send(rootAuth, "PUT", "/_api/role/watcher", `{"workers": {"open": ["read"]}}`)
		watcher := "apikey " + field(t, send(rootAuth, "POST", "/_api/key", `{"keyid": "watcher"}`), "key")
		send(rootAuth, "PUT", "/_api/apikey/watcher/roles", `["watcher"]`)
		backlog := regexp.MustCompile(`selvedge_pipeline_backlog_messages\{fabric="_system",pipeline=(.*)\}(.*)`)
		newMonitorKey := func(root string) string {
			return "apikey " + field(t, send(root, "POST", "/_api/key", `{"keyid": "monitor", "roles": ["system:monitor"]}`), "key")
		}
		const all = `"open" 2; "secret" 2; "own",tenant="kim_acme.example" 0`
		for credential, want := range map[string]string{rootAuth: all, newMonitorKey(rootAuth): all, kim: `"own" 0`, newMonitorKey(kim): `"own" 0`, watcher: `"open" 2`} {
			var series []string
			for _, found := range backlog.FindAllStringSubmatch(send(credential, "GET", "/metrics", ""), -1) {
				series = append(series, found[1]+found[2])
			}
			if got := strings.Join(series, "; "); got != want {
				t.Errorf("the backlogs are %s, want %s", got, want)
			}
		}
	})
}
