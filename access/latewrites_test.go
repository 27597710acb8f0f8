package access

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

// expectLogin checks the outcome of a login at each location.
func expectLogin(t *testing.T, tenant, name, password string, want error, locations ...*Access) {
	t.Helper()
	for _, at := range locations {
		if _, _, err := at.Login(t.Context(), tenant, name, "", password, false); !errors.Is(err, want) {
			t.Errorf("%s with %q: got %v, want %v", name, password, err, want)
		}
	}
}

// expectActive checks how each location describes and lists a user.
func expectActive(t *testing.T, tenant, name string, want bool, locations ...*Access) {
	t.Helper()
	for _, at := range locations {
		u, err := at.User(tenant, name)
		noError(t, err)
		all, err := at.Users(tenant)
		noError(t, err)
		for _, listed := range append(all, u) {
			if listed.Name == name && listed.Active != want {
				t.Errorf("%s: active is %t", name, listed.Active)
			}
		}
	}
}

func changeUser(t *testing.T, at *Access, tenant, name string, c UserChange) error {
	t.Helper()
	_, err := at.ChangeUser(t.Context(), tenant, name, c)
	return err
}

func TestLateChangeSuspendsANewUserUntilItIsReset(t *testing.T) {
	t.Parallel()
	ann := Holder{Tenant: "t", Name: "ann"}
	for name, change := range map[string]func(*testing.T, *Access, string) error{
		"password": func(t *testing.T, b *Access, _ string) error {
			return changeUser(t, b, "t", "ann", UserChange{Password: new("late")})
		},
		"address": func(t *testing.T, b *Access, n string) error {
			return changeUser(t, b, "t", "ann", UserChange{Email: new(n + "@example.com")})
		},
		"roles": func(t *testing.T, b *Access, n string) error { return b.SetRoles(t.Context(), ann, "fabric"+n, nil) },
		"attributes": func(t *testing.T, b *Access, n string) error {
			return b.SetAttributes(t.Context(), ann, value.Object(field("team", value.String(n))))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, ctx := openWithUsers(t, "ann"), t.Context()
			noError(t, change(t, a, "early")) // its marker must go with the first user, and must not hide the late one
			b := partitionedReplica(t, a)
			noError(t, a.DropUser(ctx, "t", "ann"))
			createAnn(t, a)
			key, err := a.CreateKey(ctx, "t", "ann", "fresh", "")
			noError(t, err)
			expectLogin(t, "t", "ann", "pw", nil, a)
			changeLater(t, a, b, func(n string) error { return change(t, b, n) })
			heal(t, a, b)

			expectLogin(t, "t", "ann", "late", ErrUnauthorized, a, b)
			expectLogin(t, "t", "ann", "pw", ErrUnauthorized, a, b)
			expectAuthentication(t, "apikey "+key, ErrUnauthorized, a, b)
			if err := changeUser(t, a, "t", "ann", UserChange{Active: new(true)}); !errors.Is(err, ErrBadArgument) {
				t.Errorf("activation without a password: %v", err)
			}
			noError(t, changeUser(t, a, "t", "ann", UserChange{Password: new("own")})) // all that a user can ask for itself
			expectActive(t, "t", "ann", false, a, b)

			noError(t, changeUser(t, a, "t", "ann", UserChange{Password: new("reset"), Active: new(true)}))
			heal(t, a, b)
			expectActive(t, "t", "ann", true, a, b)
			expectLogin(t, "t", "ann", "reset", nil, a, b)
			expectAuthentication(t, "apikey "+key, nil, a, b)
		})
	}
}

func TestLateWritesDoNotOpenANewTenant(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t), t.Context()
	createTenant := func() { noError(t, TenancyOf(a).Create(ctx, Tenant{Name: "acme"}, "pw", func() error { return nil })) }
	createUser := func(at *Access, name string) {
		noError(t, at.CreateUser(ctx, User{Tenant: "acme", Name: name, Active: true, Extra: value.Object()}, "pw"))
	}
	createTenant()
	b := partitionedReplica(t, a)
	noError(t, TenancyOf(a).Drop(ctx, "acme"))
	createTenant()
	createUser(a, "bob")
	createUser(b, "eve")
	changeLater(t, a, b, func(string) error { return changeUser(t, b, "acme", RootUser, UserChange{Password: new("late")}) })
	expectLogin(t, "acme", "eve", "pw", nil, b) // b now has the user in its cache
	heal(t, a, b)

	expectLogin(t, "acme", "eve", "pw", ErrUnauthorized, a, b)
	expectActive(t, "acme", "eve", false, a, b)
	expectLogin(t, "acme", RootUser, "late", ErrUnauthorized, a, b)
	expectLogin(t, "acme", "bob", "pw", nil, a, b)

	_, err := TenancyOf(a).Change(ctx, "acme", TenantChange{Password: new("reset")})
	noError(t, err)
	noError(t, changeUser(t, a, "acme", "eve", UserChange{Password: new("reset"), Active: new(true)}))
	heal(t, a, b)
	expectLogin(t, "acme", RootUser, "reset", nil, a, b)
	expectLogin(t, "acme", "eve", "reset", nil, a, b)
}

