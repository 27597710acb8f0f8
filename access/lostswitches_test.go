package access

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/value"
)

func clerk(rules string) Role { return Role{Name: "clerk", Rules: value.Lazy([]byte(rules))} }

func announceClerk(t *testing.T, at *Access, rules string) {
	t.Helper()
	noError(t, at.AnnounceRoles(t.Context(), at.openFabric("demo", "shop"), "demo", "shop", []Role{clerk(rules)}))
}

func publishRoles(t *testing.T, at *Access) {
	t.Helper()
	_, err := at.PublishRoles(t.Context(), at.openFabric("demo", "shop"), "demo", "shop")
	noError(t, err)
}

// twoCopies returns two locations with one system fabric. Their copies of shop have the same members, and a clerk who reads a and b.
func twoCopies(t *testing.T) (first, second *Access) {
	current := system(t)
	first, second = openWith(t, current, system(t)), openWith(t, current, system(t))
	deployClerk(t, first, readsBoth)
	deployClerk(t, second, readsBoth)
	publishRoles(t, first)
	return first, second
}

func TestAnAnnouncementLimitsOnlyMachinesWithoutTheFabric(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deployer, lagging := twoCopies(t)
		outsider := openWith(t, deployer.system, nil)
		announceClerk(t, deployer, readsA)
		wantClerkReads(t, "before the switch", deployer, "ab")
		publishRoles(t, deployer)
		wantClerkReads(t, "after a failed switch", outsider, "ab")

		announceClerk(t, deployer, readsB)
		deployClerk(t, deployer, readsB)
		wantClerkReads(t, "after a crash behind the switch", outsider, "b")
		wantClerkReads(t, "without the switch", lagging, "ab")
	})
}

func TestANewHolderLacksWhatTheLastSwitchHasWithdrawn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deployer, lagging := twoCopies(t)
		outsider := openWith(t, deployer.system, nil)
		for _, a := range []*Access{deployer, lagging, outsider} {
			a.fabrics.lookup = func(_, _ string) ([]string, bool, error) { return []string{"c"}, true, nil }
		}
		_, err := deployer.Bootstrap(t.Context(), Root{APIKey: "demo.root.secret", NoPassword: true})
		noError(t, err)
		create := func(at *Access, name string, roles ...string) {
			noError(t, Assignment{Roles: map[string][]string{"shop": roles}}.CreateUser(t.Context(), at, User{Tenant: "demo", Name: name, Active: true}, "pw"))
		}
		create(deployer, "old", "clerk")
		create(deployer, "promoted")
		announceClerk(t, deployer, readsA)
		deployClerk(t, deployer, readsA)
		create(deployer, "created", "clerk")
		create(outsider, "outside", "clerk")
		promoted := Holder{Tenant: "demo", Name: "promoted"}
		noError(t, deployer.SetRoles(t.Context(), promoted, "shop", []string{"clerk"}))
		noError(t, lagging.SetRoles(t.Context(), promoted, "shop", []string{"clerk"}))
		for name, readsB := range map[string]bool{"old": true, "promoted": false, "created": false, "outside": false} {
			rights, err := lagging.Rights(Identity{Tenant: "demo", User: name}, "shop")
			if err != nil || rights.Collection("a").Right() == 0 || rights.Collection("b").Right() != 0 != readsB {
				t.Errorf("%s has %v on a and %v on b: %v", name, rights.Collection("a").Right(), rights.Collection("b").Right(), err)
			}
		}
		marker := fmt.Sprintf(`{"creations":["c"],"fabric":"shop","pointer":%d}`, changeset.SwitchedAt(deployer.openFabric("demo", "shop")))
		if doc, _, err := deployer.read(usersCollection, "demo:created"); err != nil || !strings.Contains(doc.String(), marker) {
			t.Errorf("got %s, %v, want the marker %s", doc, err, marker)
		}
	})
}

func TestALostSwitchStillWithdraws(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ byHand, lost, want string }{
		"narrowed":                  {"", readsA, "a"},
		"removed":                   {"", "null", ""},
		"replaced a change by hand": {readsBoth, readsB, "b"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				deployer, _ := twoCopies(t)
				time.Sleep(time.Second) // the restored copy has another member
				restored := openWith(t, deployer.system, system(t))
				deployClerk(t, restored, readsBoth)
				if c.byHand != "" {
					noError(t, deployer.SetRole(t.Context(), "demo", "shop", clerk(c.byHand)))
				}
				announceClerk(t, deployer, c.lost)
				wantClerkReads(t, "after the restore", restored, c.want)
				publishRoles(t, restored)
				wantClerkReads(t, "when the next apply has begun", restored, c.want)
				wantClerkReads(t, "without the fabric", openWith(t, deployer.system, nil), c.want)
				deployClerk(t, restored, readsBoth)
				wantClerkReads(t, "after its switch", restored, "ab")
			})
		})
	}
}

func TestALostSwitchYieldsToAChangeByHandAndKeepsItsDenials(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deployer, _ := twoCopies(t)
		time.Sleep(time.Second)
		restored, shop := openWith(t, deployer.system, system(t)), deployer.openFabric("demo", "shop")
		deployClerk(t, restored, readsBoth)
		const denials = `{"operations":{"deny":["dropCollection"]}}`
		careful := Role{Name: "careful", Rules: value.Lazy([]byte(denials)).With("fabric", stringArray([]string{"read"}))}
		noError(t, errors.Join(deployer.AnnounceRoles(t.Context(), shop, "demo", "shop", []Role{clerk(readsA), careful}),
			restored.SetRole(t.Context(), "demo", "shop", clerk(readsB))))
		wantClerkReads(t, "after a change by hand", restored, "b")
		publishRoles(t, restored)
		if role, err := restored.Role("demo", "shop", "careful"); err != nil || role.Rules.String() != denials {
			t.Errorf("got %s, %v, want only the denials", role.Rules, err)
		}
	})
}

func TestALostRemovalKeepsTheDenialsOfARole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const careful = `{"collections":{"a":["read"]},"operations":{"deny":["dropCollection"]}}`
		wantOnlyDenials := func(when string, at *Access) {
			wantClerkReads(t, when, at, "")
			holder := Identity{Tenant: "demo", User: EndUser, Scope: Scope{Fabric: "shop", Roles: []string{RoleAdmin, "clerk"}}.String()}
			if rights, err := at.Rights(holder, "shop"); err != nil || rights.AllowsOperation("dropCollection") {
				t.Errorf("%s: the holder's other role applies without the denial: %v", when, err)
			}
		}
		deployer, _ := twoCopies(t)
		time.Sleep(time.Second)
		restored, survivor := openWith(t, deployer.system, system(t)), openWith(t, system(t), system(t))
		deployClerk(t, restored, careful)
		announceClerk(t, deployer, "null")
		wantOnlyDenials("after a restore", restored)
		publishRoles(t, restored)
		wantOnlyDenials("when the next apply has begun", restored)

		deployClerk(t, survivor, careful)
		noError(t, survivor.replayDeployedRemoval(t.Context(), "demo", "shop", "clerk"))
		wantOnlyDenials("after a salvage", survivor)
	})
}
