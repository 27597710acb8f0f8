package node_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// applyToDelegated applies an application definition to a fabric that runs on a follower (the delegate), and leaves the fabric
// there. Neither machine can do that unaided: a delegate cannot write roles, and the leader cannot write a delegated fabric.
func applyToDelegated(p *testplanet.Planet, name, delegate string) {
	p.Helper()
	app := client.Application{Client: p.Client(delegate, name)}
	const definition = `{"collections":{"orders":{}},"roles":{"clerk":{}},"streams":{"s":{"subscriptions":{"all":{"scope":"global","type":"shared"}}}}}`
	moveFabric(p, name, delegate)
	p.Await("the apply", func() bool { // the locations may still be agreeing on their feature level
		_, err := app.Apply(p.Ctx(), client.ApplyRequest{Definition: json.RawMessage(definition)})
		p.Log(err)
		return err == nil
	})
	p.Await("the delegate needs no further apply", func() bool {
		moveFabric(p, name, delegate)
		_, text := sendTo(p, delegate, rootAuth, "POST", "/_fabric/"+name+"/_api/application/diff", `{"definition":`+definition+`}`)
		return strings.Contains(text, `"upToDate"`)
	})
}

func TestApplyAtTwoLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		for _, location := range []string{"syd", "fra"} {
			shop := p.Fabric(location, "shop")
			p.Await("both members and the feature level", func() bool {
				return len(shop.Status().Members.Remaining()) == 2 && shop.FeatureLevel() == feature.Current
			})
		}
		apply := func(location, definition, want string) {
			t.Helper()
			c, err := client.New(client.Config{URL: p.Node(location).URL(), APIKey: key, Fabric: "shop"})
			if err != nil {
				t.Fatal(err)
			}
			defer c.CloseIdle()
			var changes []client.ApplicationChange
			// A stalled location counts as unreachable for a moment.
			p.Await(want, func() bool {
				var result client.ApplyResult
				result, err = client.Application{Client: c}.Apply(p.Ctx(), client.ApplyRequest{Definition: json.RawMessage(definition), AllowDestructive: true})
				changes = append(changes, result.Changes...)
				t.Log(location, err)
				return client.StatusOf(err) != http.StatusServiceUnavailable || strings.Contains(err.Error(), want)
			})
			if !strings.Contains(fmt.Sprint(changes, err), want) || err != nil && !strings.Contains(err.Error(), want) {
				t.Fatalf("at %s, want %q in %v: %v", location, want, changes, err)
			}
		}
		const (
			withDrafts    = `{"collections":{"c":{},"drafts":{"isLocal":true}},"roles":{"r":{"fabric":["read"],"rows":{"drafts":"d.owner == @user"}}}}`
			withoutDrafts = `{"collections":{"c":{}},"roles":{"r":{"fabric":["read"]}}}`
		)
		apply("fra", withDrafts, "only at fra")
		apply("syd", withDrafts, "only at syd")
		apply("fra", withoutDrafts, "remove collection drafts")
		fra := caller{t, p.Node("fra")}
		fra.expect(200, `"drafts":[]`, "GET", "role/r", "") // syd still has its drafts
		apply("fra", withoutDrafts, "[]")
		apply("syd", withoutDrafts, "remove collection drafts")
		apply("fra", withoutDrafts, "[]")
		fra.expect(200, `"r":{"fabric":["read"]}`, "GET", "application/definition", "")

		p.Cut("fra", "syd")
		apply("fra", `{"collections":{"new":{}},"seed":{"new":[{"_key":"a"}]}}`, "no answer from syd")
		fra.expect(404, "", "GET", "collection/new", "")
		apply("fra", strings.Replace(withoutDrafts, `{}`, `{"indexes":[{"type":"ttl","fields":["at"]}]}`, 1), "existing documents expire") // syd may have documents
	})
}
