package access

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/value"
)

func object(t testing.TB, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// openWithUsers returns an Access whose tenant "t" has root and the named users, all with the password "pw".
func openWithUsers(t testing.TB, names ...string) *Access {
	t.Helper()
	a := open(t, system(t), nil)
	if _, err := a.Bootstrap(t.Context(), Root{Tenant: "t", Password: "pw", APIKey: "t.root.secret"}); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if err := a.CreateUser(t.Context(), User{Tenant: "t", Name: name, Active: true, Extra: value.Object()}, "pw"); err != nil {
			t.Fatal(err)
		}
	}
	return a
}

func (a *Access) rightOnCollection(t testing.TB, id Identity, fabric, collection string) policy.Right {
	t.Helper()
	r, err := a.Rights(id, fabric)
	if err != nil {
		t.Fatal(err)
	}
	return r.Collection(collection).Right()
}

func TestRolesRestrictUser(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t, "ann"), t.Context()
	ann, holder := Identity{Tenant: "t", User: "ann"}, Holder{Tenant: "t", Name: "ann"}
	if r, err := a.Rights(ann, "shop"); err != nil || r != nil {
		t.Fatalf("before there are roles: %v %v", r, err)
	}
	if err := a.SetRoles(ctx, holder, "shop", []string{"clerk"}); !errors.Is(err, ErrRoleNotFound) {
		t.Errorf("assigning an unknown role: %v", err)
	}
	clerk := Role{"clerk", object(t, `{"collections":{"orders":["read"]},"rows":{"orders":"d.owner == @user"}}`)}
	if err := a.SetRole(ctx, "t", "shop", clerk); err != nil {
		t.Fatal(err)
	}
	for _, bad := range []Role{{"read", clerk.Rules}, {"1", clerk.Rules}, {strings.Repeat("x", 65), clerk.Rules}, {"x", value.Null()}, {"x", object(t, `{"collection":{}}`)}} {
		if err := a.SetRole(ctx, "t", "shop", bad); !errors.Is(err, ErrBadArgument) {
			t.Errorf("%s %s: %v", bad.Name, bad.Rules, err)
		}
	}
	if err := a.SetRoles(ctx, holder, "shop", []string{"clerk", "clerk"}); err != nil {
		t.Fatal(err)
	}
	if a.rightOnCollection(t, ann, "shop", "orders") != policy.Read || a.rightOnCollection(t, ann, "shop", "other") != 0 || a.rightOnCollection(t, ann, "elsewhere", "orders") != 0 {
		t.Error("the rights differ from those that the role declares")
	}
	r, err := a.Rights(ann, "shop")
	if err != nil {
		t.Fatal(err)
	}
	if _, seen := r.Collection("orders").Redact(object(t, `{"owner":"ann"}`)); !seen {
		t.Error("@user is not the name of the user")
	}
	if err := a.SetRole(ctx, "t", "shop", Role{"clerk", object(t, `{"collections":{"*":["write"]}}`)}); err != nil {
		t.Fatal(err)
	}
	if a.rightOnCollection(t, ann, "shop", "other") != policy.Write {
		t.Error("the change of the role has no effect")
	}
	if err := a.DropRole(ctx, "t", "shop", "clerk"); !errors.Is(err, ErrRoleInUse) || !strings.Contains(err.Error(), "ann") {
		t.Errorf("dropping a role in use: %v", err)
	}
	if err := a.SetRoles(ctx, holder, "shop", nil); err != nil {
		t.Fatal(err)
	}
	if err := a.DropRole(ctx, "t", "shop", "clerk"); err != nil {
		t.Error(err)
	}
	if a.rightOnCollection(t, ann, "shop", "orders") != 0 {
		t.Error("a user with an empty list of roles has rights")
	}
	if err := a.Unrestrict(ctx, holder); err != nil {
		t.Fatal(err)
	}
	if r, err := a.Rights(ann, "shop"); err != nil || r != nil {
		t.Errorf("after Unrestrict: %v %v", r, err)
	}
	if err := a.SetRoles(ctx, Holder{Tenant: "t", Name: RootUser}, "shop", nil); !errors.Is(err, ErrBadArgument) {
		t.Errorf("roles for root: %v", err)
	}
}

