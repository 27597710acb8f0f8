package access

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

var (
	keyHolder  = Holder{Tenant: "t", Name: "k", IsAPIKey: true}
	shopOrders = Subject{Fabric: "shop", Kind: KindCollection, Name: "orders"}
)

func TestRemovalOfAnInactiveUserWinsOverANewPassword(t *testing.T) {
	t.Parallel()
	a, b := cutShop(t, func(a *Access) {
		noError(t, a.SetRoles(t.Context(), annHolder, "shop", []string{RoleAdmin}))
		noError(t, changeUser(t, a, "t", "ann", UserChange{Active: new(false)}))
	})
	noError(t, a.DropUser(t.Context(), "t", "ann"))
	writeAfter(t, a, b)
	noError(t, changeUser(t, b, "t", "ann", UserChange{Password: new("late"), Active: new(true)}))
	heal(t, a, b)
	expectLogin(t, "t", "ann", "late", ErrUnauthorized, a, b)
	if err := changeUser(t, b, "t", "ann", UserChange{Active: new(true)}); !errors.Is(err, ErrUserNotFound) {
		t.Fatalf("a change of the removed user: %v", err)
	}
	createAnn(t, b)
	heal(t, a, b)
	expectLogin(t, "t", "ann", "pw", nil, a, b)
}

func setClerk(t *testing.T, at *Access, rules string) error {
	return at.SetRole(t.Context(), "t", "shop", Role{Name: "clerk", Rules: value.Lazy(rules)})
}

func createAcme(t *testing.T, at *Access) error {
	return TenancyOf(at).Create(t.Context(), Tenant{Name: "acme"}, "pw", func() error { return nil })
}

func TestLateRemovalSparesASuccessor(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	create := func(at *Access) {
		_, err := at.CreateKey(ctx, "t", RootUser, "k", "secret")
		noError(t, errors.Join(err, setClerk(t, at, `{"fabric":["read"]}`), createAcme(t, at)))
	}
	remove := func(at *Access) {
		noError(t, errors.Join(at.DropUser(ctx, "t", "ann"), at.DropKey(ctx, "t", "k"), at.DropRole(ctx, "t", "shop", "clerk"), TenancyOf(at).Drop(ctx, "acme")))
	}
	a, b := cutShop(t, create)
	remove(a)
	create(a)
	createAnn(t, a)
	noError(t, a.SetRoles(ctx, annHolder, "shop", []string{"clerk"}))
	writeAfter(t, a, b)
	noError(t, b.SetRoles(ctx, annHolder, "other", nil)) // its removal must not take the successor's list of roles along
	remove(b)
	heal(t, a, b)
	expectLogin(t, "t", "ann", "pw", nil, a, b)
	expectLogin(t, "acme", RootUser, "pw", nil, a, b)
	expectAuthentication(t, "apikey t.k.secret", nil, a, b)
	expectOrders(t, annHolder, "payroll", NoAccess, a, b)
	_, err := b.Role("t", "shop", "clerk")
	noError(t, err)
}

func TestLateChangeDoesNotRaiseANewKey(t *testing.T) {
	t.Parallel()
	create := func(at *Access) string {
		key, err := Assignment{Roles: map[string][]string{}}.CreateKey(t.Context(), at, "t", "ann", "k")
		noError(t, err)
		return key
	}
	a, b := cutShop(t, func(a *Access) { create(a) })
	noError(t, a.DropKey(t.Context(), "t", "k"))
	key := create(a)
	noError(t, b.SetRoles(t.Context(), keyHolder, "shop", []string{RoleAdmin}))
	heal(t, a, b)
	expectAuthentication(t, "apikey "+key, ErrUnauthorized, a, b)
}

// permission is something that a location can give and withdraw. A removal cannot be undone, so its give only changes the record.
type permission struct {
	name    string
	removal bool
	set     func(at *Access, give bool) error
	holds   func(at *Access) bool
}

func pick[T any](first bool, a, b T) T {
	if first {
		return a
	}
	return b
}

// removalPermissions are those that end with the removal of a record.
func removalPermissions(t *testing.T) []permission {
	ctx := t.Context()
	return []permission{
		{"user", true, func(at *Access, give bool) error {
			if give {
				return changeUser(t, at, "t", "bob", UserChange{Password: new("pw"), Active: new(true)})
			}
			return at.DropUser(ctx, "t", "bob")
		}, func(at *Access) bool { _, err := at.User("t", "bob"); return err == nil }},
		{"key", true, func(at *Access, give bool) error {
			if give {
				return at.SetRoles(ctx, keyHolder, "shop", []string{RoleAdmin})
			}
			return at.DropKey(ctx, "t", "k")
		}, func(at *Access) bool { _, err := at.Key("t", "k"); return err == nil }},
		{"role", true, func(at *Access, give bool) error {
			if give {
				return at.SetRole(ctx, "t", "shop", Role{Name: "spare", Rules: builtInRules(RoleAdmin)})
			}
			return at.DropRole(ctx, "t", "shop", "spare")
		}, func(at *Access) bool { _, err := at.Role("t", "shop", "spare"); return err == nil }},
		{"tenant", true, func(at *Access, give bool) error {
			if give {
				_, err := TenancyOf(at).Change(ctx, "spare", TenantChange{Password: new("pw"), DisplayName: new(at.random.text(4))})
				return err
			}
			return TenancyOf(at).Drop(ctx, "spare")
		}, func(at *Access) bool { _, err := TenancyOf(at).Get("spare"); return err == nil }},
	}
}

