package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// regionsSubjects moves a data subject (a person with all rows filed under them) from the region eu to us, and then erases it.
// The locations fra and lon store eu, and nyc stores us. Each refuses requests for the other region. The receipt lists the
// confirmations of the erasure by region.
func regionsSubjects(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "subjects", euAndUS("refuse")...)
	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"people","placement":{"by":"region"}}`)
	f.awaitReplication()
	f.expectStatus(201, "fra", "POST", "/document/people?waitForSync=true", `{"_key":"ana","region":"eu"}`)
	f.awaitReplication()
	for body, status := range map[string]int{`"eu:ana:1","to":"us"`: 400, `"us:ana","to":"us"`: 400, `"eu:ana","to":"eu"`: 400,
		`"eu:ana","to":"us","dryRun":true`: 400, `"eu:ana","to":"ap"`: 404, `"eu:bo","to":"us"`: 404} {
		f.expectStatus(status, "fra", "POST", "/regions/eu/moves", fmt.Sprintf(`{"subject":%s}`, body))
	}
	f.expectStatus(421, "nyc", "POST", "/regions/eu/erasures", `{"subject":"eu:ana"}`)
	checkSubjectRights(f)

	subjects := client.Subjects{Client: f.client("lon")}
	name, err := subjects.Move(p.Ctx(), "eu:ana", "us")
	f.must(err)
	f.expectStatus(308, "fra", "GET", "/document/people/eu:ana", "")
	if reply := f.expectStatus(200, "nyc", "GET", "/document/people/"+name, ""); reply.field("region").Str() != "us" {
		t.Fatal(reply.body)
	}
	receipt, err := subjects.AwaitErasure(p.Ctx(), "eu:ana", true)
	if err != nil || len(receipt.Regions) != 2 || len(receipt.Regions[1].Confirmations) != 2 {
		t.Fatalf("%+v, %v", receipt, err)
	}
	f.expectStatus(410, "fra", "GET", "/document/people/eu:ana", "")
	f.expectStatus(410, "nyc", "GET", "/document/people/"+name, "")
	if list, err := subjects.Erasures(p.Ctx(), "us"); err != nil || len(list.Records) != 1 || !list.Records[0].Purged || list.Fabric != f.name {
		t.Fatalf("%+v, %v", list, err)
	}
	p.Await("the erasure is audited without the name", func() bool {
		audit := regionFabric{t, p, "_system"}.send("lon", "GET", "/audit?operation=eraseSubject", "").body
		return strings.Contains(audit, "eraseSubject") && !strings.Contains(audit, "eu:ana")
	})
}

func checkSubjectRights(f regionFabric) {
	expectAsRole := func(role string, status int, method, route, body string) {
		f.t.Helper()
		ticket := f.expectStatus(201, "fra", "POST", "/ticket", `{"roles":["`+role+`"]}`).field("ticket").Str()
		f.expectStatus(status, "fra", method, "/regions/eu/"+route, body, "Authorization", "bearer "+ticket)
	}
	f.expectStatus(200, "fra", "PUT", "/role/somepeople", `{"fabric":["read","write"],"fields":{"people":{"hide":["mail"]}}}`)
	expectAsRole("read", 403, "POST", "erasures", `{"subject":"eu:ana"}`)
	expectAsRole("somepeople", 403, "POST", "erasures", `{"subject":"eu:ana"}`)
	expectAsRole("write", 403, "POST", "erasures", `{"subject":"eu:ana","now":true}`)
	expectAsRole("write", 403, "POST", "moves", `{"subject":"eu:ana","to":"us"}`)
	expectAsRole("write", 403, "GET", "erasures", "")
	expectAsRole("write", 202, "POST", "erasures", `{"subject":"eu:nobody"}`)
}
