package node_test

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// /metrics lists only the functions and subscription backlogs that the caller has permission to read.
func TestBacklogAndFunctionMetricsRespectPermissions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		mustSend := func(credential, method, path, body string) string {
			t.Helper()
			code, text := sendRequest(t, p.Node("fra"), credential, method, path, body)
			if code >= http.StatusMultipleChoices {
				t.Fatalf("%s %s: %d %s", method, path, code, text)
			}
			return text
		}
		const function = `{"code": "export default () => 1"}`
		caller{t, p.Node("fra")}.expect(200, "", "PUT", "/_api/functions/open", function) // this helper's longer deadline leaves time to compile the JavaScript engine
		mustSend(rootAuth, "POST", "/_api/tenant", `{"email":"kim@acme.example","passwd":"hay"}`)
		kim := "bearer " + login(t, p, "fra", "kim_acme.example", "hay")
		for name, credential := range map[string]string{"open": rootAuth, "secret": rootAuth, "own": kim} {
			mustSend(credential, "PUT", "/_api/functions/"+name, function)
			mustSend(credential, "POST", "/_api/streams/"+name, "")
			mustSend(credential, "PUT", "/_api/streams/"+name+"/subscriptions/here", `{}`)
			mustSend(credential, "PUT", "/_api/streams/"+name+"/subscriptions/all", `{"type":"shared","scope":"global"}`)
			mustSend(credential, "POST", "/_api/streams/"+name+"/messages", `[{"value": 1}, {"value": 2}]`)
		}
		mustSend(rootAuth, "PUT", "/_api/role/watcher", `{"workers": {"open": ["read"]}, "collections": {"open": ["read"], "secret": ["write"]}}`)
		watcher := "apikey " + field(t, mustSend(rootAuth, "POST", "/_api/key", `{"keyid": "watcher"}`), "key")
		mustSend(rootAuth, "PUT", "/_api/apikey/watcher/roles", `["watcher"]`)
		for credential, want := range map[string]string{rootAuth: "open own secret", kim: "own", watcher: "open"} {
			text := mustSend(credential, "GET", "/metrics", "")
			for _, pattern := range []string{`function_failures_total.*function="(\w+)".* 0\n`, `scope="local",stream="(\w+)".* 2\n`, `scope="global",stream="(\w+)".* 2\n`} {
				var names []string
				for _, found := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
					names = append(names, found[1])
				}
				slices.Sort(names)
				if got := strings.Join(names, " "); got != want {
					t.Errorf("%s matches %q, want %q", pattern, got, want)
				}
			}
		}
	})
}
