package access

import (
	"encoding/base64"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

func basicAuthHeader(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func noTenantSetup() error { return nil }

// Tenants can be created, changed, deactivated and dropped. The installation's own tenant (Config.Home) cannot be deactivated or dropped.
func TestTenantLifecycle(t *testing.T) {
	t.Parallel()
	a := open(t, system(t), func(c *Config) { c.Home = "demo" })
	ctx, tenants := t.Context(), TenancyOf(a)
	if _, err := a.Bootstrap(ctx, Root{APIKey: "demo.root.secret", NoPassword: true}); err != nil {
		t.Fatal(err)
	}
	acme := Tenant{Name: "acme", Email: "kim@acme.example", Plan: "free", Contact: value.Object(), Metadata: value.Object()}
	if err := tenants.Create(ctx, acme, "hay", noTenantSetup); err != nil {
		t.Fatal(err)
	}
	for _, again := range []Tenant{{Name: "acme"}, {Name: "demo"}, {Name: AdminTenant}} {
		if err := tenants.Create(ctx, again, "x", noTenantSetup); !errors.Is(err, ErrTenantExists) {
			t.Errorf("%s again: %v", again.Name, err)
		}
	}
	if err := tenants.Create(ctx, Tenant{Name: "other", Email: "KIM@acme.example"}, "x", noTenantSetup); !errors.Is(err, ErrEmailExists) {
		t.Errorf("reusing another tenant's e-mail address: %v", err)
	}
	key, err := a.CreateKey(ctx, "acme", RootUser, "k", "")
	if err != nil {
		t.Fatal(err)
	}
	token, id, err := a.Login(ctx, "", "", "kim@acme.example", "hay", false)
	if err != nil || id.Tenant != "acme" || id.User != RootUser {
		t.Fatalf("%+v, %v", id, err)
	}
	headers := []string{"apikey " + key, "bearer " + token, basicAuthHeader("acme/root", "hay")}
	check := func(what string, wantValid bool) {
		t.Helper()
		for _, header := range headers {
			if id, err := a.Authenticate(ctx, header, false); (err == nil) != wantValid || id.Admin() {
				t.Errorf("%s: %.20s: %+v, %v", what, header, id, err)
			}
		}
	}
	check("new", true)
	no, yes := false, true
	if got, err := tenants.Change(ctx, "acme", TenantChange{Active: &no}); err != nil || got.Active || got.Plan != "free" {
		t.Fatalf("%+v, %v", got, err)
	}
	check("not active", false)
	if _, err := tenants.Change(ctx, "acme", TenantChange{Active: &yes}); err != nil {
		t.Fatal(err)
	}
	check("active again", true)
	free := "FREE"
	if got, err := tenants.Change(ctx, "acme", TenantChange{Plan: &free}); err != nil || got.Plan != PlanFree {
		t.Errorf("a plan in upper case: %+v, %v", got, err)
	}
	gold := "gold"
	if _, err := tenants.Change(ctx, "acme", TenantChange{Plan: &gold}); !errors.Is(err, ErrPlanNotFound) || err.Error() != "plan not found: gold" {
		t.Errorf("an unknown plan: %v", err)
	}
	if _, err := tenants.Change(ctx, "demo", TenantChange{Active: &no}); !errors.Is(err, ErrBadArgument) {
		t.Errorf("deactivating the installation's own tenant: %v", err)
	}
	if got, err := tenants.Change(ctx, "demo", TenantChange{DisplayName: &acme.Email}); err != nil || !got.Active {
		t.Errorf("changing the installation's own tenant: %+v, %v", got, err)
	}
	if list, err := tenants.All(); err != nil || len(list) != 2 || list[0].Name != "demo" || list[1].Name != "acme" {
		t.Errorf("%+v, %v", list, err)
	}
	if err := tenants.Drop(ctx, "demo"); !errors.Is(err, ErrBadArgument) {
		t.Errorf("dropping the installation's own tenant: %v", err)
	}
	if err := tenants.Drop(ctx, "acme"); err != nil {
		t.Fatal(err)
	}
	check("removed", false)
	if err := tenants.Drop(ctx, "acme"); !errors.Is(err, ErrTenantNotFound) {
		t.Errorf("removed again: %v", err)
	}
}

// A user that another location adds during the removal of its tenant cannot sign in, even after a new tenant takes the same name.
func TestOrphanedUserCannotSignIn(t *testing.T) {
	t.Parallel()
	a := open(t, system(t), func(c *Config) { c.Home = "demo" })
	ctx, tenants := t.Context(), TenancyOf(a)
	if _, err := a.Bootstrap(ctx, Root{APIKey: "demo.root.secret", NoPassword: true}); err != nil {
		t.Fatal(err)
	}
	if err := a.CreateUser(ctx, User{Tenant: "acme", Name: "eve", Active: true, Extra: value.Object()}, "old"); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Authenticate(ctx, basicAuthHeader("acme/eve", "old"), false); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("without a tenant: %v", err)
	}
	if err := tenants.Create(ctx, Tenant{Name: "acme", Contact: value.Object(), Metadata: value.Object()}, "new", noTenantSetup); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Authenticate(ctx, basicAuthHeader("acme/eve", "old"), false); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("in the next tenant: %v", err)
	}
	if err := tenants.commitRemovalBatches(ctx, []fabric.Write{fabric.NewWrite(fabric.Upsert, tenantsCollection, "ghost", value.Object(field("tenant", value.String("ghost"))))}); err != nil {
		t.Fatal(err)
	}
	if got, err := tenants.Change(ctx, "ghost", TenantChange{DisplayName: new(string)}); err != nil || got.Active {
		t.Errorf("an incomplete tenant record became active: %+v, %v", got, err)
	}
	if a.Home() != "demo" {
		t.Errorf("the installation's own tenant is %s", a.Home())
	}
}

