package access

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/access/policy"
)

// A second Access changes the system fabric and bypasses the cache, as replication does. The background goroutine of the first
// Access is stopped, so the cache must notice the changes without it.
func TestCacheSeesChangesAsSoonAsApplied(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t, "ann"), t.Context()
	other := open(t, a.system, nil)
	a.stop()
	<-a.done
	ann := Identity{Tenant: "t", User: "ann"}
	for rights, want := range map[string]policy.Right{`["read"]`: policy.Read, `["write"]`: policy.Write, `[]`: 0} {
		err := other.SetRole(ctx, "t", "shop", Role{"clerk", object(t, `{"collections":{"orders":`+rights+`}}`)})
		if err = errors.Join(err, other.SetRoles(ctx, Holder{Tenant: "t", Name: "ann"}, "shop", []string{"clerk"})); err != nil {
			t.Fatal(err)
		}
		if got := a.rightOnCollection(t, ann, "shop", "orders"); got != want {
			t.Errorf("after the role got %s, ann has the rights %v", rights, got)
		}
	}
	if _, err := a.Authenticate(ctx, "apikey t.root.secret", false); err != nil {
		t.Fatal(err)
	}
	if err := a.system.Reset(); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Authenticate(ctx, "apikey t.root.secret", false); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("authenticating with a key from before the reset: %v", err)
	}
}
