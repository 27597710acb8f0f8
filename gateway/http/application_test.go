package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// TestApplication diffs, applies and reads back an application: a declarative definition of a fabric's collections, roles and functions.
func TestApplication(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const body = `{"definition":{"collections":{"orders":{}},"roles":{"clerk":{}},"functions":{"hello":{"language":"ts","code":"export default (): number => 42"}}}}`
		want := func(reply value.Value, part string) {
			t.Helper()
			if !strings.Contains(reply.String(), part) {
				t.Errorf("want %s in %s", part, reply)
			}
		}
		broken := strings.Replace(body, "export", "throw 1; export", 1)
		want(w.good(200, "POST", "/_api/application/diff", broken), `"path":["functions","hello"]`)
		want(w.good(400, "POST", "/_api/application/apply", broken), "nothing was changed")
		want(w.good(400, "POST", "/_api/application/apply", `{}`), "definition is missing")
		want(w.good(400, "POST", "/_api/application/apply", `{"definition":{},"dryRun":true}`), "unknown member")

		ada := w.createUser("ada")
		w.good(200, "PUT", "/_api/role/deployer", `{"fabric":["admin"],"operations":{"deny":["deployFunction"]}}`)
		w.good(200, "PUT", "/_api/user/ada/roles", `["deployer"]`)
		want(w.good(403, "POST", "/_api/application/apply", body, ada...), "deployFunction")
		want(w.good(403, "POST", "/_api/application/apply", `{"definition":{"migrations":[{"name":"m","language":"c8ql","code":"RETURN 1"}]}}`, ada...), "deployFunction")
		w.good(200, "PUT", "/_api/role/deployer", `{"fabric":["admin"],"operations":{"deny":["getDeployment"]}}`)
		w.good(403, "GET", "/_api/application/definition", "", ada...)
		w.good(404, "GET", "/_api/collection/orders", "")
		want(w.good(200, "GET", "/_api/application", ""), `"state":"none"`)

		for done, token := false, ""; !done; {
			reply := w.good(200, "POST", "/_api/application/apply", `{"token":"`+token+`",`+body[1:])
			done, token = field(t, reply, "result.done").Bool(), field(t, reply, "result.token").Str()
		}
		want(w.good(200, "GET", "/_api/application", ""), `"state":"applied"`)
		want(w.good(200, "GET", "/_api/audit?operation=createCollection", ""), `"orders"`)
		pulled := field(t, w.good(200, "GET", "/_api/application/definition", ""), "result")
		want(pulled, "(): number => 42")
		want(w.good(200, "POST", "/_api/application/diff", `{"definition":`+pulled.String()+`}`), `"changes":[],"problems":[],"unmanaged":[]}`)
		w.good(200, "PUT", "/_api/user/ada/roles", `["clerk"]`)
		want(w.good(200, "POST", "/_api/application/diff", `{"definition":{}}`), `"path":["roles","clerk"]`)
	})
}

func TestRollbackEmptiesAssignedRole(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", "/_api/application/apply", `{"definition":{"collections":{"a":{}}}}`)
		w.good(200, "POST", "/_api/application/apply", `{"definition":{"collections":{"a":{}},"roles":{"clerk":{"fabric":["read"]}}}}`)
		ada := w.createUser("ada")
		w.good(200, "PUT", "/_api/user/ada/roles", `["clerk"]`)
		w.good(200, "POST", "/_api/application/apply", `{"rollback":1}`)
		if reply := w.call("GET", "/_api/collection/a", "", ada...); reply.status < 400 {
			t.Errorf("the role keeps its rights: %s", reply.body)
		}
		w.good(200, "GET", "/_api/application/deploys/3", "")
		w.good(400, "GET", "/_api/application/deploys/last", "")
	})
}

func TestApplicationWithinTenantLimits(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, other := newWorld(t), []string{"Authorization", "apikey other.root.secret"}
		w.most.Store(&api.TenantLimits{Collections: 1}) // sets the limits of every tenant
		reply := w.call("POST", "/_api/application/apply", `{"definition":{"collections":{"a":{},"b":{}}}}`, other...)
		if !strings.Contains(reply.body, "collections.b") {
			t.Errorf("%d: %s", reply.status, reply.body)
		}
		w.good(404, "GET", "/_api/collection/a", "", other...)
	})
}
