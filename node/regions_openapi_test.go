package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/gateway/openapi/conform"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// regionsOpenAPI checks the routes that need real locations against the OpenAPI document.
func regionsOpenAPI(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "described", euAndUS("forward")...)
	checker, err := conform.New()
	f.must(err)
	send := func(method, path, body string) {
		reply := f.send("fra", method, path, body)
		f.must(checker.Check(conform.Exchange{Method: method, URL: "/_fabric/described/_api" + path, Body: []byte(body), Status: reply.status, Answer: []byte(reply.body)}))
		if reply.status >= 400 {
			t.Fatalf("%s %s: %s", method, path, reply.body)
		}
	}
	send("POST", "/regions", `{"name":"de","locations":["fra"]}`)
	send("PATCH", "/regions/de", `{"outside":"aggregates"}`)
	send("GET", "/regions/de", "")
	send("DELETE", "/regions/de", "")
	send("POST", "/collection", `{"name":"people","placement":{"by":"region"}}`)
	send("GET", "/regions", "")
	send("POST", "/document/people", `{"_key":"ana","region":"eu"}`)
	send("POST", "/regions/eu/moves", `{"subject":"eu:ana","to":"us"}`)
	send("POST", "/regions/eu/erasures", `{"subject":"eu:bob"}`)
	send("GET", "/regions/eu/erasures", "")
	send("GET", "/erasures/dropped", "")
	for _, operation := range checker.Unseen() {
		if strings.Contains(operation, " /regions") {
			t.Errorf("never answered: %s", operation)
		}
	}
}
