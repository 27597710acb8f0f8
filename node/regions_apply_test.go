package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

// regionsApply creates, moves and drops a region (geo-partition) by applying definitions at an outsider, a location that does not store the region.
func regionsApply(t *testing.T, p *regionPlanet) {
	f := p.createFabric(t, "declared")
	outsider := client.Application{Client: f.client("nyc")}
	definition := func(location, more string) client.ApplyRequest {
		return client.ApplyRequest{Definition: fmt.Appendf(nil, `{"regions":{"eu":{"locations":[%q]}},"collections":{"people":{"placement":{"by":"region"}}}%s}`, location, more)}
	}
	apply := func(r client.ApplyRequest) error {
		_, err := outsider.Apply(within(t), r)
		return err
	}
	if diff, err := outsider.Diff(within(t), definition("fra", "")); err != nil || len(diff.Problems)+len(f.listed("nyc")) > 0 {
		t.Fatalf("the dry run failed or created a region: %+v, %v", diff, err)
	}
	f.must(apply(definition("fra", "")))
	f.awaitReplication()
	f.expectStatus(201, "fra", "POST", "/document/people?waitForSync=true", `{"_key":"ana","region":"eu"}`)

	const catching = `,"migrations":[{"name":"m","language":"js","code":"export default (_, db) => { try { db.get('people', 'eu:ana') } catch {} }"}]`
	if err := apply(definition("fra", catching)); !strings.Contains(fmt.Sprint(err), "only global data") {
		t.Errorf("a migration that catches the refusal: %v", err)
	}

	f.must(apply(definition("lon", "")))
	f.awaitReplication()
	f.expectStatus(200, "lon", "GET", "/document/people/eu:ana", "")
	f.expectStatus(421, "fra", "GET", "/document/people/eu:ana", "")

	f.must(apply(client.ApplyRequest{Definition: []byte("{}"), AllowDestructive: true}))
	f.expectStatus(404, "nyc", "GET", "/regions/eu", "")
}
