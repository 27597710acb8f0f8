package settest

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestReceiptNamesTheSilentSetOfAnotherLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := erasureShop{testplanet.New(t, "fra/a1")}
		s.Add("lon/a1")
		s.Must(s.Client("fra/a1", "_system").CreateFabric(s.Ctx(), "shop", "fra", "lon"))
		s.await(`POST /regions {"name": "eu", "locations": ["fra", "lon"]}`)
		s.Eventually(func() error {
			eu, err := s.Fixture.Owner("lon").Fabric(tenant, "shop.eu")
			if err != nil {
				return err
			}
			return eu.Require(s.Ctx(), feature.Current)
		})
		s.Add("lon/b1")
		s.Stop("lon/b")
		s.await(erasureOf("eu:ana"), `"complete":false`, "set b of location lon does not answer")
	})
}
