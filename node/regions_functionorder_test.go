package node_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestFunctionsAtAnOutsiderKeepTheOrderOfMessages(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := startOutsider(t, "lon", "fra")
		const code = `{"code":"export default (e, db) => { db.publish('clicks', 1, {key: e.key}) }"`
		f.expect(200, "", `nyc PUT /functions/click `+code+`}`)
		f.expect(200, "", `nyc PUT /functions/act `+code+`,"action":true}`)
		f.expect(200, "", `nyc PUT /functions/enrol {"code":"export default (_, db) => db.insert('people', {region: 'eu'})"}`)
		f.awaitReplication()
		f.planet.Node("lon").Deafen("demo", "shop.eu", true)
		f.expect(200, "", `nyc POST /functions/click/call {"key":"eu:0"}`)
		f.cutFrankfurtFrom("nyc")
		f.awaitReach(false)
		later := []string{
			`nyc POST /functions/click/call {"key":"eu:1"}`,
			`nyc POST /functions/click/call?region=eu {"key":"eu:2"}`,
			`nyc POST /functions/act/call {"key":"eu:3"}`,
			`nyc POST /functions/act/call?region=eu {"key":"eu:4"}`,
			`nyc POST /transaction?region=eu {"collections":{"write":["clicks"]},"action":"() => database.publish('clicks', 1, {key: 'eu:5'})"}`,
		}
		for _, request := range later {
			f.expect(503, "would overtake", request)
		}
		f.expect(503, "would overtake", `nyc POST /streams/clicks/messages [{"key":"eu:a","value":1}]`)
		f.expect(200, "", `nyc POST /functions/enrol/call {}`) // it publishes nothing
		f.planet.Node("lon").Deafen("demo", "shop.eu", false)
		f.must(f.open("lon", "eu").Await(testplanet.Ctx(t), f.open("fra", "eu").Seen()))
		f.expect(200, "", `nyc POST /functions/enrol/call {}`) // its reply shows nyc that lon has the messages
		for _, request := range later {
			f.expect(200, "", request)
		}
		if got := f.clicksAt("lon"); !slices.Equal(got, []string{"eu:0", "eu:1", "eu:2", "eu:3", "eu:4", "eu:5"}) {
			t.Errorf("messages: %v", got)
		}
	})
}
