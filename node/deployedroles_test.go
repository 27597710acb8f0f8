package node_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// deployWriterOf deploys a function that writes one collection, and a role that allows only that.
func deployWriterOf(p *testplanet.Planet, collection string) {
	p.Helper()
	p.Eventually(func() error { return tryDeployWriterOf(p, collection) })
}

func tryDeployWriterOf(p *testplanet.Planet, collection string) error {
	definition := fmt.Sprintf(`{"collections":{"a":{},"b":{}},"roles":{"app":{"collections":{%q:["read","write"]}}},
		"functions":{"order":{"roles":["app"],"code":"export default (e, db) => { db.insert('%[1]s', {}); return 'wrote %[1]s' }"}}}`, collection)
	_, err := client.Application{Client: p.Client("fra", "shop")}.Apply(p.Ctx(), client.ApplyRequest{Definition: json.RawMessage(definition)})
	return err
}

func awaitShop(p *testplanet.Planet, level uint32, locations ...string) {
	p.Helper()
	p.Eventually(func() error {
		return p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop", Locations: locations})
	})
	for _, location := range locations {
		shop := p.Fabric(location, "shop")
		p.Await("the feature level", func() bool { return shop.Here() && shop.FeatureLevel() == level })
	}
}

func TestDeployedRolesReachMembersAndOutsiders(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		awaitShop(p, feature.Current, "fra", "syd")
		deployWriterOf(p, "a")
		p.Must(p.CatchUp("shop", "fra", "syd"))
		p.Must(p.CatchUp("_system"))
		heal := p.Cut("fra", "syd")
		healToo := p.Cut("tok", "syd")
		deployWriterOf(p, "b")
		expectContains(t, p.Call("fra", "shop", "POST /functions/order/call {}").String(), "wrote b")
		expectContains(t, p.Call("syd", "shop", "POST /functions/order/call {}").String(), "wrote a")
		p.Await("the copy at tok", func() bool {
			role, _ := p.Node("tok").Access().Role("demo", "shop", "app")
			return strings.Contains(role.Rules.String(), `"b"`)
		})

		p.Call("syd", "shop", `PUT /role/app {"collections":{"a":["read"],"b":["read"]}}`)
		_, err := p.Try("syd", "shop", "POST /functions/order/call {}")
		p.WantError(err, "write")
		heal()
		healToo()
		for _, location := range []string{"fra", "syd", "tok"} {
			p.Await("what both changes allow at "+location, func() bool {
				role, _ := p.Node(location).Access().Role("demo", "shop", "app")
				return strings.Contains(role.Rules.String(), `"b":["read"]`) && !strings.Contains(role.Rules.String(), `"a":["read"`)
			})
		}
		deployWriterOf(p, "b")
		p.Must(p.CatchUp("shop", "fra", "syd"))
		expectContains(t, p.Call("syd", "shop", "POST /functions/order/call {}").String(), "wrote b")
	})
}

// The copy in the system fabric would wake the feed too, so the role is deployed without one.
func TestSwitchOfARoleEndsAFeed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		awaitShop(p, feature.Current, "fra")
		deployWriterOf(p, "a")
		a := p.Node("fra").Access()
		ticket, _, err := a.Delegate(p.Ctx(), "apikey "+testplanet.Key, false, access.Scope{Fabric: "shop", Roles: []string{"app"}}, time.Hour)
		p.Must(err)
		request, err := http.NewRequestWithContext(p.Ctx(), "GET", p.URL("fra")+"/_fabric/shop/_api/changes?collection=a", nil)
		p.Must(err)
		request.Header = http.Header{"Authorization": {"bearer " + ticket}, "Accept": {"text/event-stream"}}
		reply, err := http.DefaultClient.Do(request)
		p.Must(err)
		defer reply.Body.Close()
		p.Pass(3 * time.Second)
		changed := access.UntilChange(a)
		p.Must(a.DeployRole(p.Ctx(), p.Fabric("fra", "shop"), "demo", "shop", access.Role{Name: "app"}))
		p.Await("the notification", func() bool { return changed.Err() != nil })
		if events, err := io.ReadAll(reply.Body); reply.StatusCode != http.StatusOK || err != nil {
			t.Errorf("status %d, %s, %v", reply.StatusCode, events, err)
		}
	})
}

