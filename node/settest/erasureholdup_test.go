package settest

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/feature"
)

func TestReceiptNamesTheSilentSetOfAnotherLocation(t *testing.T) {
	t.Parallel()
	s := erasureShop{newPlanet(t, "fra/a1")}
	s.add("lon/a1")
	s.must(s.client("fra/a1", "_system").CreateFabric(s.ctx(), "shop", "fra", "lon"))
	s.await(`POST /regions {"name": "eu", "locations": ["fra", "lon"]}`)
	s.eventually(func() error {
		eu, err := s.fixture.Owner("lon").Fabric(tenant, "shop.eu")
		if err != nil {
			return err
		}
		return eu.Require(s.ctx(), feature.Current)
	})
	s.add("lon/b1")
	s.stop("lon/b")
	s.await(erasureOf("eu:ana"), `"complete":false`, "set b of location lon does not answer")
}