// settingPermissions are those that can be given again. Two share a list of roles, and two share the rules of a role.
func settingPermissions(t *testing.T) []permission {
	ctx, eve := t.Context(), Holder{Tenant: "t", Name: "eve"}
	all := []permission{
		{"active user", false, func(at *Access, give bool) error { return changeUser(t, at, "t", "ann", UserChange{Active: &give}) },
			func(at *Access) bool { _, err := at.alive("t", "ann"); return err == nil }},
		{"active tenant", false, func(at *Access, give bool) error {
			_, err := TenancyOf(at).Change(ctx, "acme", TenantChange{Active: &give})
			return err
		}, func(at *Access) bool { _, err := at.alive("acme", RootUser); return err == nil }},
		{"grant", false, func(at *Access, give bool) error {
			return at.SetGrant(ctx, annHolder, Subject{Fabric: "stock"}, pick(give, ReadWrite, ""))
		}, func(at *Access) bool { l, _ := at.Level(annHolder, Subject{Fabric: "stock"}); return l != NoAccess }},
		{"restriction", false, func(at *Access, give bool) error {
			if give {
				return at.Unrestrict(ctx, eve)
			}
			return at.SetGrant(ctx, eve, shopOrders, ReadOnly)
		}, func(at *Access) bool { l, _ := at.Level(eve, shopOrders); return l == ReadWrite }},
		{"billing", false, func(at *Access, give bool) error { return at.SetBilling(ctx, eve, pick(give, ReadWrite, ReadOnly)) },
			func(at *Access) bool { l, _ := at.Billing(eve); return l == ReadWrite }},
		{"attribute", false, func(at *Access, give bool) error {
			return at.SetAttributes(ctx, eve, value.Object(field("auditor", pick(give, value.Bool(true), value.Null()))))
		}, func(at *Access) bool { all, _ := at.Attributes(eve); return flag(all, "auditor") }},
	}
	for name, right := range map[string]policy.Right{RoleRead: policy.Read, RoleWrite: policy.Write} {
		toggle := func(list []string, give bool) []string {
			list = slices.DeleteFunc(list, func(s string) bool { return s == name })
			return pick(give, append(list, name), list)
		}
		roles := func(at *Access) []string { list, _, _ := at.RolesOf(annHolder, "other"); return list }
		all = append(all, permission{"assignment of " + name, false,
			func(at *Access, give bool) error {
				return at.SetRoles(ctx, annHolder, "other", toggle(roles(at), give))
			},
			func(at *Access) bool { return slices.Contains(roles(at), name) },
		}, permission{"right to " + name, false, func(at *Access, give bool) error {
			clerk, err := at.Role("t", "shop", "clerk")
			rights, _ := clerk.Rules.At(value.Path{"collections", "orders"})
			return errors.Join(err, setClerk(t, at, fmt.Sprintf(`{"collections":{"orders":%s}}`, stringArray(toggle(stringList(rights), give)))))
		}, func(at *Access) bool {
			return at.rightOnCollection(t, Identity{Tenant: "t", User: "ann"}, "shop", "orders").Has(right)
		}})
	}
	slices.SortFunc(all, func(a, b permission) int { return slices.Compare([]byte(a.name), []byte(b.name)) })
	return all
}

// After a cut, a permission is gone if either side ended with its withdrawal, and holds if it held at both sides.
func TestWithdrawalsWinOverRandomConcurrentChanges(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Of(8, 200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			ctx, rng := t.Context(), rand.New(rand.NewPCG(uint64(seed), 0))
			all := append(removalPermissions(t), settingPermissions(t)...)
			a := openWithUsers(t, "ann", "bob", "eve")
			_, err := a.CreateKey(ctx, "t", RootUser, "k", "")
			noError(t, errors.Join(err, createAcme(t, a), TenancyOf(a).Create(ctx, Tenant{Name: "spare"}, "pw", func() error { return nil })))
			noError(t, errors.Join(setClerk(t, a, `{}`), a.SetRoles(ctx, annHolder, "shop", []string{"clerk"})))
			for _, p := range all {
				noError(t, p.set(a, true))
			}
			sides := [2]*Access{a, partitionedReplica(t, a)}
			for range 4 {
				changeDuringCut(t, rng, sides, all)
				if rng.IntN(2) == 0 {
					a.system.SetStable(a.system.Seen())
				}
			}
		})
	}
}

