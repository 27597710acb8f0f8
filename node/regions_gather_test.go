package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// regionsGatheredTotals counts the changes of a placed collection by city, while regions come, change their policy and members, and go.
func regionsGatheredTotals(t *testing.T, p *testplanet.Planet) {
	const program = `@App:placement('one') @App:acrossRegions('true')
		CREATE SOURCE added WITH (type = 'database', collection = 'people') (city STRING);
		CREATE TABLE cities (_key STRING, n LONG);
		INSERT INTO cities SELECT city AS _key, count() AS n FROM added GROUP BY city;`
	f := createRegionFabric(p, "cities", euAndUS("forward")...)
	deploy := func(status int, name, text, want string) {
		t.Helper()
		expectContains(t, f.expectStatus(status, "fra", "PUT", "/pipelines/"+name, bodyWithText("text", text, "")).body, want)
	}
	add := func(location, key string) {
		t.Helper()
		f.expectStatus(202, location, "POST", "/document/people", `{"_key":"`+key+`","city":"Oslo"}`)
	}
	change := func(name string, c client.RegionChange) {
		t.Helper()
		_, err := f.regions("fra").Update(p.Ctx(), name, c)
		f.must(err)
	}
	awaitCount := func(want string) {
		t.Helper()
		awaitRead(f, "fra", `FOR c IN cities RETURN [c._key, c.n]`, `[["Oslo",`+want+`]]`)
	}
	sendAtFra(f, "POST", "/collection", placedByKey)
	perRegion := strings.Replace(program, "@App:acrossRegions('true')", "", 1)
	deploy(200, "parts", strings.ReplaceAll(perRegion, "cities", "parts"), "computed per region")
	deploy(200, "count", program, "")
	deploy(400, "count", perRegion, "cannot change")
	sendAtFra(f, "POST", "/collection", strings.Replace(placedByKey, "people", "towns", 1))
	deploy(400, "placed", strings.ReplaceAll(program, "cities", "towns"), "cannot use the placed")
	f.awaitReplication()
	add("lon", "eu:a")
	add("nyc", "us:a")
	awaitCount("2")

	_, err := f.regions("fra").Create(p.Ctx(), client.Region{Name: "za", Locations: []string{"lon"}, Outside: "forward"})
	f.must(err)
	f.awaitReplication()
	add("lon", "za:a")
	add("nyc", "us:b")
	awaitCount("4")

	change("us", client.RegionChange{Outside: "aggregates"})
	f.awaitReplication()
	deploy(400, "other", program, "policy aggregates")
	add("nyc", "us:c")
	p.Await("the member that runs the pipeline reports the policy", func() bool {
		return strings.Contains(f.send("fra", "GET", "/pipelines/count", "").body+f.send("lon", "GET", "/pipelines/count", "").body, "policy for other locations is aggregates")
	})
	change("us", client.RegionChange{Outside: "forward"})
	awaitCount("5")

	change("eu", client.RegionChange{Locations: []string{"nyc"}})
	add("nyc", "us:d")
	awaitCount("6")
	f.must(f.regions("fra").Drop(p.Ctx(), "eu", true))
	awaitRead(f, "fra", "/pipelines/count", "had its state, was dropped")
}

func TestFaultOfADelayedMessageNamesItsShard(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := createRegionFabric(startRegionPlanet(t), "delayedfault")
		sendAtFra(f, "POST", "/streams/notes", `{`+twoShards+`}`)
		const program = `@App:placement('one') CREATE STREAM notes (n LONG); INSERT INTO sums SELECT sum(n) AS n FROM notes;`
		sendAtFra(f, "PUT", "/pipelines/sum", bodyWithText("text", program, ""))
		f.awaitReplication()
		publish := func(shard int, due time.Time) {
			sendAtFra(f, "POST", "/streams/notes/messages", fmt.Sprintf(`[{"key":%q,"value":{"n":"x"},"due":%d}]`, keyInShard(shard, "a"), due.UnixMilli()))
		}
		publish(1, time.Now())
		awaitRead(f, "fra", "/streams/sum-faults/messages", `.s1of2"`) // the pipeline runs
		publish(2, time.Now().Add(time.Second))
		awaitRead(f, "fra", "/streams/sum-faults/messages", `.s2of2"`)
	})
}
