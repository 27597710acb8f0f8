package api

import (
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/fabric/scratch"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// accessWithUser returns the accounts of the tenant t, which has root and the user ann.
func accessWithUser(t *testing.T, active bool) *access.Access {
	t.Helper()
	f, err := scratch.Open(t.Context(), SystemFabric, "here", env.Real(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	a, err := access.Open(access.Config{System: f, Clock: env.RealClock(), Rand: env.Real().Rand, CheapHashes: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.Close)
	if _, err := a.Bootstrap(t.Context(), access.Root{Tenant: "t"}); err != nil {
		t.Fatal(err)
	}
	if err := a.CreateUser(t.Context(), User{Tenant: "t", Name: "ann", Active: active, Extra: value.Object()}, "pw"); err != nil {
		t.Fatal(err)
	}
	return a
}

// The call of ann stands for a request that was authenticated before root deactivated her.
func TestOnlyRootActivatesUsers(t *testing.T) {
	t.Parallel()
	s, yes := &Service{access: accessWithUser(t, false)}, true
	for _, caller := range []string{"ann", access.RootUser} {
		c := &Call{Tenant: "t", Identity: access.Identity{Tenant: "t", User: caller}}
		u, err := s.ChangeUser(t.Context(), c, "ann", UserChange{Active: &yes, DisplayName: &caller})
		if err != nil || u.Active != c.Identity.Root() || u.DisplayName != caller {
			t.Errorf("changed by %s: active %v, name %q, %v", caller, u.Active, u.DisplayName, err)
		}
	}
}
