package access

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// withDirectory lets a location look up fabrics in a simplified directory, which listShop writes.
func withDirectory(a *Access) *Access {
	a.fabrics.lookup = func(tenant, name string) ([]string, bool, error) {
		doc, listed, err := a.read(reserved.Fabrics, tenant+":"+name)
		creations, _ := doc.Get("creations")
		var ids []string
		for _, m := range creations.Members() {
			if m.Value.Bool() {
				ids = append(ids, m.Name)
			}
		}
		return ids, listed, err
	}
	return a
}

// listShop replaces the creations that a location knows. As in the real directory, concurrent ones survive.
func listShop(t *testing.T, a *Access, creations ...string) {
	t.Helper()
	noError(t, a.collections(t.Context(), reserved.Fabrics))
	known, _, err := a.fabrics.lookup("t", "shop")
	noError(t, err)
	patch := value.Object()
	for _, id := range known {
		patch = patch.With(id, value.Bool(false))
	}
	for _, id := range creations {
		patch = patch.With(id, value.Bool(true))
	}
	w := fabric.NewWrite(fabric.UpsertPatch, reserved.Fabrics, "t:shop", value.Object(field("creations", patch)))
	_, err = a.system.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}})
	noError(t, err)
}

// cutShop returns two locations that have the user ann and the fabric shop, and no link.
func cutShop(t *testing.T, beforeCut func(*Access)) (a, b *Access) {
	a = withDirectory(openWithUsers(t, "ann"))
	listShop(t, a, "first")
	beforeCut(a)
	return a, withDirectory(partitionedReplica(t, a))
}

func dropShop(t *testing.T, a *Access) {
	t.Helper()
	listShop(t, a)
	noError(t, a.ForgetFabric(t.Context(), "t", "shop"))
}

func recreateShop(t *testing.T, a *Access) {
	t.Helper()
	dropShop(t, a)
	noError(t, a.ForgetFabric(t.Context(), "t", "shop"))
	origin, _ := a.system.Membership()
	listShop(t, a, fmt.Sprint(origin, " ", a.system.Seen().At(origin)))
}

// writeAfter moves the clock of later past all writes of earlier, so that its next write wins.
func writeAfter(t *testing.T, earlier, later *Access) {
	t.Helper()
	from, _ := earlier.system.Membership()
	to, _ := later.system.Membership()
	for i := 0; later.system.Seen().At(to) <= earlier.system.Seen().At(from); i++ {
		noError(t, later.SetAttributes(t.Context(), Holder{Tenant: "t", Name: RootUser}, value.Object(field("n", value.String(fmt.Sprint(to, i))))))
	}
}

// expectOrders checks a holder's level on the collection orders of a fabric at each location.
func expectOrders(t *testing.T, h Holder, fabricName string, want Level, locations ...*Access) {
	t.Helper()
	for i, at := range locations {
		if got, err := at.Level(h, Subject{Fabric: fabricName, Kind: KindCollection, Name: "orders"}); got != want {
			t.Errorf("location %d: %s has %q in %s, want %q; %v", i, h, got, fabricName, want, err)
		}
	}
}

var (
	annHolder = Holder{Tenant: "t", Name: "ann"}
	wholeShop = Subject{Fabric: "shop"}
)