// shopBesideTheOlderRelease starts fra, and syd and the others at the level of the older release.
func shopBesideTheOlderRelease(t *testing.T, others ...string) *testplanet.Planet {
	p, locations := testplanet.New(t), append([]string{"fra", "syd"}, others...)
	for _, name := range locations {
		p.Define(name)
	}
	p.SetLevel("", feature.Oldest)
	for _, name := range locations {
		p.Start(name)
	}
	restartAtLevel(p, "fra", feature.Current)
	awaitShop(p, feature.Oldest, locations...)
	return p
}

func TestBesideTheOlderReleaseARoleGainsWithAWarning(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := shopBesideTheOlderRelease(t)
		apply := func(collections, rules string) string {
			return p.Call("fra", "shop", `POST /application/apply {"allowDestructive":true,"definition":{"collections":{"a":{},"b":{}`+collections+`},"roles":{"app":`+rules+`},
				"functions":{"order":{"roles":["app"],"action":true,"code":"export default () => 1"}}}}`, "Selvedge-Deadline: 1m").String()
		}
		apply("", readerOfA)
		p.Settle("shop", "_system")
		reply := apply("", readerOfBoth)
		if expectContains(t, reply, "running calls of the action order get"); strings.Contains(reply, "no answer") {
			t.Error(reply)
		}
		p.Await("the event at the other location", func() bool {
			return strings.Contains(fmt.Sprint(p.Node("syd").Notable(nil, 1000)), `running calls of the action "order" got`)
		})

		apply(`,"hidden":{}`, `{"collections":{"*":["read"],"hidden":[]}}`)
		p.Settle("shop", "_system")
		heal := p.Cut("fra", "syd")
		const writer = `{"collections":{"*":["read","write"]}}`
		reply = apply("", writer)
		expectContains(t, reply, "no answer from syd, where the earlier version")
		expectContains(t, reply, "still denied the removed collections")
		awaitRole(p, "fra", "app", `{"collections":{"*":["read","write"],"hidden":[]}}`)
		heal()
		p.Settle("shop", "_system")
		apply("", writer)
		awaitRole(p, "syd", "app", writer)
	})
}

func TestBesideTheOlderReleaseARoleGainsAfterTheCodeHasArrived(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := shopBesideTheOlderRelease(t, "tok")
		deployWriterOf(p, "a")
		p.Settle("shop", "_system")
		p.Stop("tok") // that is no reason to go on without syd
		p.Pass(10 * time.Second)
		defer p.Delay("fra", "syd", 200*time.Millisecond)()
		var hadCode atomic.Bool
		syd := p.Fabric("syd", "shop")
		before, err := function.Find(p.Ctx(), syd, "order")
		p.Must(err)
		stop := p.Fabric("fra", "_system").Observers().Add(func(r *changelog.Record) {
			for _, tx := range r.Transactions {
				if slices.ContainsFunc(tx.Changes, func(c changelog.Change) bool { return c.Name == reserved.Roles && strings.HasSuffix(c.Key, ":app") }) {
					now, _ := function.Find(p.Ctx(), syd, "order")
					hadCode.Store(now.Version != before.Version)
				}
			}
		})
		deployWriterOf(p, "b")
		if stop(); !hadCode.Load() {
			t.Error("the role has gained before syd had the code")
		}
	})
}

func TestBesideTheOlderReleaseACutHoldsUpNeitherWithdrawalsNorRolesAlone(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := shopBesideTheOlderRelease(t)
		deployRolesAt(p, "fra", `"r":`+readerOfA)
		p.Settle("shop", "_system")
		p.Cut("fra", "syd")
		for _, rules := range []string{readerOfBoth, readerOfA} {
			deployRolesAt(p, "fra", `"r":`+rules)
			awaitRole(p, "fra", "r", rules)
		}
	})
}

