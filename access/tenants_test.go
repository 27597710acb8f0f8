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
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func nowhere() error { return nil }

func TestTenantsComeAndGo(t *testing.T) {
	t.Parallel()
	a := open(t, system(t), func(c *Config) { c.Home = "demo" })
	ctx, tenants := t.Context(), TenancyOf(a)
	if _, err := a.Bootstrap(ctx, Root{APIKey: "demo.root.secret", NoPassword: true}); err != nil {
		t.Fatal(err)
	}
	acme := Tenant{Name: "acme", Email: "kim@acme.example", Plan: "free", Contact: value.Object(), Metadata: value.Object()}
	if err := tenants.Create(ctx, acme, "hay", nowhere); err != nil {
		t.Fatal(err)
	}
	for _, again := range []Tenant{{Name: "acme"}, {Name: "demo"}, {Name: AdminTenant}} {
		if err := tenants.Create(ctx, again, "x", nowhere); !errors.Is(err, ErrTenantExists) {
			t.Errorf("%s again: %v", again.Name, err)
		}
	}
	if err := tenants.Create(ctx, Tenant{Name: "other", Email: "KIM@acme.example"}, "x", nowhere); !errors.Is(err, ErrEmailExists) {
		t.Errorf("the address of another: %v", err)
	}
	key, err := a.CreateKey(ctx, "acme", RootUser, "k", "")
	if err != nil {
		t.Fatal(err)
	}
	token, id, err := a.Login(ctx, "", "", "kim@acme.example", "hay", false)
	if err != nil || id.Tenant != "acme" || id.User != RootUser {
		t.Fatalf("%+v, %v", id, err)
	}
	all := []string{"apikey " + key, "bearer " + token, basic("acme/root", "hay")}
	check := func(what string, good bool) {
		t.Helper()
		for _, header := range all {
			if id, err := a.Authenticate(ctx, header, false); (err == nil) != good || id.Admin() {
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
		t.Errorf("a plan that there is not: %v", err)
	}
	if _, err := tenants.Change(ctx, "demo", TenantChange{Active: &no}); !errors.Is(err, ErrBadArgument) {
		t.Errorf("the planet's own is switched off: %v", err)
	}
	if got, err := tenants.Change(ctx, "demo", TenantChange{DisplayName: &acme.Email}); err != nil || !got.Active {
		t.Errorf("the planet's own: %+v, %v", got, err)
	}
	if list, err := tenants.All(); err != nil || len(list) != 2 || list[0].Name != "demo" || list[1].Name != "acme" {
		t.Errorf("%+v, %v", list, err)
	}
	if err := tenants.Drop(ctx, "demo"); !errors.Is(err, ErrBadArgument) {
		t.Errorf("the planet's own is removed: %v", err)
	}
	if err := tenants.Drop(ctx, "acme"); err != nil {
		t.Fatal(err)
	}
	check("removed", false)
	if err := tenants.Drop(ctx, "acme"); !errors.Is(err, ErrTenantNotFound) {
		t.Errorf("removed again: %v", err)
	}
}

// What another location adds to a tenant while it is removed lets nobody in, and is not that of the next one of that name.
func TestLeftoversOfATenant(t *testing.T) {
	t.Parallel()
	a := open(t, system(t), func(c *Config) { c.Home = "demo" })
	ctx, tenants := t.Context(), TenancyOf(a)
	if _, err := a.Bootstrap(ctx, Root{APIKey: "demo.root.secret", NoPassword: true}); err != nil {
		t.Fatal(err)
	}
	if err := a.CreateUser(ctx, User{Tenant: "acme", Name: "eve", Active: true, Extra: value.Object()}, "old"); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Authenticate(ctx, basic("acme/eve", "old"), false); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("without a tenant: %v", err)
	}
	if err := tenants.Create(ctx, Tenant{Name: "acme", Contact: value.Object(), Metadata: value.Object()}, "new", nowhere); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Authenticate(ctx, basic("acme/eve", "old"), false); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("in the next tenant: %v", err)
	}
	if err := tenants.commitRemovalBatches(ctx, []fabric.Write{fabric.NewWrite(fabric.Upsert, tenantsCollection, "ghost", value.Object(field("tenant", value.String("ghost"))))}); err != nil {
		t.Fatal(err)
	}
	if got, err := tenants.Change(ctx, "ghost", TenantChange{DisplayName: new(string)}); err != nil || got.Active {
		t.Errorf("what is left of a record became active: %+v, %v", got, err)
	}
	if a.Home() != "demo" {
		t.Errorf("the planet is that of %s", a.Home())
	}
}