// A user that another location adds during the removal of its tenant does not reserve its e-mail address.
func TestOrphanedUserReservesNoEmail(t *testing.T) {
	t.Parallel()
	a := open(t, system(t), func(c *Config) { c.Home = "demo" })
	ctx, tenants := t.Context(), TenancyOf(a)
	if _, err := a.Bootstrap(ctx, Root{APIKey: "demo.root.secret", NoPassword: true}); err != nil {
		t.Fatal(err)
	}
	if err := a.CreateUser(ctx, User{Tenant: "acme", Name: "eve", Email: "eve@some.example", Active: true, Extra: value.Object()}, "old"); err != nil {
		t.Fatal(err)
	}
	if u, err := a.ByEmail("eve@some.example"); !errors.Is(err, ErrUserNotFound) {
		t.Errorf("the address belongs to %+v, %v", u, err)
	}
	if err := tenants.Create(ctx, Tenant{Name: "some", Email: "Eve@some.example", Contact: value.Object(), Metadata: value.Object()}, "new", noTenantSetup); err != nil {
		t.Fatal(err)
	}
	if u, err := a.ByEmail("eve@some.example"); err != nil || u.Tenant != "some" {
		t.Errorf("the address belongs to %+v, %v", u, err)
	}
}

// Of several concurrent creations of a tenant, exactly one succeeds, and only that one provisions its resources.
func TestConcurrentTenantCreationSucceedsOnce(t *testing.T) {
	t.Parallel()
	a := open(t, system(t), func(c *Config) { c.Home = "demo" })
	if _, err := a.Bootstrap(t.Context(), Root{APIKey: "demo.root.secret", NoPassword: true}); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	var creations, setups atomic.Int32
	for range 4 {
		all.Go(func() {
			err := TenancyOf(a).Create(t.Context(), Tenant{Name: "acme", Contact: value.Object(), Metadata: value.Object()}, "new", func() error { setups.Add(1); return nil })
			if err == nil {
				creations.Add(1)
			} else if !errors.Is(err, ErrTenantExists) {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if err := TenancyOf(a).RunIfAbsent("acme", func() error { return errors.New("the callback ran although the tenant exists") }); err != nil {
		t.Error(err)
	}
	if creations.Load() != 1 || setups.Load() != 1 {
		t.Errorf("the tenant was created %d times and set up %d times", creations.Load(), setups.Load())
	}
}

func TestTenantName(t *testing.T) {
	t.Parallel()
	for email, want := range map[string]string{"kim@acme.example": "kim_acme.example", "a+b@c": "a_b_c", "1@x": "_1_x", strings.Repeat("long", 60) + "@x": strings.Repeat("long", 24)} {
		if got := TenantName(email); got != want {
			t.Errorf("%s gives %s, want %s", email, got, want)
		}
	}
}

func TestTenantNameIsReservedBeforeMembersAreHeard(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := systemAtLevel(t, func() uint32 { return 0 })
		a := open(t, f, func(c *Config) { c.Home = "demo" })
		if _, err := a.Bootstrap(t.Context(), Root{APIKey: "demo.root.secret", NoPassword: true}); err != nil {
			t.Fatal(err)
		}
		tenants := TenancyOf(a)
		noError(t, tenants.Create(t.Context(), Tenant{Name: "first"}, "hay", noTenantSetup))
		if _, reserved, err := a.read(namesCollection, "first"); !reserved || err != nil {
			t.Errorf("the name is not reserved: %v", err)
		}
	})
}
