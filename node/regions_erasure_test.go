package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// eraseAna waits for the receipt of eu:ana, after which no file in a folder may have the text.
func eraseAna(f regionFabric, folder, text string) {
	f.t.Helper()
	if receipt, err := (client.Subjects{Client: f.client("fra")}).AwaitErasure(testplanet.Ctx(f.t), "eu:ana", true); err != nil {
		f.t.Fatalf("%v: %+v", err, receipt)
	}
	if found := f.filesWith(folder, text); len(found) > 0 {
		f.t.Errorf("after the receipt, the files have %v", found)
	}
}

// regionsErasureAfterDeparture erases from idle partitions whose owner was evicted, or has left and returned.
func regionsErasureAfterDeparture(t *testing.T, p *testplanet.Planet) {
	const address = "departed-canary"
	f, eu := createRegionFabric(p, "departed", client.Region{Name: "eu", Locations: []string{"fra", "lon", "nyc"}, Outside: "forward"}), []string{region.Header, "eu"}
	sendAtFra(f, "POST", "/streams/visits?global=true", `{"placement":{"by":"_key"}}`)
	pipelines := map[string]string{"running": "", "stopped": "", "unshared": "@App:state('local')"}
	for name, annotation := range pipelines {
		sendAtFra(f, "PUT", "/pipelines/"+name, bodyWithText("text", annotation+` @App:placement('origin') CREATE STREAM visits (email STRING);
			INSERT INTO `+name+`Lists SELECT list:collect(email) AS emails FROM visits WINDOW TUMBLING_LENGTH(3);`, ""))
	}
	f.awaitReplication()
	for _, location := range []string{"lon", "nyc"} {
		f.expectStatus(202, location, "POST", "/streams/visits/messages", `[{"key":"eu:ana","value":{"email":"`+address+`"}}]`)
	}
	for name := range pipelines {
		awaitRead(f, "fra", "/pipelines/"+name, `"events":2`, eu...)
	}
	sendAtFra(f, "PATCH", "/streamapps/stopped/active?active=false", "")
	f.awaitReplication()
	f.must(p.Node("fra").Evict(p.Ctx(), "demo", f.ref("eu").FabricName(), "nyc"))
	for _, locations := range [][]string{{"fra"}, {"fra", "lon"}} {
		_, err := f.regions("fra").Update(p.Ctx(), "eu", client.RegionChange{Locations: locations})
		f.must(err)
	}
	eraseAna(f, p.Machine("fra").Config.Data, address)
}

// regionsWaitingCopies erases the stored result of a keyed query, and a delayed message that waits in a pipeline.
func regionsWaitingCopies(t *testing.T, p *testplanet.Planet) {
	const address = "waiting-canary"
	f, eu := createRegionFabric(p, "waiting", euAndUS("forward")[0]), []string{region.Header, "eu"}
	sendAtFra(f, "POST", "/collection", placedByKey)
	sendAtFra(f, "POST", "/streams/visits?global=true", `{"placement":{"by":"_key"}}`)
	sendAtFra(f, "PUT", "/pipelines/copier", bodyWithText("text", `CREATE STREAM visits (email STRING); INSERT INTO copies SELECT email FROM visits;`, ""))
	f.awaitReplication()
	insert := bodyWithText("query", `INSERT {_key: "eu:ana", email: "`+address+`"} INTO people RETURN NEW.email`, "")
	for range 2 {
		expectContains(t, f.send("nyc", "POST", "/cursor", insert, "Idempotency-Key", "k").body, address)
	}
	sendAtFra(f, "POST", "/streams/visits/messages", fmt.Sprintf(`[{"key":"eu:ana","value":{"email":%q},"due":%d},{"key":"eu:bob","value":{}}]`,
		address, time.Now().Add(time.Hour).UnixMilli()))
	awaitRead(f, "fra", "/pipelines/copier", `"events":2`, eu...)
	eraseAna(f, p.Folder, address)
	expectContains(t, f.send("nyc", "POST", "/cursor", insert, "Idempotency-Key", "k").body, "its result was not kept")
}

