package node_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// A starting location refuses writes until it has seen a peer's clock: guard.hold begins that state, and guard.release ends it.
// The test releases it while a fabric is being opened, after the fabric has begun to refuse writes but before it is among the
// node's open fabrics. That fabric must accept writes too.
func TestGuardReleaseReachesFabricBeingOpened(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		p.Must(p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}))
		shop, err := p.Node("fra").ReopenDuringRelease("demo", "shop")
		p.Must(err)
		p.Must(shop.WritesRefused())
	})
}