// A key with its own roles has exactly those roles and is no longer root; Identity.Less marks such a key. A key without roles
// has the rights of its user.
func TestRolesOfKeys(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t, "ann"), t.Context()
	header := map[string]string{}
	for key, user := range map[string]string{"hers": "ann", "roots": RootUser} {
		whole, err := a.CreateKey(ctx, "t", user, key, "")
		if err != nil {
			t.Fatal(err)
		}
		header[key] = "apikey " + whole
	}
	identityOf := func(key string) Identity {
		id, err := a.Authenticate(ctx, header[key], false)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	if err := a.SetRoles(ctx, Holder{Tenant: "t", Name: "ann"}, "shop", []string{"read"}); err != nil {
		t.Fatal(err)
	}
	if id := identityOf("hers"); id.Less || a.rightOnCollection(t, id, "shop", "c") != policy.Read {
		t.Errorf("%+v does not have the rights of its user", id)
	}
	if id := identityOf("roots"); !id.Root() || a.rightOnCollection(t, id, "shop", "c")&policy.Admin == 0 {
		t.Errorf("%+v is not root", id)
	}
	for key := range header {
		if err := a.SetRoles(ctx, Holder{Tenant: "t", Name: key, IsAPIKey: true}, "shop", []string{"write"}); err != nil {
			t.Fatal(err)
		}
		if id := identityOf(key); id.Root() || !id.Less || a.rightOnCollection(t, id, "shop", "c") != policy.Read|policy.Write || a.rightOnCollection(t, id, "other", "c") != 0 {
			t.Errorf("%+v does not have the rights of the key", id)
		}
		token, err := a.Sign(identityOf(key))
		if err != nil {
			t.Fatal(err)
		}
		if id, err := a.Authenticate(ctx, "bearer "+token, false); err != nil || id != identityOf(key) {
			t.Errorf("a token of the key is for %+v, %v", id, err)
		}
	}
}

func TestGrants(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t, "ann"), t.Context()
	ann, holder := Identity{Tenant: "t", User: "ann"}, Holder{Tenant: "t", Name: "ann"}
	set := func(s Subject, l Level) {
		t.Helper()
		if err := a.SetGrant(ctx, holder, s, l); err != nil {
			t.Fatal(err)
		}
	}
	const reads, writes = policy.Read, policy.Read | policy.Write
	shop, orders := Subject{Fabric: "shop"}, Subject{"shop", KindCollection, "orders"}
	set(shop, ReadOnly)
	if a.rightOnCollection(t, ann, "shop", "c") != reads || a.rightOnCollection(t, ann, "other", "c")&policy.Admin == 0 {
		t.Error("one grant takes others away")
	}
	set(orders, ReadWrite)
	if a.rightOnCollection(t, ann, "shop", "orders") != writes || a.rightOnCollection(t, ann, "shop", "c") != reads {
		t.Error("wrong rights after a grant on one collection")
	}
	set(shop, "")
	set(orders, NoAccess)
	if a.rightOnCollection(t, ann, "shop", "orders") != 0 || a.rightOnCollection(t, ann, "shop", "c")&policy.Admin == 0 {
		t.Error("wrong rights after denying one collection")
	}
	set(Subject{"shop", KindCollection, Default}, ReadOnly)
	if a.rightOnCollection(t, ann, "shop", "c") != reads {
		t.Error("the default grant for collections does not apply")
	}
	set(Subject{Fabric: Default}, NoAccess)
	if a.rightOnCollection(t, ann, "other", "c") != 0 || a.rightOnCollection(t, ann, "shop", "c") != reads {
		t.Error("wrong rights after a default grant for fabrics")
	}
	for s, want := range map[Subject]Level{orders: NoAccess, {"shop", KindCollection, "c"}: ReadOnly, shop: NoAccess, {"shop", KindStream, "s"}: ReadOnly} {
		if l, err := a.Level(holder, s); err != nil || l != want {
			t.Errorf("the level of %+v is %s, want %s: %v", s, l, want, err)
		}
	}
	if err := a.SetGrant(ctx, holder, shop, "all"); !errors.Is(err, ErrBadArgument) {
		t.Errorf("an unknown level: %v", err)
	}
	if err := a.ForgetFabric(ctx, "t", "shop"); err != nil {
		t.Fatal(err)
	}
	if a.rightOnCollection(t, ann, "shop", "c") != 0 {
		t.Error("a grant outlives its fabric")
	}
}

