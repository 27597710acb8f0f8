package settest

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

func TestReferenceThatMeetsExpiryBesideAnOlderVersionIsReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { p.Fixture.SetFeatureLevel(c, feature.Oldest) }
		p.Add("fra/a1", "syd/a1")
		p.Stop("fra")
		p.Fixture.SetFeatureLevel(&p.Find("fra")[0].Config, feature.Current)
		p.Start("fra")
		p.Settle("_system")
		p.Call("fra/a1", "_system", `POST /database {"name": "shop", "options": {"dcList": "*"}}`)
		for _, name := range []string{"countries", "orders"} {
			p.Eventually(func() error { return replyHas(p, "fra/a1", "shop", `POST /collection {"name": "`+name+`"}`) })
		}
		meshAwait(p, "GET /collection", `"orders"`, "syd/a1")
		// Each location needs the version of the other for a declaration, and a cut does not end that knowledge.
		meshAwait(p, `PUT /collection/countries/properties {"invariants": {"check": ["a != 1"]}}`, "", "fra/a1")
		meshAwait(p, "GET /collection/countries/properties", "a != 1", "syd/a1")
		heal := p.Cut("fra", "syd")
		p.Call("syd/a1", "shop", `POST /index?collection=countries {"type": "ttl", "fields": ["at"], "expireAfter": 0}`)
		p.Call("fra/a1", "shop", `PUT /collection/orders/properties {"invariants": {"reference": {"country": "countries"}}}`)
		heal()
		p.Eventually(func() error {
			return replyHas(p, "fra/a1", "_system", "GET /mesh/events", "different documents of countries")
		})
		if health := p.Fixture.Owner("fra").Health(); !strings.Contains(strings.Join(health.Reasons, " "), "mesh/digest") {
			t.Errorf("the health is %+v", health)
		}
	})
}
