package node_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/node"
)

// said is the answer of a location to a request.
func said(t *testing.T, d *node.Dev, location, method, path, body, authorization string) (int, map[string]any) {
	t.Helper()
	r, err := http.NewRequestWithContext(within(t), method, d.Node(location).URL()+path, strings.NewReader(body))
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

const rootOf = "apikey " + key

// login gives the token of the root of a tenant, empty when the location refuses the password.
func login(t *testing.T, d *node.Dev, location, tenant, password string) string {
	t.Helper()
	_, got := said(t, d, location, "POST", "/_open/auth", `{"tenant":"`+tenant+`","username":"root","password":"`+password+`"}`, "")
	token, _ := got["jwt"].(string)
	return token
}

// A tenant can be used at every location as soon as that knows of it, and nowhere any more once it is switched off or removed.
func TestTenantIsEverywhere(t *testing.T) {
	t.Parallel()
	d := startDev(t, "fra,syd,tok", t.TempDir())
	defer closeDev(t, d)
	if code, got := said(t, d, "fra", "POST", "/_api/tenant", `{"email":"kim@acme.example","passwd":"hay"}`, rootOf); code != 201 || got["tenant"] != "kim_acme.example" {
		t.Fatalf("%d %v", code, got)
	}
	const tenant = "kim_acme.example"
	for _, location := range []string{"syd", "tok", "fra"} {
		token := ""
		eventually(t, "the tenant at "+location, func() bool { token = login(t, d, location, tenant, "hay"); return token != "" })
		if code, got := said(t, d, location, "POST", "/_fabric/_system/_api/collection", `{"name":"of`+location+`"}`, "bearer "+token); code != 200 {
			t.Errorf("%s: %d %v", location, code, got)
		}
		if code, _ := said(t, d, location, "DELETE", "/_fabric/_system/_api/mesh/locations/tok", "", "bearer "+token); code != 403 {
			t.Errorf("%s: the tenant decides where _system lives: %d", location, code)
		}
	}
	if code, got := said(t, d, "syd", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"syd"}}`, "bearer "+login(t, d, "syd", tenant, "hay")); code != 201 {
		t.Fatalf("%d %v", code, got)
	}
	// fra can drop only the fabrics that it has heard of.
	same(t, at(t, d, "fra", "_system"), at(t, d, "syd", "_system"))
	token := login(t, d, "tok", tenant, "hay")
	works := func(location string) bool {
		code, _ := said(t, d, location, "GET", "/_fabric/_system/_api/collection", "", "bearer "+token)
		return code == 200
	}
	for _, active := range []string{"false", "true"} {
		if code, got := said(t, d, "syd", "PATCH", "/_api/tenant/"+tenant, `{"active":`+active+`}`, rootOf); code != 200 {
			t.Fatalf("%d %v", code, got)
		}
		eventually(t, "active="+active+" at tok", func() bool { return works("tok") == (active == "true") })
	}
	eventually(t, "the listing of the shop at fra", func() bool {
		code, got := said(t, d, "fra", "DELETE", "/_api/tenant/"+tenant, "", rootOf)
		return code == 200 && got["result"] == true
	})
	for _, location := range []string{"fra", "syd", "tok"} {
		eventually(t, "the tenant leaves "+location, func() bool { return !works(location) && len(d.Node(location).ListFabrics(tenant)) == 0 })
	}
	if code, _ := said(t, d, "fra", "DELETE", "/_api/tenant/demo", "", rootOf); code != 403 {
		t.Errorf("the planet's own tenant: %d", code)
	}
}

// Two tenants of one name would share their data, so only one side of a cut can create it.
func TestTenantMadeAtTwoLocationsAtOnce(t *testing.T) {
	t.Parallel()
	d := startDev(t, "fra,syd", t.TempDir())
	defer closeDev(t, d)
	cut := func(state string) {
		for _, link := range []string{"fra/syd", "syd/fra"} {
			if code, got := said(t, d, "fra", "PUT", "/_fabric/_system/_api/mesh/links/"+link, `{"state":"`+state+`"}`, rootOf); code != 200 {
				t.Fatalf("%d %v", code, got)
			}
		}
	}
	create := func(location, name string) int {
		code, _ := said(t, d, location, "POST", "/_api/tenant", `{"name":"`+name+`","passwd":"`+location+`"}`, rootOf)
		return code
	}
	// The first tenant needs the versions of all locations, and syd must know the collection of names before the cut.
	eventually(t, "a first tenant", func() bool { return create("fra", "first") == 201 })
	eventually(t, "the first tenant at syd", func() bool { return login(t, d, "syd", "first", "fra") != "" })
	cut("cut")
	if anchor, other := create("fra", "acme"), create("syd", "acme"); anchor != 201 || other != 503 {
		t.Fatalf("during the cut the anchor answers %d, the other location %d", anchor, other)
	}
	cut("up")
	code := 0
	eventually(t, "syd reaches the anchor", func() bool { code = create("syd", "acme"); return code != 503 })
	if code != 409 || login(t, d, "syd", "acme", "fra") == "" {
		t.Errorf("after the cut syd answers %d, or refuses the first password", code)
	}
	eventually(t, "another tenant at syd", func() bool { return create("syd", "other") == 201 })
}
