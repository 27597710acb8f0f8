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
)

// applyToDelegated applies an application definition to a fabric that runs on a follower (the delegate), and leaves the fabric
// there. Neither machine can do that unaided: a delegate cannot write roles, and the leader cannot write a delegated fabric.
func (g *machineGroup) applyToDelegated(name string, delegate int) {
	g.t.Helper()
	app := client.Application{Client: g.client(delegate).InFabric(name)}
	const definition = `{"collections":{"orders":{}},"roles":{"clerk":{}},"streams":{"s":{"subscriptions":{"all":{"scope":"global","type":"shared"}}}}}`
	g.moveFabric(name, delegate)
	eventually(g.t, "the apply", func() bool { // the locations may still be agreeing on their feature level
		_, err := app.Apply(within(g.t), client.ApplyRequest{Definition: json.RawMessage(definition)})
		g.t.Log(err)
		return err == nil
	})
	eventually(g.t, "the delegate needs no further apply", func() bool {
		g.moveFabric(name, delegate)
		_, text := g.send(delegate, rootAuth, "POST", "/_fabric/"+name+"/_api/application/diff", `{"definition":`+definition+`}`)
		return strings.Contains(text, `"upToDate"`)
	})
}

func TestApplyAtTwoLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := startDev(t, "fra,syd", t.TempDir())
		defer closeDev(t, d)
		if err := d.Node("fra").CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		for _, location := range []string{"syd", "fra"} {
			shop := at(t, d, location, "shop")
			eventually(t, "both members and the feature level", func() bool {
				return len(shop.Status().Members.Remaining()) == 2 && shop.FeatureLevel() == feature.Current
			})
		}
		apply := func(location, definition, want string) {
			t.Helper()
			c, err := client.New(client.Config{URL: d.Node(location).URL(), APIKey: key, Fabric: "shop"})
			if err != nil {
				t.Fatal(err)
			}
			defer c.CloseIdle()
			var changes []client.ApplicationChange
			// A stalled location counts as unreachable for a moment.
			eventually(t, want, func() bool {
				var result client.ApplyResult
				result, err = client.Application{Client: c}.Apply(within(t), client.ApplyRequest{Definition: json.RawMessage(definition), AllowDestructive: true})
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
		fra := caller{t, d.Node("fra")}
		fra.expect(200, `"drafts":[]`, "GET", "role/r", "") // syd still has its drafts
		apply("fra", withoutDrafts, "[]")
		apply("syd", withoutDrafts, "remove collection drafts")
		apply("fra", withoutDrafts, "[]")
		fra.expect(200, `"r":{"fabric":["read"]}`, "GET", "application/definition", "")

		if err := d.Links().Cut("fra", "syd", false); err != nil {
			t.Fatal(err)
		}
		apply("fra", `{"collections":{"new":{}},"seed":{"new":[{"_key":"a"}]}}`, "no answer from syd")
		fra.expect(404, "", "GET", "collection/new", "")
		apply("fra", strings.Replace(withoutDrafts, `{}`, `{"indexes":[{"type":"ttl","fields":["at"]}]}`, 1), "existing documents expire") // syd may have documents
	})
}