func TestLateAssignmentDoesNotOpenANewFabric(t *testing.T) {
	t.Parallel()
	ctx, orders := t.Context(), Subject{Fabric: "shop", Kind: KindCollection, Name: "orders"}
	byRole := func(at *Access) error { return at.SetRoles(ctx, annHolder, "shop", []string{RoleRead}) }
	byGrant := func(at *Access) error { return at.SetGrant(ctx, annHolder, wholeShop, ReadOnly) }
	for name, c := range map[string]struct{ assign, late func(*Access) error }{
		"role":              {byRole, func(b *Access) error { return b.SetRoles(ctx, annHolder, "shop", []string{RoleAdmin}) }},
		"grant":             {byGrant, func(b *Access) error { return b.SetGrant(ctx, annHolder, orders, ReadWrite) }},
		"grant beside role": {byRole, func(b *Access) error { return b.SetGrant(ctx, annHolder, orders, ReadWrite) }},
		"role beside grant": {byGrant, func(b *Access) error { return b.SetRoles(ctx, annHolder, "shop", []string{RoleAdmin}) }},
		"revocation":        {byGrant, func(b *Access) error { return b.SetGrant(ctx, annHolder, wholeShop, "") }},
		"second drop":       {byGrant, func(b *Access) error { dropShop(t, b); return nil }},
		"second creation":   {byGrant, func(b *Access) error { recreateShop(t, b); return nil }},
		"revocation and drop": {byGrant, func(b *Access) error {
			defer dropShop(t, b)
			return b.SetGrant(ctx, annHolder, wholeShop, "")
		}},
	} {
		for _, lateWins := range []bool{true, false} {
			t.Run(fmt.Sprint(name, " ", lateWins), func(t *testing.T) {
				t.Parallel()
				a, b := cutShop(t, func(a *Access) {
					noError(t, errors.Join(c.assign(a), a.SetGrant(ctx, annHolder, Subject{Fabric: "other"}, ReadOnly)))
				})
				recreateShop(t, a)
				noError(t, c.assign(a))
				if lateWins {
					writeAfter(t, a, b)
				}
				noError(t, c.late(b))
				if !lateWins {
					writeAfter(t, b, a)
					recreateShop(t, a)
					noError(t, c.assign(a))
				}
				heal(t, a, b)
				expectOrders(t, annHolder, "shop", NoAccess, a, b)
				expectOrders(t, annHolder, "other", ReadOnly, a, b)
				if roles, _, err := a.RolesOf(annHolder, "shop"); len(roles) > 0 || err != nil {
					t.Errorf("the roles are %v, %v", roles, err)
				}

				noError(t, a.SetGrant(ctx, annHolder, Subject{Fabric: "shop", Kind: KindCollection, Name: "notes"}, ReadWrite))
				expectOrders(t, annHolder, "shop", NoAccess, a) // another assignment brings nothing back
				noError(t, c.assign(a))
				heal(t, a, b)
				expectOrders(t, annHolder, "shop", ReadOnly, a, b)
			})
		}
	}
}

// The drop at a knows nothing of the key, so only the new listing can end its cached rights at b.
func TestLateKeyDoesNotOpenANewFabric(t *testing.T) {
	t.Parallel()
	a, b := cutShop(t, func(*Access) {})
	_, err := Assignment{Roles: map[string][]string{"shop": {RoleWrite}}}.CreateKey(t.Context(), b, "t", RootUser, "late")
	noError(t, err)
	id := Identity{Tenant: "t", User: RootUser, KeyID: "late", Less: true}
	if b.rightOnCollection(t, id, "shop", "orders") == 0 {
		t.Error("the key has no right in the fabric that it was made for")
	}
	recreateShop(t, a)
	heal(t, a, b)
	for _, at := range []*Access{a, b} {
		if right := at.rightOnCollection(t, id, "shop", "orders"); right != 0 {
			t.Errorf("the key has the right %v in the new fabric", right)
		}
	}
	key := Holder{Tenant: "t", Name: "late", IsAPIKey: true}
	noError(t, a.Unrestrict(t.Context(), key))
	expectOrders(t, key, "shop", ReadWrite, a)
}