// regionsGatheredCopies erases a subject from the state, log and faults of a pipeline that runs in another region or shard.
func regionsGatheredCopies(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "gathered", euAndUS("forward")...)
	ana := "ana"
	shards := region.Placement{ShardBy: region.KeyField, Shards: 2}
	for !strings.HasPrefix(shards.WholeKeys(ana)[0], "s2of2:") {
		ana += "a"
	}
	cases := []struct {
		name, placement, subject, other string
		parts                           int
	}{
		{"sharded", `{"shardBy":"_key","shards":2}`, "s2of2:" + ana, "bob", 3}, // a placement by key includes the shards
		{"placed", `{"by":"_key"}`, "us:ana", "eu:bob", 2}}
	for _, c := range cases {
		sendAtFra(f, "POST", "/streams/"+c.name+"?global=true", `{"placement":`+c.placement+`}`)
		sendAtFra(f, "PUT", "/pipelines/"+c.name, bodyWithText("text", strings.ReplaceAll(`@App:placement('one') @App:acrossRegions('true')
			CREATE STREAM INPUT (email STRING, n LONG);
			CREATE SINK logged WITH (type = 'log') (email STRING);
			INSERT INTO logged SELECT email FROM INPUT;
			INSERT INTO INPUTHours SELECT email, count() AS n FROM INPUT WINDOW TUMBLING_TIME(1000 days) GROUP BY email;
			INSERT INTO INPUTLists SELECT list:collect(email) AS emails FROM INPUT WINDOW TUMBLING_LENGTH(3);`, "INPUT", c.name), ""))
	}
	f.awaitReplication()
	for _, c := range cases {
		address := c.name + "-gathered-canary"
		sendAtFra(f, "POST", "/streams/"+c.name+"/messages", fmt.Sprintf(`[{"key":%q,"value":{"email":%q}},{"key":%[1]q,"value":{"email":%[2]q,"n":[]}},
			{"key":%q,"value":{"email":"kept"}}]`, c.subject, address, c.other))
		awaitRead(f, "fra", "/pipelines/"+c.name, `"events":3`)
		awaitRead(f, "fra", "/streams/"+c.name+"-faults/messages?after=earliest", address)
		source, _ := region.OfKey(c.subject)
		awaitRead(f, "fra", "/streams/"+c.name+"-faults/messages?after=earliest", "."+source+`","key"`) // the id of the event
	}
	subjects := client.Subjects{Client: f.client("fra")}
	for _, c := range cases { // together, so that they share the waits of their purges
		_, err := subjects.Erase(p.Ctx(), c.subject, true)
		f.must(err)
	}
	for _, c := range cases {
		address := c.name + "-gathered-canary"
		receipt, err := subjects.AwaitErasure(p.Ctx(), c.subject, true)
		if found := f.filesWith(p.Folder, address); err != nil || len(receipt.Regions) != c.parts || len(found) > 0 {
			t.Fatalf("%s: %v: %+v; the files have %v", c.name, err, receipt, found)
		}
		sendAtFra(f, "POST", "/streams/"+c.name+"/messages", fmt.Sprintf(`[{"key":%q,"value":{"email":"b"}},{"key":%[1]q,"value":{"email":"c"}}]`, c.other))
		awaitRead(f, "fra", "/streams/"+c.name+"Lists/messages?after=earliest", `"emails":["kept","b"`)
	}
}

func TestReceiptWaitsForMembersOfADroppedRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const address = "dropped-canary"
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "dropped", client.Region{Name: "eu", Locations: []string{"fra", "nyc"}})
		sendAtFra(f, "POST", "/collection", placedByKey)
		sendAtFra(f, "POST", "/document/people", `{"_key":"eu:ana","email":"`+address+`"}`)
		f.awaitReplication()
		for _, other := range []string{"fra", "lon"} {
			p.Cut("nyc", other)
		}
		sendAtFra(f, "DELETE", "/regions/eu", "")
		_, err := f.regions("fra").Create(p.Ctx(), client.Region{Name: "eu", Locations: []string{"fra"}})
		f.must(err)
		p.Await("the receipt names the location that still has the subject", func() bool {
			receipt, err := client.Subjects{Client: f.client("fra")}.Erase(p.Ctx(), "eu:ana", true)
			if receipt.Complete {
				t.Fatalf("%+v, although nyc has %v", receipt, f.filesWith(p.Machine("nyc").Config.Data, address))
			}
			return err == nil && strings.Contains(receipt.Regions[0].Problem, "waiting for nyc to confirm")
		})
		p.Network.HealAll()
		eraseAna(f, p.Folder, address)
	})
}
