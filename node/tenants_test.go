package node_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// requestJSON sends a request to a location, and returns the status and the decoded JSON body.
func requestJSON(t *testing.T, p *testplanet.Planet, location, method, path, body, authorization string) (int, map[string]any) {
	t.Helper()
	r, err := http.NewRequestWithContext(p.Ctx(), method, p.Node(location).URL()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", authorization)
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	var out map[string]any
	if err := json.NewDecoder(bytes.NewReader(text)).Decode(&out); err != nil {
		t.Fatalf("%s %s: %d %s", method, path, res.StatusCode, text)
	}
	return res.StatusCode, out
}

const rootAuth = "apikey " + key

// login returns a token for the root user of a tenant, or "" if the location rejects the password.
func login(t *testing.T, p *testplanet.Planet, location, tenant, password string) string {
	t.Helper()
	_, got := requestJSON(t, p, location, "POST", "/_open/auth", `{"tenant":"`+tenant+`","username":"root","password":"`+password+`"}`, "")
	token, _ := got["jwt"].(string)
	return token
}

// A tenant is usable at each location once it has replicated there, and at none after it is deactivated or deleted.
func TestTenantIsEverywhere(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		if code, got := requestJSON(t, p, "fra", "POST", "/_api/tenant", `{"email":"kim@acme.example","passwd":"hay"}`, rootAuth); code != 201 || got["tenant"] != "kim_acme.example" {
			t.Fatalf("%d %v", code, got)
		}
		const tenant = "kim_acme.example"
		for _, location := range []string{"syd", "tok", "fra"} {
			token := ""
			p.Await("the tenant at "+location, func() bool { token = login(t, p, location, tenant, "hay"); return token != "" })
			if code, got := requestJSON(t, p, location, "POST", "/_fabric/_system/_api/collection", `{"name":"of`+location+`"}`, "bearer "+token); code != 200 {
				t.Errorf("%s: %d %v", location, code, got)
			}
			if code, _ := requestJSON(t, p, location, "DELETE", "/_fabric/_system/_api/mesh/locations/tok", "", "bearer "+token); code != 403 {
				t.Errorf("%s: a tenant was not forbidden to remove a location from _system: %d", location, code)
			}
		}
		if code, got := requestJSON(t, p, "syd", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"syd"}}`, "bearer "+login(t, p, "syd", tenant, "hay")); code != 201 {
			t.Fatalf("%d %v", code, got)
		}
		// fra can drop only the fabrics that it knows about, so wait for replication.
		same(t, p.Fabric("fra", "_system"), p.Fabric("syd", "_system"))
		token := login(t, p, "tok", tenant, "hay")
		acceptsToken := func(location string) bool {
			code, _ := requestJSON(t, p, location, "GET", "/_fabric/_system/_api/collection", "", "bearer "+token)
			return code == 200
		}
		for _, active := range []string{"false", "true"} {
			if code, got := requestJSON(t, p, "syd", "PATCH", "/_api/tenant/"+tenant, `{"active":`+active+`}`, rootAuth); code != 200 {
				t.Fatalf("%d %v", code, got)
			}
			p.Await("active="+active+" at tok", func() bool { return acceptsToken("tok") == (active == "true") })
		}
		p.Await("fra deletes the tenant", func() bool {
			code, got := requestJSON(t, p, "fra", "DELETE", "/_api/tenant/"+tenant, "", rootAuth)
			return code == 200 && got["result"] == true
		})
		for _, location := range []string{"fra", "syd", "tok"} {
			p.Await("the tenant leaves "+location, func() bool { return !acceptsToken(location) && len(p.Node(location).ListFabrics(tenant)) == 0 })
		}
		if code, _ := requestJSON(t, p, "fra", "DELETE", "/_api/tenant/demo", "", rootAuth); code != 403 {
			t.Errorf("deleting the operator's tenant: %d", code)
		}
	})
}

// Two tenants with the same name would share their data. So during a network partition, only the side with the anchor (the
// membership coordinator) can create a tenant.
func TestOnlyAnchorSideCreatesTenantDuringPartition(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		create := func(location, name string) int {
			code, _ := requestJSON(t, p, location, "POST", "/_api/tenant", `{"name":"`+name+`","passwd":"`+location+`"}`, rootAuth)
			return code
		}
		// Creating the first tenant requires knowing the versions of all locations. syd must also have the collection of tenant names before the partition.
		p.Await("a first tenant", func() bool { return create("fra", "first") == 201 })
		p.Await("the first tenant at syd", func() bool { return login(t, p, "syd", "first", "fra") != "" })
		heal := p.Cut("fra", "syd")
		if anchor, other := create("fra", "acme"), create("syd", "acme"); anchor != 201 || other != 503 {
			t.Fatalf("during the partition the anchor answers %d, the other location %d", anchor, other)
		}
		heal()
		code := 0
		p.Await("syd reaches the anchor", func() bool { code = create("syd", "acme"); return code != 503 })
		if code != 409 || login(t, p, "syd", "acme", "fra") == "" {
			t.Errorf("after the partition syd answers %d, or refuses the first password", code)
		}
		p.Await("another tenant at syd", func() bool { return create("syd", "other") == 201 })
	})
}
