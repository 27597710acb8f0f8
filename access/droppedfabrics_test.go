package access

import (
	"context"
	"errors"
	"testing"
)

// One location removes the grants of a key, so that it has its user's rights, while another drops a fabric of those grants.
func TestLateDropDoesNotRaiseAKeyAboveItsUser(t *testing.T) {
	t.Parallel()
	ctx, key := t.Context(), Holder{Tenant: "t", Name: "k", IsAPIKey: true}
	create := func(a *Access) error {
		_, err := Assignment{}.CreateKey(ctx, a, "t", "ann", key.Name)
		return err
	}
	for _, second := range []Subject{wholeShop, {Fabric: "stock"}, {Fabric: Default}} {
		for name, removeGrants := range map[string]func(*Access) error{
			"recreated": func(a *Access) error { return errors.Join(a.DropKey(ctx, "t", key.Name), create(a)) },
			"revoked": func(a *Access) error {
				return errors.Join(a.SetGrant(ctx, key, wholeShop, ""), a.SetGrant(ctx, key, second, ""))
			},
		} {
			t.Run(second.Fabric+" "+name, func(t *testing.T) {
				a, b := cutShop(t, func(a *Access) {
					noError(t, errors.Join(a.SetRoles(ctx, annHolder, "other", []string{RoleRead}), create(a)))
					noError(t, errors.Join(a.SetGrant(ctx, key, wholeShop, ReadOnly), a.SetGrant(ctx, key, second, ReadOnly)))
				})
				noError(t, removeGrants(a))
				writeAfter(t, a, b)
				dropShop(t, b)
				heal(t, a, b)
				expectOrders(t, key, "payroll", NoAccess, a, b)
				expectOrders(t, key, "other", ReadOnly, a, b)
				if limited, err := a.Limited(key); limited || err != nil {
					t.Errorf("the key counts as limited, so others than root could give it a first grant; %v", err)
				}
			})
		}
	}
}

func TestLateWriteOpensNoFabricToAnUnrestrictedKey(t *testing.T) {
	t.Parallel()
	ctx, key := t.Context(), Holder{Tenant: "t", Name: "k", IsAPIKey: true}
	for _, late := range []func(*Access){
		func(b *Access) { dropShop(t, b) },
		func(b *Access) { noError(t, b.SetGrant(ctx, key, wholeShop, ReadWrite)) },
	} {
		for _, second := range []Subject{wholeShop, {Fabric: "payroll"}, {Fabric: Default}} {
			a, b := cutShop(t, func(a *Access) {
				_, err := Assignment{}.CreateKey(ctx, a, "t", "ann", key.Name)
				noError(t, errors.Join(err, a.SetRoles(ctx, annHolder, "other", []string{RoleRead})))
				noError(t, errors.Join(a.SetGrant(ctx, key, wholeShop, ReadOnly), a.SetGrant(ctx, key, second, ReadOnly)))
			})
			noError(t, a.Unrestrict(ctx, key))
			expectOrders(t, key, "other", ReadOnly, a)
			writeAfter(t, a, b)
			late(b)
			heal(t, a, b)
			expectOrders(t, key, "payroll", NoAccess, a, b)

			// After the repair, a first grant has its usual meaning: the level none does not return.
			noError(t, errors.Join(a.Unrestrict(ctx, key), a.SetGrant(ctx, key, Subject{Fabric: "stock"}, ReadOnly)))
			heal(t, a, b)
			expectOrders(t, key, "payroll", ReadWrite, a, b)
		}
	}
}