// A user that another location made while its tenant was removed takes nobody's e-mail address.
func TestLeftoversHaveNoAddress(t *testing.T) {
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
		t.Errorf("the address is that of %+v, %v", u, err)
	}
	if err := tenants.Create(ctx, Tenant{Name: "some", Email: "Eve@some.example", Contact: value.Object(), Metadata: value.Object()}, "new", nowhere); err != nil {
		t.Fatal(err)
	}
	if u, err := a.ByEmail("eve@some.example"); err != nil || u.Tenant != "some" {
		t.Errorf("the address is that of %+v, %v", u, err)
	}
}

// Of several who make one tenant at the same time, one does: the others do not touch what it has.
func TestTenantIsMadeOnce(t *testing.T) {
	t.Parallel()
	a := open(t, system(t), func(c *Config) { c.Home = "demo" })
	if _, err := a.Bootstrap(t.Context(), Root{APIKey: "demo.root.secret", NoPassword: true}); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	var made, placed atomic.Int32
	for range 4 {
		all.Go(func() {
			err := TenancyOf(a).Create(t.Context(), Tenant{Name: "acme", Contact: value.Object(), Metadata: value.Object()}, "new", func() error { placed.Add(1); return nil })
			if err == nil {
				made.Add(1)
			} else if !errors.Is(err, ErrTenantExists) {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if err := TenancyOf(a).RunIfAbsent("acme", func() error { return errors.New("it drops what a tenant has") }); err != nil {
		t.Error(err)
	}
	if made.Load() != 1 || placed.Load() != 1 {
		t.Errorf("made %d times, and its place %d times", made.Load(), placed.Load())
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

// The collections of strong documents must not reach a member of version 0.1.0, which has feature level 1.
func TestTenantNamesNeedUpgradedMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lowest atomic.Uint32
		f := systemAtLevel(t, lowest.Load)
		a := open(t, f, func(c *Config) { c.Home = "demo" })
		if _, err := a.Bootstrap(t.Context(), Root{APIKey: "demo.root.secret", NoPassword: true}); err != nil {
			t.Fatal(err)
		}
		tenants := TenancyOf(a)
		for _, step := range []struct {
			tenant  string
			level   uint32
			refused bool
			claimed bool
		}{
			{tenant: "unheard", refused: true},
			{tenant: "mixed", level: 1},
			{tenant: "upgraded", level: feature.Promises, claimed: true},
			{tenant: "restarted", claimed: true},
		} {
			lowest.Store(step.level)
			err := tenants.Create(t.Context(), Tenant{Name: step.tenant}, "hay", nowhere)
			if step.refused && fabric.CodeOf(err) != fabric.PromisePending || !step.refused && err != nil {
				t.Errorf("%s: %v", step.tenant, err)
			}
			if _, err := tenants.Get(step.tenant); (err != nil) != step.refused {
				t.Errorf("reading %s: %v", step.tenant, err)
			}
			for _, name := range []string{namesCollection, fabric.OwnersCollection} {
				if _, exists := f.Collection(name); exists != step.claimed {
					t.Errorf("%s: %s exists: %v", step.tenant, name, exists)
				}
			}
		}
	})
}
