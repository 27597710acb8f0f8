package settest

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// The cut keeps the new location out of the directory, and out of the members of the fabric.
func TestRemovalCallsALocationThatHasNotAnnouncedItself(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "lon/a1")
		heal := p.Cut("fra", "lon")
		p.Call("fra/a1", "_system", `POST /database {"name": "shop", "options": {"dcList": "fra,lon"}}`)
		remove := func() error {
			return p.Fixture.Owner("fra").SetFabricLocations(p.Ctx(), tenant, "shop", []string{"fra"}, false)
		}
		p.WantError(remove(), "calling leave-check at ")
		heal()
		p.Eventually(remove)
	})
}