func TestLateDropRestoresNoRemovedRole(t *testing.T) {
	t.Parallel()
	ctx, key := t.Context(), Holder{Tenant: "t", Name: "k", IsAPIKey: true}
	a, b := cutShop(t, func(a *Access) {
		_, err := Assignment{}.CreateKey(ctx, a, "t", "ann", key.Name)
		noError(t, errors.Join(err, a.SetRoles(ctx, key, "shop", []string{RoleRead}), a.SetRoles(ctx, key, "payroll", []string{RoleAdmin})))
	})
	noError(t, errors.Join(a.Unrestrict(ctx, key), a.SetRoles(ctx, annHolder, "other", []string{RoleRead})))
	writeAfter(t, a, b)
	dropShop(t, b)
	heal(t, a, b)
	expectOrders(t, key, "payroll", NoAccess, a, b)
	expectOrders(t, key, "other", NoAccess, a, b) // the drop has restored an empty object of roles
	noError(t, a.Unrestrict(ctx, key))
	expectOrders(t, key, "other", ReadOnly, a)
}

func TestDropBesideARevocationLeavesAKeyOfRootRestricted(t *testing.T) {
	t.Parallel()
	ctx, key, all := t.Context(), Holder{Tenant: "t", Name: "k", IsAPIKey: true}, Subject{Fabric: Default}
	a, b := cutShop(t, func(a *Access) {
		_, err := Assignment{}.CreateKey(ctx, a, "t", RootUser, key.Name)
		noError(t, errors.Join(err, a.SetGrant(ctx, key, wholeShop, ReadOnly), a.SetGrant(ctx, key, all, ReadOnly)))
	})
	noError(t, a.SetGrant(ctx, key, all, ""))
	dropShop(t, b)
	heal(t, a, b)
	if limited, err := a.Limited(key); !limited {
		t.Errorf("the key is unrestricted; %v", err)
	}
}

func TestKeyOfRootStaysRestrictedAfterItsLastFabric(t *testing.T) {
	t.Parallel()
	a, ctx, key := openWithUsers(t), t.Context(), Holder{Tenant: "t", Name: "k", IsAPIKey: true}
	_, err := Assignment{}.CreateKey(ctx, a, "t", RootUser, key.Name)
	noError(t, errors.Join(err, a.SetGrant(ctx, key, wholeShop, ReadOnly), a.ForgetFabric(ctx, "t", "shop")))
	expectOrders(t, key, "other", ReadWrite, a)
	if rights, err := a.Rights(Identity{Tenant: "t", User: RootUser, KeyID: key.Name}, "other"); rights == nil {
		t.Errorf("the key is unrestricted; %v", err)
	}
}

func TestGrantsOfDroppedFabricsAllowNoSignIn(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t, "ann"), t.Context()
	noError(t, errors.Join(a.SetGrant(ctx, annHolder, wholeShop, ReadOnly), a.ForgetFabric(ctx, "t", "shop")))
	noError(t, a.SetRoles(ctx, annHolder, "other", []string{RoleRead}))
	guest := SSOUser{Tenant: "t", Name: "ann", Account: Account{"issuer", "client", "1"}, Roles: map[string][]string{"other": {}}}
	if _, _, err := a.Admit(ctx, guest); err == nil || err.Error() != guest.errNoRole().Error() {
		t.Errorf("got %v, want %v", err, guest.errNoRole())
	}
}

// endsAfterCommit is the context of a caller that leaves as soon as the system fabric has changed.
type endsAfterCommit struct {
	context.Context
	cancel  context.CancelFunc
	changed func() bool
}

func (c endsAfterCommit) Err() error {
	if c.changed() {
		c.cancel()
	}
	return c.Context.Err()
}

func (c endsAfterCommit) Done() <-chan struct{} {
	_ = c.Err()
	return c.Context.Done()
}

func TestUnrestrictOfAKeyOutlastsItsCaller(t *testing.T) {
	t.Parallel()
	key := Holder{Tenant: "t", Name: "k", IsAPIKey: true}
	a, _ := cutShop(t, func(a *Access) {
		_, err := Assignment{}.CreateKey(t.Context(), a, "t", "ann", key.Name)
		noError(t, errors.Join(err, a.SetRoles(t.Context(), key, "shop", []string{RoleRead})))
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	before := a.system.Seen()
	noError(t, a.Unrestrict(endsAfterCommit{ctx, cancel, func() bool { return !a.system.Seen().Equal(before) }}, key))
	expectOrders(t, key, "shop", ReadWrite, a)
}
