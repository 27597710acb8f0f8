package node_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// TestReconciliationBecomesIdle checks that reconciliation runs out of work with fabrics of all kinds, and that a membership
// change triggers another round at a location that learns of it.
func TestReconciliationBecomesIdle(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "nyc", "syd")
		fra := p.Node("fra")
		for name, locations := range map[string][]string{"all": nil, "one": {"fra"}, "two": {"fra", "syd"}, "gone": nil} {
			if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: name, Locations: locations}); err != nil {
				t.Fatal(err)
			}
		}
		p.Fabric("syd", "two")
		if err := fra.DropFabric(p.Ctx(), "demo", "gone"); err != nil {
			t.Fatal(err)
		}
		awaitReconciled := func() {
			t.Helper()
			for _, n := range p.Nodes() {
				p.Await("nothing left to do at "+n.Local().Name, n.Reconcile)
			}
		}
		awaitReconciled()
		syd := p.Node("syd")
		before := syd.Changed()
		if err := fra.SetFabricLocations(p.Ctx(), "demo", "two", []string{"fra", "nyc", "syd"}, false); err != nil {
			t.Fatal(err)
		}
		p.Await("syd has learned that nyc is a member", func() bool { return syd.Changed() > before })
		p.Fabric("nyc", "two")
		awaitReconciled()
		p.Restart("")
		p.AwaitContact()
		awaitReconciled()
	})
}
