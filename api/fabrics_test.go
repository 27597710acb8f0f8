package api

import (
	"context"
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/internal/env"
)

// cancellingPlanet is a stub of the cluster that cancels the request while the drop of a fabric commits.
type cancellingPlanet struct {
	Planet
	cancel context.CancelFunc
}

func (cancellingPlanet) Local() Location                 { return Location{Name: "here"} }
func (cancellingPlanet) ListFabrics(string) []FabricInfo { return nil }

func (p cancellingPlanet) DropFabric(ctx context.Context, _, _ string) error {
	p.cancel()
	return ctx.Err()
}

func TestDropFabricOutlivesItsRequest(t *testing.T) {
	t.Parallel()
	a := accessWithUser(t, true)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := New(Config{Planet: cancellingPlanet{cancel: cancel}, Access: a, Env: env.Real()})
	defer s.Close()
	if err := a.SetRoles(ctx, access.Holder{Tenant: "t", Name: "ann"}, "shop", []string{access.RoleRead}); err != nil {
		t.Fatal(err)
	}
	if err := s.DropFabric(ctx, &Call{Tenant: "t", FabricName: SystemFabric}, "shop"); err != nil {
		t.Error(err)
	}
	if err := a.CheckRoleUnused("t", "shop", access.RoleRead); err != nil {
		t.Error(err)
	}
}
