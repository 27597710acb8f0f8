package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// Node.DropFabric leaves the roles and grants to its caller, so alone it stands for a location that fails before it removes them.
func TestRecreatedFabricInheritsNoRights(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		must := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		fra, ctx, shop := p.Node("fra"), p.Ctx(), api.FabricSpec{Name: "shop"}
		a, ann := fra.Access(), access.Holder{Tenant: "demo", Name: "ann"}
		expectLevel := func(when string, want access.Level) {
			if got, err := a.Level(ann, access.Subject{Fabric: "shop"}); got != want {
				t.Errorf("%s: level %q, %v, want %q", when, got, err, want)
			}
		}
		must(a.CreateUser(ctx, access.User{Tenant: "demo", Name: "ann", Active: true, Extra: value.Object()}, "pw"))
		must(a.SetRoles(ctx, ann, "shop", []string{access.RoleRead})) // as a sign-in can before the fabric exists
		must(fra.CreateFabric(ctx, "demo", shop))
		expectLevel("first fabric", access.ReadOnly)

		must(a.SetGrant(ctx, ann, access.Subject{Fabric: "shop"}, access.ReadWrite))
		if err := fra.CreateFabric(ctx, "demo", shop); err == nil {
			t.Error("the fabric was created twice")
		}
		expectLevel("refused creation", access.ReadWrite)

		must(fra.DropFabric(ctx, "demo", "shop"))
		must(fra.CreateFabric(ctx, "demo", shop))
		expectLevel("second fabric", access.NoAccess)
	})
}

func TestLateRoleDoesNotOpenARecreatedFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd, ctx := p.Node("fra"), p.Node("syd"), p.Ctx()
		must := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		ann := access.Holder{Tenant: "demo", Name: "ann"}
		awaitLevel := func(n *node.Node, fabric string, want access.Level) {
			t.Helper()
			p.Await("ann has "+string(want)+" in "+fabric, func() bool {
				got, _ := n.Access().Level(ann, access.Subject{Fabric: fabric})
				return got == want
			})
		}
		must(fra.CreateFabric(ctx, "demo", api.FabricSpec{Name: "shop", Locations: []string{"fra"}}))
		must(fra.Access().CreateUser(ctx, access.User{Tenant: "demo", Name: "ann", Active: true, Extra: value.Object()}, "pw"))
		must(fra.Access().SetRoles(ctx, ann, "shop", []string{access.RoleRead}))
		awaitLevel(syd, "shop", access.ReadOnly)

		heal := p.Cut("fra", "syd")
		must(fra.DropFabric(ctx, "demo", "shop"))
		must(fra.CreateFabric(ctx, "demo", api.FabricSpec{Name: "shop", Locations: []string{"fra"}}))
		must(syd.Access().SetRoles(ctx, ann, "shop", []string{access.RoleAdmin}))
		must(syd.Access().SetRoles(ctx, ann, "_system", []string{access.RoleRead}))
		heal()
		awaitLevel(fra, "_system", access.ReadOnly) // so the earlier write of syd has arrived too
		awaitLevel(fra, "shop", access.NoAccess)
		awaitLevel(syd, "shop", access.NoAccess)

		if _, text := sendRequest(t, fra, "apikey "+key, "GET", "/_fabric/shop/_api/user/ann/roles", ""); !strings.Contains(text, `"stale":true`) {
			t.Errorf("the roles are shown as %s", text)
		}

		must(syd.Access().SetRoles(ctx, ann, "shop", []string{access.RoleWrite}))
		awaitLevel(fra, "shop", access.ReadWrite)
	})
}