func TestAttributes(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t), t.Context()
	key := Holder{Tenant: "t", Name: "root", IsAPIKey: true}
	for _, step := range []struct{ set, want string }{
		{`{"a":"1","b":[2],"c":true}`, `{"a":"1","b":[2],"c":true}`}, {`{"a":"2","b":null}`, `{"a":"2","c":true}`}, {`{}`, `{"a":"2","c":true}`},
	} {
		if err := a.SetAttributes(ctx, key, object(t, step.set)); err != nil {
			t.Fatal(err)
		}
		if got, err := a.Attributes(key); err != nil || got.String() != step.want {
			t.Errorf("after %s: %s, want %s: %v", step.set, got, step.want, err)
		}
	}
	if err := a.ClearAttributes(ctx, key); err != nil {
		t.Fatal(err)
	}
	if got, err := a.Attributes(key); err != nil || got.Len() != 0 {
		t.Errorf("cleared: %s %v", got, err)
	}
	for _, bad := range []string{`[]`, `{"a":{}}`, `{"":1}`} {
		if err := a.SetAttributes(ctx, key, object(t, bad)); !errors.Is(err, ErrBadArgument) {
			t.Errorf("%s: %v", bad, err)
		}
	}
	if err := a.SetAttributes(ctx, Holder{Tenant: "t", Name: "nobody"}, object(t, `{"a":1}`)); !errors.Is(err, ErrUserNotFound) {
		t.Errorf("attributes of an unknown user: %v", err)
	}
}

// Only an administrator of the fabric may set the attributes of a ticket (a short-lived scoped token), so they are valid only
// while its creator remains an administrator.
func TestTicketsOfFormerAdministrators(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t, "ann"), t.Context()
	holder := Holder{Tenant: "t", Name: "ann"}
	if err := a.SetRole(ctx, "t", "shop", Role{"own", object(t, `{"collections":{"orders":["read"]},"rows":{"orders":"d.owner == @user"}}`)}); err != nil {
		t.Fatal(err)
	}
	if err := a.SetRoles(ctx, holder, "shop", []string{"admin", "own"}); err != nil {
		t.Fatal(err)
	}
	token, err := a.Sign(Identity{Tenant: "t", User: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	ticket, _, err := a.Delegate(ctx, "bearer "+token, false, Scope{Fabric: "shop", Roles: []string{"own"}, Attributes: object(t, `{"user":"bob"}`)}, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	isVisible := func(doc string) bool {
		t.Helper()
		id, err := a.Authenticate(ctx, "bearer "+ticket, false)
		if err != nil {
			t.Fatal(err)
		}
		r, err := a.Rights(id, "shop")
		if err != nil {
			t.Fatal(err)
		}
		_, seen := r.Collection("orders").Redact(object(t, doc))
		return seen
	}
	if !isVisible(`{"owner":"bob"}`) || isVisible(`{"owner":"ann"}`) {
		t.Error("the ticket is not for bob")
	}
	if err := a.SetRoles(ctx, holder, "shop", []string{"own"}); err != nil {
		t.Fatal(err)
	}
	if isVisible(`{"owner":"bob"}`) || isVisible(`{"owner":"ann"}`) {
		t.Error("the ticket shows rows that its creator may no longer read or delegate")
	}
}

// Expiry is rounded down to a second, so only virtual time can test the last second of a ticket.
func TestTicketsForFabrics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, ticketsForFabrics)
}

