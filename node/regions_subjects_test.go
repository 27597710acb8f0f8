package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

func regionsSubjects(t *testing.T, p *regionPlanet) {
	f := p.fabric(t, "subjects", euAndUS("refuse")...)
	f.want(200, "fra", "POST", "/collection", `{"name":"people","placement":{"by":"region"}}`)
	f.settle()
	f.want(201, "fra", "POST", "/document/people?waitForSync=true", `{"_key":"ana","region":"eu"}`)
	f.settle()
	for body, status := range map[string]int{`"eu:ana:1","to":"us"`: 400, `"us:ana","to":"us"`: 400, `"eu:ana","to":"eu"`: 400,
		`"eu:ana","to":"us","dryRun":true`: 400, `"eu:ana","to":"ap"`: 404, `"eu:bo","to":"us"`: 404} {
		f.want(status, "fra", "POST", "/regions/eu/moves", fmt.Sprintf(`{"subject":%s}`, body))
	}
	f.want(421, "nyc", "POST", "/regions/eu/erasures", `{"subject":"eu:ana"}`)
	checkSubjectRights(f)

	subjects := client.Subjects{Client: f.client("lon")}
	name, err := subjects.Move(within(t), "eu:ana", "us")
	f.must(err)
	f.want(308, "fra", "GET", "/document/people/eu:ana", "")
	if reply := f.want(200, "nyc", "GET", "/document/people/"+name, ""); reply.field("region").Str() != "us" {
		t.Fatal(reply.body)
	}
	receipt, err := subjects.AwaitErasure(within(t), "eu:ana", true)
	if err != nil || len(receipt.Regions) != 2 || len(receipt.Regions[1].Confirmations) != 2 {
		t.Fatalf("%+v, %v", receipt, err)
	}
	f.want(410, "fra", "GET", "/document/people/eu:ana", "")
	f.want(410, "nyc", "GET", "/document/people/"+name, "")
	if list, err := subjects.Erasures(within(t), "us"); err != nil || len(list.Records) != 1 || !list.Records[0].Purged || list.Fabric != f.name {
		t.Fatalf("%+v, %v", list, err)
	}
	eventually(t, "the erasure is audited without the name", func() bool {
		audit := regionFabric{t, p, "_system"}.send("lon", "GET", "/audit?operation=eraseSubject", "").body
		return strings.Contains(audit, "eraseSubject") && !strings.Contains(audit, "eu:ana")
	})
}

func checkSubjectRights(f regionFabric) {
	as := func(role string, status int, method, route, body string) {
		f.t.Helper()
		ticket := f.want(201, "fra", "POST", "/ticket", `{"roles":["`+role+`"]}`).field("ticket").Str()
		f.want(status, "fra", method, "/regions/eu/"+route, body, "Authorization", "bearer "+ticket)
	}
	f.want(200, "fra", "PUT", "/role/somepeople", `{"fabric":["read","write"],"fields":{"people":{"hide":["mail"]}}}`)
	as("read", 403, "POST", "erasures", `{"subject":"eu:ana"}`)
	as("somepeople", 403, "POST", "erasures", `{"subject":"eu:ana"}`)
	as("write", 403, "POST", "erasures", `{"subject":"eu:ana","now":true}`)
	as("write", 403, "POST", "moves", `{"subject":"eu:ana","to":"us"}`)
	as("write", 403, "GET", "erasures", "")
	as("write", 202, "POST", "erasures", `{"subject":"eu:nobody"}`)
}
