package http

import (
	"context"
	"encoding/base64"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// A new tenant inherits nothing from a removed tenant of the same name. Repeating the removal drops a fabric that another
// location created at the last moment.
func TestRemovedTenantLeavesNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	acmeRoot := []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("acme/root:hay"))}
	createTenant := func() { w.good(201, "POST", "/_api/tenant", `{"name":"acme","passwd":"hay"}`) }
	createTenant()
	id := w.call("GET", base+"/collection", "", append(acmeRoot, "x-c8-async", "store")...).header.Get("X-C8-Async-Id")
	if a := w.call("GET", "/_api/job/"+id, "", acmeRoot...); a.status != 200 && a.status != 204 { // the job may still be running
		t.Fatalf("%d %s", a.status, a.body)
	}
	w.good(200, "DELETE", "/_api/tenant/acme", "")
	createTenant()
	if a := w.call("PUT", "/_api/job/"+id, "", acmeRoot...); a.status != 404 {
		t.Errorf("a job of the removed tenant: %d %s", a.status, a.body)
	}
	w.good(200, "DELETE", "/_api/tenant/acme", "")
	if err := w.CreateFabric(context.Background(), "acme", api.FabricSpec{Name: "late", Metadata: value.Object()}); err != nil {
		t.Fatal(err)
	}
	if a := w.call("DELETE", "/_api/tenant/acme", ""); a.status != 404 || len(w.ListFabrics("acme")) != 0 {
		t.Errorf("%d, and these fabrics are left: %v", a.status, w.ListFabrics("acme"))
	}
}
