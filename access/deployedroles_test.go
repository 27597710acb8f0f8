package access

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

const readsA, readsB, readsBoth = `{"collections":{"a":["read"]}}`, `{"collections":{"b":["read"]}}`, `{"collections":{"a":["read"],"b":["read"]}}`

// openWith opens a location that has the system fabric and a copy of the fabric shop, which may be nil.
func openWith(t *testing.T, system, shop *fabric.Fabric) *Access {
	return open(t, system, func(c *Config) { c.Fabric = func(_, _ string) *fabric.Fabric { return shop } })
}

func deployClerk(t *testing.T, at *Access, rules string) {
	t.Helper()
	if err := at.DeployRole(t.Context(), at.openFabric("demo", "shop"), "demo", "shop", Role{Name: "clerk", Rules: value.Lazy([]byte(rules))}); err != nil {
		t.Fatal(err)
	}
}

func wantClerkReads(t *testing.T, when string, at *Access, want string) {
	t.Helper()
	rights, err := at.Rights(Identity{Tenant: "demo", User: EndUser, Scope: Scope{Fabric: "shop", Roles: []string{"clerk"}}.String()}, "shop")
	got := ""
	for _, name := range []string{"a", "b"} {
		if err == nil && rights.Collection(name).Right() != 0 {
			got += name
		}
	}
	if got != want || err != nil {
		t.Errorf("%s: the clerk reads %q, %v; want %q", when, got, err, want)
	}
}

func TestEachOfTheTwoFabricsMayBeAhead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // fabrics that are created at one time have the same member
		current, shop := system(t), system(t)
		deployer, withOldShop, outsider := openWith(t, current, shop), openWith(t, current, system(t)), openWith(t, current, nil)
		withOldSystem := openWith(t, system(t), shop)
		if err := deployer.SetRole(t.Context(), "demo", "shop", Role{Name: "clerk", Rules: value.Lazy([]byte(readsA))}); err != nil {
			t.Fatal(err)
		}
		wantClerkReads(t, "before the switch", deployer, "a")
		deployClerk(t, deployer, readsB)
		wantClerkReads(t, "after the switch", deployer, "b")
		wantClerkReads(t, "without the fabric, before the copy", outsider, "a")
		if _, err := deployer.PublishRoles(t.Context(), shop, "demo", "shop"); err != nil {
			t.Fatal(err)
		}
		wantClerkReads(t, "without the fabric", outsider, "b")
		wantClerkReads(t, "with only the system fabric's writes", withOldShop, "a")
		wantClerkReads(t, "with only the switch", withOldSystem, "b")

		if err := withOldShop.SetRole(t.Context(), "demo", "shop", Role{Name: "clerk", Rules: value.Lazy([]byte(readsBoth))}); err != nil {
			t.Fatal(err)
		}
		wantClerkReads(t, "where it was set by hand", withOldShop, "ab")
		wantClerkReads(t, "after a concurrent change by hand", deployer, "b")
		if err := outsider.DropRole(t.Context(), "demo", "shop", "clerk"); err != nil {
			t.Fatal(err)
		}
		wantClerkReads(t, "after a removal without the fabric", deployer, "")
	})
}

func TestSalvagedWithdrawalNarrowsADeployedRole(t *testing.T) {
	t.Parallel()
	a := openWith(t, system(t), system(t))
	deployClerk(t, a, readsBoth)
	patch := value.Lazy([]byte(`{"version:7:x":[["rules"],` + readsA + `]}`))
	if err := a.ReplayWithdrawals(t.Context(), 7, rolesCollection, roleKey("demo", "shop", "clerk"), patch); err != nil {
		t.Fatal(err)
	}
	wantClerkReads(t, "after the salvage", a, "a")
}

func TestStoredFormsOfDeployedRoles(t *testing.T) {
	t.Parallel()
	current, shop := system(t), system(t)
	a := openWith(t, current, shop)
	deployClerk(t, a, readsA)
	_, err := a.PublishRoles(t.Context(), shop, "demo", "shop")
	if err == nil {
		err = a.SetRole(t.Context(), "demo", "shop", Role{Name: "clerk", Rules: value.Object()})
	}
	if err == nil {
		err = a.AnnounceRoles(t.Context(), shop, "demo", "shop", []Role{{Name: "clerk"}})
	}
	self, members := shop.Membership()
	deployer, _ := members.ByOrigin(self)
	by := fmt.Sprintf(`,\"deployer\":%d}"}`, deployer.Incarnation)
	announced := fmt.Sprintf(`{"deployed":"{\"from\":%d,\"supersedes\":{\"1\":1}`, changeset.SwitchedAt(shop)+1) + by
	version := `{"deployed":"{\"from\":1,\"rules\":\"{\\\"collections\\\":{\\\"a\\\":[\\\"read\\\"]}}\",\"first\":true` + by
	var stored []string
	if err == nil {
		err = a.eachConfig("role:demo:shop:clerk:", func(_ string, doc value.Value) error { stored = append(stored, doc.String()); return nil })
	}
	if want := announced + version + `{"edit":"{\"count\":1,\"after\":1}","origin":1}`; err != nil || strings.Join(stored, "") != want {
		t.Errorf("got %s, %v", stored, err)
	}
	if doc, _, err := shop.Get(t.Context(), reserved.AppliedData, "role:clerk:0000000000000001"); err != nil || string(doc.Text) != version {
		t.Errorf("got %s, %v", doc.Text, err)
	}
}

func TestDenialsOfARoleHoldBeforeItsSwitchArrives(t *testing.T) {
	t.Parallel()
	current, shop := system(t), system(t)
	deployer, withOldShop := openWith(t, current, shop), openWith(t, current, system(t))
	deployClerk(t, deployer, `{"collections":{"a":["read"]},"operations":{"deny":["dropCollection"]}}`)
	if _, err := deployer.PublishRoles(t.Context(), shop, "demo", "shop"); err != nil {
		t.Fatal(err)
	}
	wantClerkReads(t, "before the switch arrives", withOldShop, "")
	holder := Identity{Tenant: "demo", User: EndUser, Scope: Scope{Fabric: "shop", Roles: []string{RoleAdmin, "clerk"}}.String()}
	if rights, err := withOldShop.Rights(holder, "shop"); err != nil || rights.AllowsOperation("dropCollection") {
		t.Errorf("the holder's other role applies without the denial: %v", err)
	}
}

func TestASwitchNotifiesTwice(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &Access{alarm: newChangeNotifier()}
		go a.alarm.run(t.Context(), env.RealClock())
		NotifySwitch(a)
		synctest.Wait()
		second := UntilChange(a)
		time.Sleep(2 * minNotifyInterval)
		third := UntilChange(a)
		time.Sleep(2 * minNotifyInterval)
		if second.Err() == nil || third.Err() != nil {
			t.Errorf("second notification: %v; third: %v", second.Err(), third.Err())
		}
	})
}

// An error would hold up all later withdrawals of the location.
func TestSalvagedRemovalOfARoleThatADeployHasRemoved(t *testing.T) {
	t.Parallel()
	a := openWith(t, system(t), system(t))
	if err := a.SetRole(t.Context(), "demo", "shop", Role{Name: "clerk", Rules: value.Lazy([]byte(readsA))}); err != nil {
		t.Fatal(err)
	}
	deployClerk(t, a, "null")
	patch := value.Object(field(removalMarker, value.String("")))
	if err := a.ReplayWithdrawals(t.Context(), 7, rolesCollection, roleKey("demo", "shop", "clerk"), patch); err != nil {
		t.Error(err)
	}
}
