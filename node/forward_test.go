package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// caller sends requests for the fabric shop to one location, without a session.
type caller struct {
	t  *testing.T
	to *node.Node
}

// expect sends a request, with headers as name-value pairs, and checks the status and that the body contains wantText. It
// returns the body and the location that answered.
func (c caller) expect(status int, wantText, method, path, body string, headers ...string) (text, from string) {
	c.t.Helper()
	if !strings.HasPrefix(path, "/") {
		path = "/_fabric/shop/_api/" + path
	}
	deadline := 20 * time.Second
	if method == http.MethodPut && strings.Contains(path, "/functions/") {
		deadline = 2 * time.Minute // the first deployment compiles the JavaScript engine
	}
	ctx, cancel := context.WithTimeout(context.Background(), deadline+testplanet.Patience)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, c.to.URL()+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header.Set("Authorization", "apikey "+key)
	r.Header.Set("Selvedge-Deadline", deadline.String())
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer func() { _ = reply.Body.Close() }()
	data, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != status || !strings.Contains(string(data), wantText) {
		c.t.Fatalf("%s %s: %d %.600s, %v; want %d with %s", method, path, reply.StatusCode, data, err, status, wantText)
	}
	return string(data), reply.Header.Get("X-Gdn-Region")
}

// expectFrom is like expect, and also checks which location answered.
func (c caller) expectFrom(location string, status int, wantText, method, path, body string, headers ...string) string {
	c.t.Helper()
	text, from := c.expect(status, wantText, method, path, body, headers...)
	if from != location {
		c.t.Fatalf("%s %s was answered by %s, want %s", method, path, from, location)
	}
	return text
}

// field returns the value at path in a JSON object, formatted as a string.
func field(t *testing.T, text string, path ...string) string {
	t.Helper()
	var v any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	for _, name := range path {
		object, _ := v.(map[string]any)
		v = object[name]
	}
	return fmt.Sprint(v)
}

// startWithNewcomer starts the named locations, and creates the fabric shop at as many of the first ones as holders says. The
// last location, the newcomer, then joins the fabric with its initial copy stalled, so it has to forward requests.
func startWithNewcomer(t *testing.T, holders int, names ...string) (*testplanet.Planet, caller) {
	t.Helper()
	p := testplanet.NewConnected(t, names...)
	first, last := p.Node(names[0]), p.Node(names[len(names)-1])
	if err := first.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop", Locations: names[:holders]}); err != nil {
		t.Fatal(err)
	}
	shop := p.Fabric(names[0], "shop")
	makeCollection(t, shop, "c")
	put(t, shop, "c", "old", 1)
	for _, name := range names[:holders] {
		p.Await("the document at "+name, func() bool { return has(t, p.Fabric(name, "shop"), "c", "old") })
	}
	join := node.HoldCopy(last, "demo", "shop")
	if err := first.SetFabricLocations(p.Ctx(), "demo", "shop", append(slices.Clone(names[:holders]), last.Local().Name), false); err != nil {
		t.Fatal(err)
	}
	same(t, p.Fabric(names[0], "_system"), p.Fabric(last.Local().Name, "_system")) // waits until the two copies are equal
	if err := join(p.Ctx()); err != nil {
		t.Fatal(err)
	}
	p.Await("the newcomer is ready", func() bool { return last.Health().Ready })
	return p, caller{t, last}
}

func TestNewcomerForwardsUntilItHasTheCopy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, tok := startWithNewcomer(t, 1, "fra", "tok")
		tok.expect(200, `"readOnly":"","ready":true,"reasons":["a fabric is still being copied`, "GET", "/health/ready", "")
		tok.expectFrom("fra", 200, `"n":1`, "GET", "document/c/old", "")
		tok.expectFrom("fra", 404, "document not found", "GET", "document/c/none", "")
		keyed := field(t, tok.expectFrom("fra", 201, "_key", "POST", "document/c?waitForSync=true", `{"n":2}`, "Idempotency-Key", "once"), "_key")
		cursor := field(t, tok.expectFrom("fra", 201, `"result":[1]`, "POST", "cursor", `{"query":"FOR d IN c SORT d.n RETURN d.n","batchSize":1}`), "id")
		transaction := field(t, tok.expectFrom("fra", 201, "running", "POST", "transaction/begin", `{"collections":{"write":["c"]}}`), "result", "id")
		tok.expectFrom("fra", 200, "/", "PUT", "functions/hello", `{"code":"export default () => 'hello'","public":true}`)
		tok.expectFrom("fra", 200, "hello", "GET", "web/hello", "", "Authorization", "")
		tok.expectFrom("tok", 503, "GET /nearest", "GET", "changes?collection=c", "")
		tok.expectFrom("tok", 503, "bytes cannot be forwarded", "POST", "document/c", strings.Repeat(" ", locationroute.MaxRequest+1))
		big := fmt.Sprintf(`{"query":"FOR i IN 1..%d RETURN @text","bindVars":{"text":%q}}`, locationroute.MaxReply>>16+1, strings.Repeat("x", 1<<16))
		tok.expect(503, "bytes cannot be forwarded", "POST", "export", big)

		tok.to.Deafen("demo", "shop", false) // stops dropping replication traffic, so the copy proceeds
		same(t, p.Fabric("fra", "shop"), p.Fabric("tok", "shop"))
		p.Await("the copy is complete", func() bool { return len(tok.to.Health().Reasons) == 0 })
		tok.expectFrom("tok", 200, `"n":2`, "GET", "document/c/"+keyed, "")
		tok.expectFrom("tok", 201, "_key", "POST", "document/c?waitForSync=true", `{}`, "Idempotency-Key", "another")
		tok.expectFrom("fra", 201, keyed, "POST", "document/c?waitForSync=true", `{"n":2}`, "Idempotency-Key", "once")
		tok.expectFrom("fra", 200, `"result":[2]`, "PUT", "cursor/"+cursor, "")
		tok.expectFrom("fra", 201, "late", "POST", "document/c?waitForSync=true", `{"_key":"late"}`, "X-Gdn-Trxid", transaction)
		tok.expectFrom("fra", 200, "committed", "PUT", "transaction/"+transaction, "")
		tok.expectFrom("tok", 200, "late", "GET", "document/c/late", "")
	})
}