func TestChangesOfAConcurrentlyCreatedUserSuspendNobody(t *testing.T) {
	t.Parallel()
	a := openWithUsers(t)
	b := partitionedReplica(t, a)
	for _, at := range []*Access{a, b} {
		createAnn(t, at)
		noError(t, changeUser(t, at, "t", "ann", UserChange{Password: new("changed")}))
	}
	heal(t, a, b)
	expectLogin(t, "t", "ann", "changed", nil, a, b)
}

// recreateAnn removes and creates the user ann at a, and returns a location that has not learned of that.
func recreateAnn(t *testing.T, a *Access) *Access {
	t.Helper()
	b := partitionedReplica(t, a)
	noError(t, a.DropUser(t.Context(), "t", "ann"))
	createAnn(t, a)
	return b
}

func TestResetRemovesALateAccountLink(t *testing.T) {
	t.Parallel()
	a := openWithUsers(t, "ann")
	b := recreateAnn(t, a)
	changeLater(t, a, b, func(n string) error { return changeUser(t, b, "t", "ann", UserChange{DisplayName: &n}) })
	guest := SSOUser{Tenant: "t", Name: "ann", Account: Account{"https://provider.example", "client", "former"}}
	_, _, err := b.Admit(t.Context(), guest)
	noError(t, err)
	heal(t, a, b)
	expectActive(t, "t", "ann", false, a, b)
	noError(t, changeUser(t, a, "t", "ann", UserChange{Password: new("reset"), Active: new(true)}))
	guest.Account.Subject = "current"
	_, _, err = a.Admit(t.Context(), guest)
	noError(t, err)
}

func TestResetDoesNotHideAChangeOnItsWay(t *testing.T) {
	t.Parallel()
	a := openWithUsers(t, "ann")
	b := recreateAnn(t, a)
	changeLater(t, a, b, func(string) error { return changeUser(t, b, "t", "ann", UserChange{Password: new("late")}) })
	deliver(t, b, a)
	noError(t, b.SetRoles(t.Context(), Holder{Tenant: "t", Name: "ann"}, "shop", nil))
	for range 20 { // so that the reset has the later timestamp
		noError(t, changeUser(t, a, "t", "ann", UserChange{Password: new("reset"), Active: new(true)}))
	}
	expectActive(t, "t", "ann", true, a)
	heal(t, a, b)
	expectActive(t, "t", "ann", false, a, b)
}

func TestLateDropOfAFabricDoesNotRaiseANewUser(t *testing.T) {
	t.Parallel()
	a, ctx, ann := openWithUsers(t, "ann"), t.Context(), Holder{Tenant: "t", Name: "ann"}
	noError(t, a.SetGrant(ctx, ann, Subject{Fabric: "dropped"}, ReadOnly))
	b := recreateAnn(t, a)
	noError(t, a.SetGrant(ctx, ann, Subject{Fabric: Default}, NoAccess))
	changeLater(t, a, b, func(n string) error { return changeUser(t, b, "t", "ann", UserChange{DisplayName: &n}) })
	noError(t, b.ForgetFabric(ctx, "t", "dropped"))
	heal(t, a, b)
	expectActive(t, "t", "ann", true, a, b)
	expectOrders(t, ann, "other", NoAccess, a, b)
}

func TestUserOfARemovedTenantDoesNotTakeOverItsNamesake(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t), t.Context()
	createTenant := func() { noError(t, TenancyOf(a).Create(ctx, Tenant{Name: "acme"}, "pw", func() error { return nil })) }
	createAdmin := func(at *Access, keyID string) (header string) {
		noError(t, at.CreateUser(ctx, User{Tenant: "acme", Name: "admin", Active: true, Extra: value.Object()}, keyID))
		key, err := at.CreateKey(ctx, "acme", "admin", keyID, "")
		noError(t, err)
		return "apikey " + key
	}
	createTenant()
	b := partitionedReplica(t, a)
	noError(t, TenancyOf(a).Drop(ctx, "acme"))
	createTenant()
	former, current := createAdmin(b, "former"), createAdmin(a, "current")
	changeLater(t, a, b, func(string) error { return changeUser(t, b, "acme", "admin", UserChange{Password: new("late")}) })
	heal(t, a, b)
	expectAuthentication(t, former, ErrUnauthorized, a, b)
	expectLogin(t, "acme", "admin", "late", ErrUnauthorized, a, b)

	noError(t, changeUser(t, a, "acme", "admin", UserChange{Password: new("reset"), Active: new(true)}))
	heal(t, a, b)
	expectAuthentication(t, former, ErrUnauthorized, a, b)
	expectAuthentication(t, current, nil, a, b)
}

func TestChangeOfRootKeepsTheCachedUsersOfOtherTenants(t *testing.T) {
	t.Parallel()
	a := openWithUsers(t, "ann")
	noError(t, TenancyOf(a).Create(t.Context(), Tenant{Name: "acme"}, "pw", func() error { return nil }))
	before, err := a.findUser("t", "ann")
	noError(t, err)
	noError(t, changeUser(t, a, "acme", RootUser, UserChange{DisplayName: new("Root")}))
	if after, err := a.findUser("t", "ann"); err != nil || after != before {
		t.Errorf("the user was read again, so its password is hashed again: %v", err)
	}
}
