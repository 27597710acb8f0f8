package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// regionsDepartingSubscription removes the only location that has a subscription, from a region and from a plain fabric.
func regionsDepartingSubscription(t *testing.T, p *testplanet.Planet) {
	f, eu := createRegionFabric(p, "departing", euAndUS("refuse")[0]), []string{region.Header, "eu"}
	sendAtFra(f, "POST", "/streams/jobs?global=true", `{"placement":{"by":"_key"}}`)
	sendAtFra(f, "PUT", "/streams/jobs/subscriptions/billing", `{}`, eu...)
	for range 5 {
		sendAtFra(f, "POST", "/streams/jobs/messages", `[{"key":"eu:ana","value":1}]`)
	}
	_, err := f.regions("fra").Update(p.Ctx(), "eu", client.RegionChange{Locations: []string{"lon"}})
	f.wantError(err, "billing")
	before := sendAtFra(f, "GET", "/regions/eu", "")
	for _, location := range []string{"fra", "nyc"} {
		f.expectStatus(403, location, "PATCH", "/regions/eu", `{"locations":["nyc"],"outside":"forward"}`)
	}
	f.awaitReplication()
	if after := sendAtFra(f, "GET", "/regions/eu", ""); strings.Contains(after, "nyc") || strings.Contains(after, "forward") {
		t.Errorf("a refused update has changed %s to %s", before, after)
	}
	expectContains(t, sendAtFra(f, "GET", "/streams/jobs/backlog", "", eu...), `:5`)
	sendAtFra(f, "DELETE", "/streams/jobs/subscriptions/billing", "", eu...)
	_, err = f.regions("fra").Update(p.Ctx(), "eu", client.RegionChange{Locations: []string{"lon"}})
	f.must(err)

	sendAtFra(f, "POST", "/streams/news?global=true", "")
	f.awaitReplication()
	f.send("nyc", "PUT", "/streams/news/subscriptions/printer", `{}`)
	f.expectStatus(202, "nyc", "POST", "/streams/news/messages", `[{"value":1}]`)
	f.wantError(p.Node("fra").SetFabricLocations(p.Ctx(), "demo", f.name, []string{"fra", "lon"}, false), "printer")
	sendAtFra(f, "DELETE", "/regions/eu", "")
	f.wantError(p.Node("fra").SetFabricLocations(p.Ctx(), "demo", f.name, []string{"fra"}, false), "printer")
	if !p.Node("fra").IsListed("demo", f.name, "lon") {
		t.Error("a refused change has removed lon")
	}
	f.must(p.Node("fra").SetFabricLocations(p.Ctx(), "demo", f.name, []string{"fra", "lon"}, true))
}

// regionsDroppedLink erases subjects that have moved through a region that no longer exists, by their first and by their last name.
func regionsDroppedLink(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "droppedlink", append(euAndUS("forward"), client.Region{Name: "uk", Locations: []string{"lon"}, Outside: "forward"})...)
	sendAtFra(f, "POST", "/collection", `{"name":"people","placement":{"by":"region"}}`)
	f.awaitReplication()
	subjects, last := client.Subjects{Client: f.client("lon")}, map[string]string{}
	for _, name := range []string{"ana", "bea"} {
		sendAtFra(f, "POST", "/document/people", fmt.Sprintf(`{"_key":%q,"region":"eu"}`, name))
		f.awaitReplication()
		inUK, err := subjects.Move(p.Ctx(), "eu:"+name, "uk")
		f.must(err)
		last[name], err = subjects.Move(p.Ctx(), inUK, "us")
		f.must(err)
	}
	sendAtFra(f, "POST", "/document/people", `{"_key":"cem","region":"uk"}`)
	cem, err := subjects.Move(p.Ctx(), "uk:cem", "us")
	f.must(err)
	sendAtFra(f, "DELETE", "/regions/uk", "")
	f.awaitReplication()
	for name, erased := range map[string]string{"ana": "eu:ana", "bea": last["bea"]} {
		_, err := subjects.AwaitErasure(p.Ctx(), erased, true)
		f.must(err)
		f.expectStatus(410, "nyc", "GET", "/document/people/"+last[name], "")
		f.expectStatus(410, "fra", "GET", "/document/people/eu:"+name, "")
	}
	sendAtFra(f, "POST", "/regions", `{"name":"uk","locations":["lon"]}`)
	_, err = subjects.AwaitErasure(p.Ctx(), "uk:cem", true)
	f.must(err)
	f.expectStatus(410, "nyc", "GET", "/document/people/"+cem, "")
}

