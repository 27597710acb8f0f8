package node_test

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

// eraseAna waits for the receipt of eu:ana, after which no file in a folder may have the text.
func eraseAna(f regionFabric, folder, text string) {
	f.t.Helper()
	if receipt, err := (client.Subjects{Client: f.client("fra")}).AwaitErasure(within(f.t), "eu:ana", true); err != nil {
		f.t.Fatalf("%v: %+v", err, receipt)
	}
	if found := f.filesWith(folder, text); len(found) > 0 {
		f.t.Errorf("after the receipt, the files have %v", found)
	}
}

// regionsErasureAfterDeparture erases from idle partitions whose owner was evicted, or has left and returned.
func regionsErasureAfterDeparture(t *testing.T, p *regionPlanet) {
	const address = "departed-canary"
	f, eu := p.createFabric(t, "departed", client.Region{Name: "eu", Locations: []string{"fra", "lon", "nyc"}, Outside: "forward"}), []string{region.Header, "eu"}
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
	f.must(p.Node("fra").Evict(within(t), "demo", f.ref("eu").FabricName(), "nyc"))
	for _, locations := range [][]string{{"fra"}, {"fra", "lon"}} {
		_, err := f.regions("fra").Update(within(t), "eu", client.RegionChange{Locations: locations})
		f.must(err)
	}
	eraseAna(f, node.DataFolder(p.Node("fra")), address)
}

// regionsWaitingCopies erases the stored result of a keyed query, and a delayed message that waits in a pipeline.
func regionsWaitingCopies(t *testing.T, p *regionPlanet) {
	const address = "waiting-canary"
	f, eu := p.createFabric(t, "waiting", euAndUS("forward")[0]), []string{region.Header, "eu"}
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
	eraseAna(f, filepath.Dir(node.DataFolder(p.Node("fra"))), address)
	expectContains(t, f.send("nyc", "POST", "/cursor", insert, "Idempotency-Key", "k").body, "its result was not kept")
}