func TestForwardedRequestsHaveTheCallersRights(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, tok := startWithNewcomer(t, 1, "fra", "tok")
		tok.expectFrom("tok", 401, "not authorized", "GET", "document/c/old", "", "Authorization", "apikey demo.root.wrong")
		reader := "apikey " + field(t, tok.expectFrom("tok", 201, "key", "POST", "/_api/key", `{"keyid":"reader"}`), "key")
		tok.expectFrom("tok", 200, "ro", "PUT", "/_api/key/reader/database/shop", `{"grant":"ro"}`)
		tok.expectFrom("fra", 200, `"n":1`, "GET", "document/c/old", "", "Authorization", reader)
		tok.expectFrom("fra", 403, "forbidden", "POST", "document/c", `{}`, "Authorization", reader)

		fra := caller{t, p.Node("fra")}
		fra.expect(200, "member", "PUT", "role/member", `{"collections":{"c":["read"]},"rows":{"c":"d.n IN @numbers"},
		"memberships":{"numbers":{"collection":"c","where":{"_key":"@user"},"select":"n"}}}`)
		member := "bearer " + field(t, fra.expectFrom("fra", 201, "ticket", "POST", "ticket", `{"roles":["member"],"attributes":{"user":"old"}}`), "ticket")
		same(t, p.Fabric("fra", "_system"), p.Fabric("tok", "_system"))
		tok.expectFrom("fra", 200, `"n":1`, "GET", "document/c/old", "", "Authorization", member)

		fra.expect(200, "seats", "POST", "collection", `{"name":"seats","isLocal":true}`)
		fra.expect(201, "a", "POST", "document/seats?waitForSync=true", `{"_key":"a"}`)
		fra.expect(200, "taken", "POST", "collection", `{"name":"taken","materialized":"FOR s IN seats RETURN {seat: s._key}"}`)
		tok.expect(404, "taken", "POST", "cursor", `{"query":"FOR s IN taken RETURN s"}`)
		fra.expect(200, "looked", "POST", "collection", `{"name":"looked","materialized":"RETURN {seat: DOCUMENT(CONCAT('se', 'ats/a'))}"}`)
		tok.expect(404, "looked", "POST", "cursor", `{"query":"FOR s IN looked RETURN s"}`)
		tok.expect(404, "collection", "GET", "document/seats/a", "")
		tok.expect(404, "collection", "POST", "document/seats", `{}`)
		tok.expect(404, "seats", "POST", "cursor", `{"query":"FOR s IN seats RETURN s"}`)
		tok.expect(201, `"result":[1]`, "POST", "cursor", `{"query":"FOR d IN c RETURN d.n"}`)
		tok.expect(200, "shared", "POST", "collection", `{"name":"shared"}`)
		tok.expect(503, "local collection", "POST", "collection", `{"name":"own","isLocal":true}`)
		tok.expect(503, "local collection", "POST", "streams/own?global=false", "")
	})
}

func TestForwardingFailsOverToNextHolder(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, tok := startWithNewcomer(t, 2, "fra", "syd", "tok")
		_, first := tok.expect(201, "new", "POST", "document/c?waitForSync=true", `{"_key":"new"}`)
		cursor := field(t, tok.expectFrom(first, 201, "id", "POST", "cursor", `{"query":"FOR d IN c RETURN 1","batchSize":1}`), "id")
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
		c, err := client.New(client.Config{URL: tok.to.URL(), APIKey: key, Fabric: "shop"})
		if err != nil {
			t.Fatal(err)
		}
		defer c.CloseIdle()
		p.Await("tok knows that both holders have their copies", func() bool {
			list, _ := c.Nearest(p.Ctx(), nil)
			return len(slices.DeleteFunc(list, func(l client.NearLocation) bool { return l.Copying })) == 2
		})
		p.Stop(first)
		second := map[string]string{"fra": "syd", "syd": "fra"}[first]
		tok.expectFrom(second, 200, "new", "GET", "document/c/new", "")
		tok.expectFrom(second, 201, "next", "POST", "document/c?waitForSync=true", `{"_key":"next"}`)
		tok.expect(503, "is at "+first, "PUT", "cursor/"+cursor, "")
		p.Stop(second)
		tok.expect(503, "being copied", "GET", "document/c/new", "")
		tok.expect(503, "still being copied", "GET", "/health/ready", "")
	})
}

