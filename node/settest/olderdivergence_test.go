package settest

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/feature"
)

func TestReferenceThatMeetsExpiryBesideAnOlderVersionIsReported(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, "fra/a1")
	p.fixture.SetFeatureLevel(&p.define("syd/a1").config, feature.Repairs-1)
	p.start("syd")
	p.call("fra/a1", "_system", `POST /database {"name": "shop", "options": {"dcList": "*"}}`)
	for _, name := range []string{"countries", "orders"} {
		p.eventually(func() error { return p.replyHas("fra/a1", "shop", `POST /collection {"name": "`+name+`"}`) })
	}
	p.meshAwait("GET /collection", `"orders"`, "syd/a1")
	// Each location needs the version of the other for a declaration, and a cut does not end that knowledge.
	p.meshAwait(`PUT /collection/countries/properties {"invariants": {"check": ["a != 1"]}}`, "", "fra/a1")
	p.meshAwait("GET /collection/countries/properties", "a != 1", "syd/a1")
	heal := p.cut("fra", "syd")
	p.call("syd/a1", "shop", `POST /index?collection=countries {"type": "ttl", "fields": ["at"], "expireAfter": 0}`)
	p.call("fra/a1", "shop", `PUT /collection/orders/properties {"invariants": {"reference": {"country": "countries"}}}`)
	heal()
	p.eventually(func() error {
		return p.replyHas("fra/a1", "_system", "GET /mesh/events", "different documents of countries")
	})
	if health := p.fixture.Owner("fra").Health(); !strings.Contains(strings.Join(health.Reasons, " "), "mesh/digest") {
		t.Errorf("the health is %+v", health)
	}
}