func TestLateRoleDoesNotApplyInANewFabric(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	clerk := func(right string) Role {
		return Role{Name: "clerk", Rules: value.Lazy(`{"collections":{"orders":["` + right + `"]}}`)}
	}
	a, b := cutShop(t, func(a *Access) { noError(t, a.SetRole(ctx, "t", "shop", clerk("read"))) })
	recreateShop(t, a)
	noError(t, errors.Join(a.SetRole(ctx, "t", "shop", clerk("read")), a.SetRoles(ctx, annHolder, "shop", []string{"clerk", RoleRead})))
	writeAfter(t, a, b)
	noError(t, b.SetRole(ctx, "t", "shop", clerk("write")))
	heal(t, a, b)

	expectOrders(t, annHolder, "shop", NoAccess, a, b)
	roles, err := a.Roles("t", "shop")
	noError(t, err)
	if _, err := a.Role("t", "shop", "clerk"); !errors.Is(err, ErrRoleNotFound) || slices.ContainsFunc(roles, func(r Role) bool { return r.Name == "clerk" }) {
		t.Errorf("the role is shown: %v, %v", roles, err)
	}
	guest := SSOUser{Tenant: "t", Name: "bob", Create: true, Account: Account{"issuer", "client", "1"}, Roles: map[string][]string{"shop": {"clerk"}, "other": {RoleRead}}}
	if _, _, err := a.Admit(ctx, guest); err != nil {
		t.Errorf("a stale role refuses a sign-in: %v", err)
	}
	noError(t, a.SetRole(ctx, "t", "shop", clerk("read")))
	heal(t, a, b)
	expectOrders(t, annHolder, "shop", ReadOnly, a, b)
}

func TestConcurrentAssignmentsInOneFabricMerge(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	collection := func(name string) Subject { return Subject{Fabric: "shop", Kind: KindCollection, Name: name} }
	a, b := cutShop(t, func(a *Access) {
		noError(t, errors.Join(a.SetRoles(ctx, annHolder, "shop", []string{RoleRead}),
			a.SetGrant(ctx, annHolder, collection("x"), ReadWrite), a.SetGrant(ctx, annHolder, collection("y"), ReadWrite)))
	})
	listShop(t, a, "concurrent", "first")
	noError(t, errors.Join(a.SetGrant(ctx, annHolder, collection("x"), ""), b.SetGrant(ctx, annHolder, collection("y"), "")))
	heal(t, a, b)
	expectOrders(t, annHolder, "shop", ReadOnly, a, b)

	noError(t, a.SetRoles(ctx, annHolder, "shop", []string{RoleWrite}))
	listShop(t, a, "concurrent") // the fabric survives a drop that saw only one of its creations
	expectOrders(t, annHolder, "shop", ReadWrite, a)
	held, err := a.findPrivileges(annHolder)
	noError(t, err)
	if len(held.markers["shop"]) != 1 {
		t.Errorf("markers pile up: %v", held.markers)
	}
	recreateShop(t, a)
	if held, err = a.findPrivileges(annHolder); err != nil || slices.ContainsFunc(held.markers["shop"], fabricMarker.isAssignment) {
		t.Errorf("markers outlive the fabric: %v, %v", held, err)
	}
}

// The drop replaces the last grant of a holder, which must not raise the rights that it has got concurrently.
func TestLateDropRaisesNoRights(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	a, b := cutShop(t, func(a *Access) { noError(t, a.SetGrant(ctx, annHolder, wholeShop, NoAccess)) })
	recreateShop(t, a)
	expectOrders(t, annHolder, "other", ReadWrite, a)
	noError(t, errors.Join(a.Unrestrict(ctx, annHolder), a.SetGrant(ctx, annHolder, wholeShop, NoAccess), a.SetRoles(ctx, annHolder, "other", []string{RoleRead})))
	writeAfter(t, a, b)
	dropShop(t, b)
	deliver(t, b, a)
	expectOrders(t, annHolder, "shop", NoAccess, a)
	expectOrders(t, annHolder, "other", ReadOnly, a)
	expectOrders(t, annHolder, "third", NoAccess, a)
}

func TestAssignmentAfterADropIsStaleUntilASignIn(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	a, b := cutShop(t, func(a *Access) { dropShop(t, a) })
	recreateShop(t, a)
	noError(t, b.SetRoles(ctx, annHolder, "shop", []string{RoleAdmin}))
	heal(t, a, b)
	expectOrders(t, annHolder, "shop", NoAccess, a, b)
	_, _, err := a.Admit(ctx, SSOUser{Tenant: "t", Name: "ann", Account: Account{"issuer", "client", "1"}, Roles: map[string][]string{"shop": {RoleRead}}})
	noError(t, err)
	expectOrders(t, annHolder, "shop", ReadOnly, a)
}

