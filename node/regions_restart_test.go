package node_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestKeysStayWithTheirMemberAcrossARestart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := startOutsider(t, "lon", "fra")
		f.expect(200, "", `nyc PUT /functions/enrol {"code":"export default (_, db) => db.insert('people', {region: 'eu'})"}`)
		f.awaitReplication()
		f.planet.Node("lon").Deafen("demo", "shop.eu", true)
		first := f.sendKeyedWrites("nyc")
		f.planet.Restart("nyc")
		f.cutFrankfurtFrom("nyc")
		f.awaitReach(false)
		for _, result := range f.sendKeyedWrites("nyc") {
			expectContains(t, result, `"inDoubt":true`)
		}
		f.expect(202, "", `nyc POST /document/people {"region":"eu"}`, "Idempotency-Key", "new")
		f.planet.Network.HealAll()
		f.awaitReach(true)
		if repeated := f.sendKeyedWrites("nyc"); !slices.Equal(repeated, first) {
			t.Errorf("the repeats got\n%q\nwant\n%q", repeated, first)
		}
		f.expect(200, `"count":6`, "fra GET /collection/people/count")
	})
}