func ticketsForFabrics(t *testing.T) {
	a, ctx := openWithUsers(t, "ann"), t.Context()
	holder := Holder{Tenant: "t", Name: "ann"}
	own := Role{"own", object(t, `{"collections":{"orders":["read"]},"rows":{"orders":"d.owner == @user && d.shop == @shop"}}`)}
	if err := a.SetRole(ctx, "t", "shop", own); err != nil {
		t.Fatal(err)
	}
	const root = "apikey t.root.secret"
	ticket := func(header string, s Scope) string {
		t.Helper()
		text, _, err := a.Delegate(ctx, header, false, s, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		return "Bearer " + text
	}
	for _, first := range []Scope{{Fabric: "shop", Roles: []string{"own"}, Attributes: object(t, `{"user":"u1","shop":7}`)}} {
		for _, header := range []string{ticket(root, first), ticket(ticket(root, first), Scope{Fabric: "shop"})} {
			id, err := withClockAhead(t, a, 59_000).Authenticate(ctx, header, false)
			if err != nil || id.Root() || id.Admin() {
				t.Fatalf("%+v %v", id, err)
			}
			r, err := a.Rights(id, "shop")
			if err != nil {
				t.Fatal(err)
			}
			for doc, want := range map[string]bool{`{"owner":"u1","shop":7}`: true, `{"owner":"u1","shop":8}`: false, `{"owner":"root","shop":7}`: false} {
				if _, seen := r.Collection("orders").Redact(object(t, doc)); seen != want {
					t.Errorf("%s is seen: %v", doc, seen)
				}
			}
			if a.rightOnCollection(t, id, "shop", "c") != 0 || a.rightOnCollection(t, id, "other", "orders") != 0 {
				t.Error("a ticket reaches further than its scope")
			}
			if _, err := withClockAhead(t, a, 61_000).Authenticate(ctx, header, false); !errors.Is(err, ErrUnauthorized) {
				t.Errorf("after expiry: %v", err)
			}
		}
	}
	if err := a.SetRoles(ctx, holder, "shop", []string{"own", "read"}); err != nil {
		t.Fatal(err)
	}
	token, _, err := a.Login(ctx, "t", "ann", "", "pw", false)
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range []Scope{{Fabric: "shop", Roles: []string{"admin"}}, {Fabric: "shop", Attributes: object(t, `{"user":"bob"}`)}, {Fabric: "other", Roles: []string{"read"}}} {
		if _, _, err := a.Delegate(ctx, "bearer "+token, false, bad, time.Minute); !errors.Is(err, ErrForbidden) {
			t.Errorf("%v delegated by a user with fewer rights: %v", bad, err)
		}
	}
	id, err := a.Authenticate(ctx, ticket("bearer "+token, Scope{Fabric: "shop", Roles: []string{"read"}}), false)
	if err != nil || a.rightOnCollection(t, id, "shop", "c") != policy.Read {
		t.Fatalf("delegating one of the user's own roles: %v", err)
	}
	if err := a.SetRoles(ctx, holder, "shop", []string{"own"}); err != nil {
		t.Fatal(err)
	}
	if a.rightOnCollection(t, id, "shop", "c") != 0 {
		t.Error("a ticket keeps a role that its creator has lost")
	}
	last := ticket("bearer "+token, Scope{Fabric: "shop"})
	other := "other"
	if _, err := a.ChangeUser(ctx, "t", "ann", UserChange{Password: &other}); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Authenticate(ctx, last, false); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("after a password change: %v", err)
	}
	for _, life := range []time.Duration{0, -time.Second, 25 * time.Hour} {
		if _, _, err := a.Delegate(ctx, root, false, Scope{Fabric: "shop"}, life); !errors.Is(err, ErrBadArgument) {
			t.Errorf("a lifetime of %v: %v", life, err)
		}
	}
}

// A feed ticket that is created with a fabric-scoped ticket has no more rights than that ticket.
func TestDerivedFeedTicketKeepsScope(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t), context.Background()
	scoped, _, err := a.Delegate(ctx, "apikey t.root.secret", false, Scope{Fabric: "shop", Roles: []string{"read"}}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	text, err := a.IssueTicket(ctx, "bearer "+scoped, false, "reading")
	if err != nil {
		t.Fatal(err)
	}
	redeemedHeader, _, err := a.Redeem(text)
	if err != nil {
		t.Fatal(err)
	}
	id, err := a.Authenticate(ctx, redeemedHeader, false)
	if err != nil || id.Root() || a.rightOnCollection(t, id, "shop", "c") != policy.Read || a.rightOnCollection(t, id, "other", "c") != 0 {
		t.Errorf("redeemed: %+v %v", id, err)
	}
	if header, purpose, err := a.Redeem(scoped); err != nil || purpose != AnyPurpose || header != "bearer "+scoped {
		t.Errorf("a ticket for a fabric stands for %q, %q, %v", header, purpose, err)
	}
}

func BenchmarkRights(b *testing.B) {
	a := openWithUsers(b, "ann")
	if err := a.SetRoles(b.Context(), Holder{Tenant: "t", Name: "ann"}, "shop", []string{"read"}); err != nil {
		b.Fatal(err)
	}
	for name, id := range map[string]Identity{"root": {Tenant: "t", User: RootUser}, "user": {Tenant: "t", User: "ann"}, "key": {Tenant: "t", User: "root", KeyID: "root"}} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := a.Rights(id, "shop"); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
