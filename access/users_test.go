package access

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestNewUserInheritsNoKeys(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t, "ann"), t.Context()
	b := partitionedReplica(t, a)
	noError(t, a.DropUser(ctx, "t", "ann"))
	key, err := b.CreateKey(ctx, "t", "ann", "left", "")
	noError(t, err)
	heal(t, a, b)
	noError(t, a.CreateUser(ctx, User{Tenant: "t", Name: "ann", Active: true, Extra: value.Object()}, "other"))
	if _, err := a.byKey(key); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("the key of the earlier user: %v", err)
	}
	if err := a.CreateUser(ctx, User{Tenant: "t", Name: RootUser}, "other"); !errors.Is(err, ErrUserExists) {
		t.Errorf("a second root: %v", err)
	}
	if _, err := a.byKey("t.root.secret"); err != nil {
		t.Errorf("the key of an existing user: %v", err)
	}
}