// regionsPipelineErasure erases a subject whose address is in the open windows of a running and of a stopped pipeline.
func regionsPipelineErasure(t *testing.T, p *testplanet.Planet) {
	const address = "window-canary@example.org"
	f, eu := createRegionFabric(p, "windows", euAndUS("forward")[0]), []string{region.Header, "eu"}
	sendAtFra(f, "POST", "/streams/visits?global=true", `{"placement":{"by":"_key"}}`)
	pipelines := map[string]string{"running": "@App:placement('one')", "stopped": "@App:placement('one')", "unshared": "@App:state('local')"}
	for name, annotation := range pipelines {
		sendAtFra(f, "PUT", "/pipelines/"+name, bodyWithText("text", annotation+` CREATE STREAM visits (email STRING);
			INSERT INTO `+name+`Lists SELECT list:collect(email) AS emails, max(email) AS most FROM visits WINDOW TUMBLING_LENGTH(3);`, ""))
	}
	f.awaitReplication()
	visit := func(who, email string) {
		sendAtFra(f, "POST", "/streams/visits/messages", fmt.Sprintf(`[{"key":"eu:%s","value":{"email":%q}}]`, who, email))
	}
	visit("ana", address)
	visit("cem", "cem@example.org")
	for name := range pipelines {
		awaitRead(f, "fra", "/pipelines/"+name, `"events":2`, eu...)
	}
	sendAtFra(f, "PATCH", "/streamapps/stopped/active?active=false", "")
	f.awaitReplication()
	_, err := client.Subjects{Client: f.client("fra")}.AwaitErasure(p.Ctx(), "eu:ana", true)
	f.must(err)
	if found := f.filesWith(p.Folder, address); len(found) > 0 {
		t.Errorf("after the receipt, the data folders have %v", found)
	}
	sendAtFra(f, "PATCH", "/streamapps/stopped/active?active=true", "")
	visit("bea", "bea@example.org")
	for name := range pipelines {
		path := "/streams/" + name + "Lists/messages?after=earliest"
		awaitRead(f, "fra", path, "emails")
		if rows := sendAtFra(f, "GET", path, ""); !strings.Contains(rows, `"emails":["cem@example.org","bea@example.org"],"most":"cem@example.org"`) {
			t.Errorf("%s publishes %s", name, rows)
		}
	}
}

// regionsDerivedMessages erases a subject whose address, without her name, is in a fired timer, a log line, a request and its fault.
func regionsDerivedMessages(t *testing.T, p *testplanet.Planet) {
	const address = "derived-canary"
	f, eu := createRegionFabric(p, "derivedmessages", euAndUS("refuse")[0]), []string{region.Header, "eu"}
	receiver := testnet.NewServer(t, http.NotFoundHandler())
	defer receiver.Close()
	sendAtFra(f, "POST", "/streams/visits?global=true", `{"placement":{"by":"_key"}}`)
	sendAtFra(f, "PUT", "/pipelines/mailer", bodyWithText("text", `CREATE STREAM visits (email STRING);
		CREATE SINK hook WITH (type = 'http', publisher.url = '`+receiver.URL+`') (email STRING); CREATE SINK line WITH (type = 'log') (email STRING);
		INSERT INTO hook SELECT email FROM visits; INSERT INTO line SELECT email FROM visits;`, ""))
	sendAtFra(f, "PUT", "/functions/remind", bodyWithText("code", `export default (e, db, c) => {
		if (c.trigger.type == "timer") throw new Error("id has " + c.trigger.id.length)
		c.timers.after(0, e.value.email) }`, `,"stream":"visits","attempts":1`))
	sendAtFra(f, "POST", "/streams/visits/messages", `[{"key":"eu:ana","value":{"email":"`+address+`"}}]`)
	awaitRead(f, "fra", "/streams/remind-faults/messages?after=earliest", "id has 31", eu...)
	awaitRead(f, "fra", "/streams/mailer-faults/messages?after=earliest", address, eu...)
	_, err := client.Subjects{Client: f.client("fra")}.AwaitErasure(p.Ctx(), "eu:ana", true)
	f.must(err)
	if found := f.filesWith(p.Folder, address); len(found) > 0 {
		t.Errorf("after the receipt, the data folders have %v", found)
	}
}