// A tenant's fabric _system is at every location, so a newcomer copies it without being added to its list of locations.
func TestSystemFabricOfATenantIsForwarded(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "tok")
		fra, tok := caller{t, p.Node("fra")}, caller{t, p.Node("tok")}
		join := node.HoldCopy(tok.to, "acme", "_system") // after join, the initial copy stalls until the call of Deafen below
		fra.expect(201, "acme", "POST", "/_api/tenant", `{"name":"acme","email":"root@acme.example","passwd":"a long password"}`)
		const acme = "/_tenant/acme/_fabric/_system/_api/"
		fra.expect(200, "orders", "POST", acme+"collection", `{"name":"orders"}`)
		p.Await("the tenant at tok", func() bool { code, _, _ := page(t, tok.to.URL()+"/_api/tenant/acme", key); return code == 200 })
		if err := join(p.Ctx()); err != nil {
			t.Fatal(err)
		}
		tok.expectFrom("fra", 200, "orders", "GET", acme+"collection/orders", "")

		// A request that cannot be forwarded waits for the copy until its deadline.
		tok.expectFrom("tok", 503, "not available here yet", "GET", acme+"conflicts", "", "Selvedge-Deadline", "100ms")
		tok.to.Deafen("acme", "_system", false)
		tok.expectFrom("tok", 200, "", "GET", acme+"conflicts", "")
	})
}

// Reads see forwarded writes even after the switch from forwarding to the local copy. Here the installed snapshot predates such
// a write, and replication is blocked.
func TestOwnWritesAreReadAcrossTheSwitch(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "tok")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("fra", "shop"), "c")
		same(t, p.Fabric("fra", "shop"), p.Fabric("tok", "shop"))
		tok := caller{t, p.Node("tok")}
		tok.to.Deafen("demo", "shop", true)                 // tok drops the fabric's replication traffic
		installed := node.CopyAgain(tok.to, "demo", "shop") // tok forwards as if it were still copying; installed signals that the snapshot is in place
		tok.expectFrom("fra", 201, "new", "POST", "document/c?waitForSync=true", `{"_key":"new"}`)
		installed()
		tok.expectFrom("fra", 200, "new", "GET", "document/c/new", "")
		node.CopyAgain(tok.to, "demo", "shop")() // as after a rejoin
		tok.expectFrom("fra", 200, "new", "GET", "document/c/new", "")

		p.Stop("fra")
		tok.expectFrom("tok", 404, "document not found", "GET", "document/c/new", "", "Selvedge-Consistency", "eventual")
		tok.expectFrom("tok", 504, "fra", "GET", "document/c/new", "", "Selvedge-Deadline", "100ms")
		tok.to.Deafen("demo", "shop", false)
		p.Start("fra")
		tok.expectFrom("tok", 200, "new", "GET", "document/c/new", "")
	})
}

// The order is the same at a location that holds the fabric (fra), lacks it (syd) or is copying it (tok).
func TestNearestListsANewcomerLast(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, tok := startWithNewcomer(t, 1, "fra", "syd", "tok")
		awaitOrder := func(want string) {
			t.Helper()
			for _, n := range p.Nodes() {
				c, err := client.New(client.Config{URL: n.URL(), APIKey: key, Fabric: "shop"})
				if err != nil {
					t.Fatal(err)
				}
				defer c.CloseIdle()
				p.Await(want+" at "+n.Local().Name, func() bool {
					list, _ := c.Nearest(p.Ctx(), nil)
					if want == "complete" {
						return len(list) == 2 && !list[0].Copying && !list[1].Copying
					}
					return len(list) == 2 && list[0].Name == "fra" && !list[0].Copying && list[1].Copying
				})
			}
		}
		awaitOrder("copying")
		c, err := client.Connect(p.Ctx(), client.Config{URL: tok.to.URL(), APIKey: key, Fabric: "shop"}, nil)
		if err != nil || c.URL() != p.Node("fra").URL() {
			t.Fatalf("the client has not chosen fra: %v", err)
		}
		defer c.CloseIdle()
		tok.expect(200, `"copying":true`, "GET", "mesh", "")
		tok.expect(200, `"joining":["tok"]`, "GET", "mesh", "")
		tok.to.Deafen("demo", "shop", false)
		awaitOrder("complete")
	})
}
