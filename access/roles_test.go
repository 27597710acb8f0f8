package access

import (
	"context"
	"sync"
	"testing"
)

// hookedContext calls a function whenever a commit consults the context.
type hookedContext struct {
	context.Context
	hook func()
}

func (c hookedContext) Err() error {
	c.hook()
	return c.Context.Err()
}

func (c hookedContext) Value(key any) any {
	c.hook()
	return c.Context.Value(key)
}

// ForgetFabric removes the role assignments of a dropped fabric from their holders: users and API keys. If a user is deleted
// between its scan and its commit, it must still succeed, and must not recreate that user.
func TestForgetFabricSkipsRemovedHolders(t *testing.T) {
	t.Parallel()
	names := []string{"ann", "bob", "eve"}
	a, ctx := openWithUsers(t, names...), t.Context()
	for _, name := range names {
		noError(t, a.SetRoles(ctx, Holder{Tenant: "t", Name: name}, "shop", []string{RoleRead}))
	}
	afterScan := sync.OnceFunc(func() { noError(t, a.DropUser(ctx, "t", "bob")) })
	noError(t, a.ForgetFabric(hookedContext{ctx, afterScan}, "t", "shop"))
	noError(t, a.CheckRoleUnused("t", "shop", RoleRead))
	if _, err := a.User("t", "bob"); err == nil {
		t.Error("the removed user exists")
	}
}

func TestForgetFabricSparesAReusedName(t *testing.T) {
	t.Parallel()
	a := openWithUsers(t, "ann")
	ann := grant(t, a, "shop=ro")
	listShop(t, withDirectory(a), "second")
	noError(t, a.ForgetFabric(t.Context(), "t", "shop"))
	if got, err := a.Level(ann, Subject{Fabric: "shop"}); got != ReadOnly {
		t.Errorf("level %q, %v, want ro", got, err)
	}
}