func TestConcurrentUnrestrictMakesNobodyStale(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	a, b := cutShop(t, func(a *Access) { noError(t, a.SetRoles(ctx, annHolder, "shop", []string{RoleRead})) })
	noError(t, a.Unrestrict(ctx, annHolder))
	writeAfter(t, a, b)
	noError(t, b.SetGrant(ctx, annHolder, Subject{Fabric: "shop", Kind: KindCollection, Name: "orders"}, ReadWrite))
	heal(t, a, b)
	expectOrders(t, annHolder, "shop", ReadWrite, a, b)
}

func TestTombstonesGoOnceAllLocationsHaveThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		a, _ := cutShop(t, func(*Access) {})
		drop := func(name string, want ...string) {
			t.Helper()
			noError(t, errors.Join(a.SetRoles(ctx, annHolder, name, []string{RoleRead}), a.ForgetFabric(ctx, "t", name)))
			held, err := a.findPrivileges(annHolder)
			noError(t, err)
			if got := slices.Sorted(maps.Keys(held.markers)); !slices.Equal(got, want) {
				t.Errorf("after the drop of %s there are markers for %v, want %v", name, got, want)
			}
		}
		drop("one", "one")
		drop("shop", "one", "shop") // it is still listed, so its assignment stays
		noError(t, env.Sleep(ctx, env.RealClock(), 2*tombstoneMargin))
		drop("two", "one", "shop", "two")
		a.system.SetStable(a.system.Seen())
		synctest.Wait()
		drop("three", "shop", "three", "two")
	})
}

// The drop and its removals are two commits, and another location can reuse the name between their arrivals.
func TestQuickRecreationElsewhereKeepsDefaultRights(t *testing.T) {
	t.Parallel()
	a, b := cutShop(t, func(a *Access) { noError(t, a.SetGrant(t.Context(), annHolder, wholeShop, ReadOnly)) })
	listShop(t, a)
	deliver(t, a, b)
	recreateShop(t, b)
	noError(t, a.ForgetFabric(t.Context(), "t", "shop"))
	heal(t, a, b)
	expectOrders(t, annHolder, "shop", ReadWrite, a, b)
}

func TestOnlyARevocationEndsARestrictionByGrants(t *testing.T) {
	t.Parallel()
	ctx, other, third := t.Context(), Subject{Fabric: "other"}, Subject{Fabric: "third"}
	a, b := cutShop(t, func(a *Access) {
		noError(t, errors.Join(a.SetGrant(ctx, annHolder, wholeShop, ReadOnly), a.SetGrant(ctx, annHolder, other, ReadOnly)))
	})
	expectLimited := func(want bool, after string) {
		t.Helper()
		if got, err := a.Limited(annHolder); got != want || err != nil {
			t.Errorf("after %s: limited is %t, %v", after, got, err)
		}
	}
	dropShop(t, a)
	noError(t, b.ForgetFabric(ctx, "t", "other"))
	heal(t, a, b)
	expectLimited(true, "concurrent drops")
	noError(t, a.SetGrant(ctx, annHolder, third, ""))
	expectLimited(true, "the revocation of a grant that it lacks")
	noError(t, errors.Join(a.SetGrant(ctx, annHolder, third, ReadOnly), a.SetGrant(ctx, annHolder, third, "")))
	expectLimited(false, "the revocation of the last grant")
	noError(t, errors.Join(a.SetGrant(ctx, annHolder, third, ReadOnly), a.ForgetFabric(ctx, "t", "third"), a.SetGrant(ctx, annHolder, Subject{Fabric: Default}, "")))
	expectLimited(false, "the revocation of the level on all fabrics")
}
