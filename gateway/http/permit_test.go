package http_test

import (
	"context"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// Every operation that is not public refuses unauthenticated requests. Root-only operations refuse other users before they parse the body.
func TestOperationsRefuseUnauthorizedCallers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ctx := context.Background()
		if err := w.access.CreateUser(ctx, access.User{Tenant: "demo", Name: "ann", Active: true, Extra: value.Object()}, "ann's"); err != nil {
			t.Fatal(err)
		}
		ann, err := w.access.CreateKey(ctx, "demo", "ann", "ann", "")
		if err != nil {
			t.Fatal(err)
		}
		rootOnly := 0
		for _, o := range openapi.All() {
			method := strings.ReplaceAll(o.Method, "*", "POST")
			if o.Path == "" || o.Right == operation.Public {
				continue
			}
			path := base + strings.NewReplacer("{", "", "}", "", "/...", "/x").Replace(o.Path)
			if a := w.call(method, path, "", "Authorization", ""); a.status != 401 {
				t.Errorf("%s %s without credentials: %d", method, path, a.status)
			}
			if o.Right == operation.Root && o.Scope != operation.OfOwn {
				rootOnly++
				w.bad(403, 11, method, path, "no JSON", "Authorization", "apikey "+ann)
			}
		}
		if rootOnly < 9 {
			t.Errorf("%d operations are root-only", rootOnly)
		}
	})
}

func TestRequestsAreCountedByOperation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "GET", base+"/time", "")
		w.good(200, "GET", base+"/time", "")
		w.bad(404, 1203, "GET", base+"/collection/none", "")
		w.bad(404, 404, "GET", base+"/nothing", "")
		text := w.call("GET", "/metrics", "").body
		for _, line := range []string{`selvedge_http_operations_total{class="2xx",operation="getTime"} 2`, `selvedge_http_operations_total{class="4xx",operation="getCollection"} 1`,
			`selvedge_http_requests_total{class="4xx",method="GET"} 2`} {
			if !strings.Contains(text, line+"\n") {
				t.Errorf("the metrics lack %s", line)
			}
		}
	})
}