func changeDuringCut(t *testing.T, rng *rand.Rand, sides [2]*Access, all []permission) {
	withdrawn := make([][2]bool, len(all))
	for range 50 {
		i, side, give := rng.IntN(len(all)), rng.IntN(2), rng.IntN(3) > 0
		p, at := all[i], sides[side]
		if p.removal && !p.holds(at) {
			continue
		}
		writeAfter(t, sides[1-side], at)
		noError(t, p.set(at, give))
		if p.holds(at) != give {
			t.Fatalf("%s: setting it to %t has no effect", p.name, give)
		}
		withdrawn[i][side] = !give
	}
	heldAtBoth := make([]bool, len(all))
	for i, p := range all {
		heldAtBoth[i] = p.holds(sides[0]) && p.holds(sides[1])
	}
	heal(t, sides[0], sides[1])
	for i, p := range all {
		switch holds := p.holds(sides[0]); {
		case holds != p.holds(sides[1]):
			t.Errorf("%s: the locations differ", p.name)
		case holds && (withdrawn[i][0] || withdrawn[i][1]):
			t.Errorf("%s: it is back", p.name)
		case !holds && heldAtBoth[i]:
			t.Errorf("%s: it is lost", p.name)
		}
	}
}

func TestWithdrawalsWinBesideAnUnheardLocation(t *testing.T) {
	t.Parallel()
	a, ctx := open(t, systemAtLevel(t, func() uint32 { return 0 }), nil), t.Context()
	_, err := a.Bootstrap(ctx, Root{Tenant: "t", Password: "pw"})
	noError(t, err)
	createAnn(t, a)
	b := partitionedReplica(t, a)
	noError(t, changeUser(t, b, "t", "ann", UserChange{Active: new(false)}))
	heal(t, a, b)
	noError(t, changeUser(t, a, "t", "ann", UserChange{Active: new(true)}))
	noError(t, changeUser(t, a, "t", "ann", UserChange{Active: new(false)}))
	writeAfter(t, a, b)
	noError(t, changeUser(t, b, "t", "ann", UserChange{Active: new(true)}))
	heal(t, a, b)
	expectLogin(t, "t", "ann", "pw", ErrUnauthorized, a, b)

	noError(t, a.DropUser(ctx, "t", "ann"))
	writeAfter(t, a, b)
	noError(t, changeUser(t, b, "t", "ann", UserChange{Password: new("late"), Active: new(true)}))
	heal(t, a, b)
	expectLogin(t, "t", "ann", "late", ErrUnauthorized, a, b)
	createAnn(t, a)
	expectLogin(t, "t", "ann", "pw", nil, a)
}

func TestStableVersionsGoButKeepTheirEffect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		a, b := cutShop(t, func(a *Access) { noError(t, setClerk(t, a, `{"operations":{"deny":["export"]}}`)) })
		noError(t, errors.Join(a.SetRoles(ctx, annHolder, "shop", []string{RoleRead, "clerk"}), a.SetGrant(ctx, annHolder, shopOrders, ReadOnly)))
		writeAfter(t, a, b)
		noError(t, errors.Join(b.SetRoles(ctx, annHolder, "shop", []string{RoleRead}), b.SetGrant(ctx, annHolder, shopOrders, ReadWrite)))
		heal(t, a, b)
		a.system.SetStable(a.system.Seen())
		synctest.Wait()
		noError(t, changeUser(t, a, "t", "ann", UserChange{DisplayName: new("Ann")}))
		if held, err := a.findPrivileges(annHolder); err != nil || len(held.versions) != 1 {
			t.Errorf("want only the version with the contested role: %+v, %v", held, err)
		}
		expectOrders(t, annHolder, "shop", ReadOnly, a)
		if rights, err := a.Rights(Identity{Tenant: "t", User: "ann"}, "shop"); rights.AllowsOperation("export") {
			t.Errorf("the denial is lost; %v", err)
		}
	})
}

func TestReplayedGrantKeepsTheInheritedLevel(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	for levels, want := range map[[2]Level]Level{{ReadOnly, ReadWrite}: ReadOnly, {ReadOnly, NoAccess}: NoAccess,
		{ReadWrite, ReadOnly}: ReadOnly, {ReadOnly, ReadOnly}: ReadOnly, {NoAccess, ReadOnly}: NoAccess} {
		inherited, given := levels[0], levels[1]
		a, evicted := cutShop(t, func(a *Access) { noError(t, a.SetGrant(ctx, annHolder, Subject{Fabric: "shop"}, inherited)) })
		noError(t, evicted.SetGrant(ctx, annHolder, shopOrders, given))
		written, err := evicted.readStored(usersCollection, "t:ann")
		noError(t, errors.Join(err, a.ReplayWithdrawals(ctx, 2, usersCollection, "t:ann", written.content)))
		expectOrders(t, annHolder, "shop", want, a)
	}
}