func TestDeployBesideTheOlderReleaseSetsTheRecords(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := shopBesideTheOlderRelease(t)
		for _, collection := range []string{"a", "b"} {
			deployWriterOf(p, collection)
			record, _, err := p.Fabric("fra", "_system").Get(p.Ctx(), "_roles", "demo:shop:app")
			p.Must(err)
			expectContains(t, string(record.Text), `"rules":{"collections":{"`+collection+`":["read","write"]}}`)
		}
		restartAtLevel(p, "syd", feature.Current)
		p.Await("the floor", func() bool { return !p.Node("fra").Access().MayHaveOlderLocation() })
		deployWriterOf(p, "a")
		expectContains(t, p.Call("fra", "shop", "POST /functions/order/call {}").String(), "wrote a")
	})
}

// deployRolesAt deploys the collections a and b, and the given roles.
func deployRolesAt(p *testplanet.Planet, location, roles string) {
	p.Helper()
	p.Eventually(func() error {
		_, err := p.Try(location, "shop", `POST /application/apply {"definition":{"collections":{"a":{},"b":{}},"roles":{`+roles+`}}}`)
		return err
	})
}

// awaitRole waits until a role has these rules at a location. "null" stands for a missing role.
func awaitRole(p *testplanet.Planet, location, name, rules string) {
	p.Helper()
	p.Eventually(func() error {
		if role, _ := p.Node(location).Access().Role("demo", "shop", name); role.Rules.String() != rules {
			return fmt.Errorf("the role %s at %s is %s, want %s", name, location, role.Rules, rules)
		}
		return nil
	})
}

const readerOfA, readerOfBoth = `{"collections":{"a":["read"]}}`, `{"collections":{"a":["read"],"b":["read"]}}`
const commonToBothReaders = `{"collections":{"*":[],"a":["read"],"b":[]},"fabric":[],"workers":{"*":[]}}`

func TestLostSwitchOfAnEvictedLocationStillWithdraws(t *testing.T) {
	for _, evictedFrom := range []string{"_system", "shop"} {
		t.Run(evictedFrom, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := testplanet.NewConnected(t, "fra", "tok")
				awaitShop(p, feature.Current, "fra", "tok")
				first := `"narrowed":` + readerOfBoth + `,"removed":` + readerOfA
				deployRolesAt(p, "tok", first)
				p.Settle("shop", "_system")
				p.Cut("fra", "tok")
				deployRolesAt(p, "tok", `"narrowed":`+readerOfA+`,"added":`+readerOfA)
				p.Must(p.Node("fra").Evict(p.Ctx(), "demo", evictedFrom, "tok"))
				p.Network.HealAll()
				if evictedFrom == "_system" {
					stopEvicted(p, "tok")
					p.Restart("")
				} else {
					p.Await("the fabric gone from tok", func() bool { _, err := p.Node("tok").Fabric("demo", "shop"); return err != nil })
					p.Must(p.Node("fra").SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "tok"}, false))
				}
				awaitRole(p, "fra", "narrowed", commonToBothReaders)
				awaitRole(p, "fra", "removed", "null")
				awaitRole(p, "fra", "added", "null")
				deployRolesAt(p, "fra", first)
				awaitRole(p, "fra", "narrowed", readerOfBoth)
			})
		})
	}
}

func TestRestoreKeepsWhatDeploysAndChangesByHandHaveWithdrawn(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "syd", "fra")
		awaitShop(p, feature.Current, "fra")
		deployRolesAt(p, "fra", `"deployed":`+readerOfBoth+`,"edited":`+readerOfBoth+`,"removed":`+readerOfA)
		backup := backUp(p, "fra")
		second := `"deployed":` + readerOfA + `,"edited":` + readerOfBoth
		deployRolesAt(p, "fra", second)
		p.Call("fra", "shop", "PUT /role/edited "+readerOfA)
		p.Must(p.CatchUp("_system"))
		restoreFrom(p, backup, "fra", false)
		awaitRole(p, "fra", "edited", readerOfA)
		awaitRole(p, "fra", "deployed", commonToBothReaders)
		awaitRole(p, "fra", "removed", "null")
		deployRolesAt(p, "fra", second)
		awaitRole(p, "fra", "removed", "null")
		awaitRole(p, "fra", "deployed", readerOfA)
		awaitRole(p, "syd", "deployed", readerOfA)
	})
}
