package access

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

func createAnn(t *testing.T, a *Access) {
	t.Helper()
	noError(t, a.CreateUser(t.Context(), User{Tenant: "t", Name: "ann", Active: true, Extra: value.Object()}, "pw"))
}

// createOlderAnn stores the user ann as a version that records no creations does.
func createOlderAnn(t *testing.T, a *Access) {
	t.Helper()
	doc := User{Tenant: "t", Name: "ann", Active: true, Extra: value.Object()}.document("hash")
	noError(t, a.create(t.Context(), fabric.NewWrite(fabric.Insert, usersCollection, "t:ann", doc)))
}

// expectAuthentication checks the outcome of an Authorization header at each location. A nil want means success.
func expectAuthentication(t *testing.T, header string, want error, locations ...*Access) {
	t.Helper()
	for _, at := range locations {
		if _, err := at.Authenticate(t.Context(), header, false); !errors.Is(err, want) {
			t.Errorf("%.20s: got %v, want %v", header, err, want)
		}
	}
}

func TestLateKeyDoesNotReachANewUser(t *testing.T) {
	t.Parallel()
	for name, create := range map[string][2]func(*testing.T, *Access){
		"both users of this version":      {createAnn, createAnn},
		"first user of an older version":  {createOlderAnn, createAnn},
		"second user of an older version": {createAnn, createOlderAnn},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, ctx := openWithUsers(t), t.Context()
			create[0](t, a)
			b := partitionedReplica(t, a)
			noError(t, a.DropUser(ctx, "t", "ann"))
			create[1](t, a)
			fresh, err := a.CreateKey(ctx, "t", "ann", "fresh", "")
			noError(t, err)
			late, err := b.CreateKey(ctx, "t", "ann", "late", "")
			noError(t, err)
			accessToken, err := b.CreateAccessToken(ctx, "t", "ann", "laptop", 0)
			noError(t, err)
			session, err := b.Sign(Identity{Tenant: "t", User: "ann", KeyID: "late"})
			noError(t, err)
			changeLater(t, a, b, func(n string) error { // a change that does not suspend the new user
				_, err := b.ChangeUser(ctx, "t", "ann", UserChange{DisplayName: &n})
				return err
			})
			headers := []string{"apikey " + late, "apikey " + accessToken.Text[len(accessTokenPrefix):], "bearer " + session}
			for _, header := range headers {
				expectAuthentication(t, header, nil, b)
			}
			heal(t, a, b)
			for _, header := range headers {
				expectAuthentication(t, header, ErrUnauthorized, a, b)
			}
			expectAuthentication(t, "apikey "+fresh, nil, a, b)
			keys, err := a.Keys("t")
			noError(t, err)
			for _, listed := range keys {
				k, err := a.Key("t", listed.ID)
				if want := k.ID == "fresh" || k.ID == "root"; err != nil || k.Active != want || listed.Active != want {
					t.Errorf("key %s: active %t, listed as active %t, %v", k.ID, k.Active, listed.Active, err)
				}
			}
		})
	}
}

func TestLateRootKeyDoesNotReachANewTenant(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t), t.Context()
	createTenant := func() { noError(t, TenancyOf(a).Create(ctx, Tenant{Name: "acme"}, "pw", func() error { return nil })) }
	createTenant()
	b := partitionedReplica(t, a)
	noError(t, TenancyOf(a).Drop(ctx, "acme"))
	createTenant()
	late, err := b.CreateKey(ctx, "acme", RootUser, "late", "")
	noError(t, err)
	expectAuthentication(t, "apikey "+late, nil, b)
	heal(t, a, b)
	expectAuthentication(t, "apikey "+late, ErrUnauthorized, a, b)
}

func TestConcurrentlyCreatedUserKeepsAllKeys(t *testing.T) {
	t.Parallel()
	a := openWithUsers(t)
	b := partitionedReplica(t, a)
	for id, at := range map[string]*Access{"a": a, "b": b} {
		createAnn(t, at)
		_, err := at.CreateKey(t.Context(), "t", "ann", id, "secret")
		noError(t, err)
	}
	heal(t, a, b)
	expectAuthentication(t, "apikey t.a.secret", nil, a, b)
	expectAuthentication(t, "apikey t.b.secret", nil, a, b)
}

func TestKeyOfAnOlderVersionWorksForANewerUser(t *testing.T) {
	t.Parallel()
	a := openWithUsers(t, "ann")
	w, key := a.keyWrite(fabric.Insert, "t", "ann", "older", "")
	_, err := a.system.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}})
	noError(t, err)
	expectAuthentication(t, "apikey "+key, nil, a)
}
