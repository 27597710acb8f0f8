package http_test

import (
	"context"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// A new tenant inherits nothing from a removed tenant of the same name. Repeating the removal drops a fabric that another
// location created at the last moment.
func TestRemovedTenantLeavesNothing(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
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
		checkSuspensionsAreReported(t, w, acmeRoot)
		w.good(200, "DELETE", "/_api/tenant/acme", "")
		if err := w.first.CreateFabric(context.Background(), "acme", api.FabricSpec{Name: "late", Metadata: value.Object()}); err != nil {
			t.Fatal(err)
		}
		if a := w.call("DELETE", "/_api/tenant/acme", ""); a.status != 404 || len(w.first.ListFabrics("acme")) != 0 {
			t.Errorf("%d, and these fabrics are left: %v", a.status, w.first.ListFabrics("acme"))
		}
	})
}

// checkSuspensionsAreReported lets late writes reach two users of the tenant acme, and repairs them. Root keeps its password.
func checkSuspensionsAreReported(t *testing.T, w *world, acmeRoot []string) {
	t.Helper()
	const users, tenant = "/_tenant/acme/_fabric/_system/_api/user", "/_api/tenant/acme"
	expect := func(suspended bool) {
		t.Helper()
		for path, member := range map[string]string{users: "suspended", users + "/ann": "suspended", "/_api/tenants": "rootSuspended", tenant: "rootSuspended"} {
			got := w.good(200, "GET", path, "").String()
			if strings.Contains(got, member) != suspended || suspended && !strings.Contains(got, `"`+member+`":true`) {
				t.Errorf("%s, want suspended %t: %s", path, suspended, got)
			}
		}
	}
	w.good(201, "POST", users, `{"user":"ann","passwd":"hay"}`)
	for _, key := range []string{"acme:ann", "acme:root"} {
		late := fabric.NewWrite(fabric.Update, reserved.Users, key, value.Object(str("changed:removed:2", "late")))
		if _, err := w.fabric("_system").Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{late}}); err != nil {
			t.Fatal(err)
		}
	}
	expect(true)
	if got := w.good(200, "PATCH", tenant, `{"displayName":"Acme"}`); !field(t, got, "rootSuspended").Bool() {
		t.Errorf("a change without a password: %s", got)
	}
	signIn := func(user string) string {
		return w.call("POST", "/_open/auth", `{"tenant":"acme","username":"`+user+`","password":"hay"}`).body
	}
	if suspended, unknown := signIn("ann"), signIn("nobody"); suspended != unknown {
		t.Errorf("a sign-in tells a suspended user from an unknown one: %s, %s", suspended, unknown)
	}
	w.good(200, "PATCH", tenant, `{"passwd":"hay"}`)
	w.good(200, "PATCH", "/_api/user/ann", `{"passwd":"straw","active":true}`, acmeRoot...)
	expect(false)
}
