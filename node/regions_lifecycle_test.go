package node_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

const placedByKey = `{"name":"people","placement":{"by":"_key"}}`

func (f regionFabric) wantError(err error, part string) {
	f.t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		f.t.Fatalf("got %v, want an error with %q", err, part)
	}
}

// awaitHolders waits until exactly these locations have a copy of a region (a geo-partition, stored as a hidden child fabric), and are listed for it.
func (f regionFabric) awaitHolders(region string, holders ...string) {
	f.t.Helper()
	name := f.ref(region).FabricName()
	for _, location := range []string{"fra", "lon", "nyc"} {
		n, wanted := f.planet.Node(location), slices.Contains(holders, location)
		testplanet.Await(f.t, fmt.Sprintf("%s has %s: %t", location, name, wanted), func() bool {
			_, err := n.Fabric("demo", name)
			return (err == nil) == wanted && (!wanted || n.IsListed("demo", name, location))
		})
	}
}

// regionsSettings creates, changes and drops a region, a geo-partition that only its member locations store. Its setting
// "outside" is the policy for requests at other locations, and "public" lists the fields by which aggregates that leave the
// region may be grouped.
func regionsSettings(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "settings")
	created := f.expectStatus(201, "nyc", "POST", "/regions", `{"name":"eu","locations":["fra"]}`).field("result")
	if got, want := created.String(), `{"locations":["fra"],"member":false,"name":"eu","outside":"refuse","public":[],"urls":["`+p.Node("fra").URL()+`"]}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for body, status := range map[string]int{`{"name":"eu","locations":["lon"]}`: 409, `{"name":"E.U","locations":["lon"]}`: 400, `{"name":"x"}`: 400,
		`{"name":"x","locations":[]}`: 400, `{"name":"x","locations":["ams"]}`: 404, `{"name":"x","locations":["lon"],"outside":"open"}`: 400,
		`{"name":"x","locations":["lon"],"public":["status"]}`: 400, `{"name":"x","locations":["lon"],"policy":"forward"}`: 400} {
		f.expectStatus(status, "nyc", "POST", "/regions", body)
	}
	f.expectStatus(200, "nyc", "PATCH", "/regions/eu", `{"public":["people.plan"]}`)
	if got, err := f.regions("nyc").Update(p.Ctx(), "eu", client.RegionChange{Outside: "forward"}); err != nil || got.Outside != "forward" || len(got.Public) != 1 {
		t.Errorf("after two changes: %+v, %v", got, err)
	}
	system := regionFabric{t, p, "_system"}
	if list := system.expectStatus(200, "fra", "GET", "/database", "").body; strings.Contains(list, ".eu") {
		t.Errorf("the list of fabrics shows a region: %s", list)
	}
	system.expectStatus(404, "fra", "DELETE", "/database/settings.eu", "")
	system.expectStatus(404, "fra", "PUT", "/database/locations/settings.eu", `{"locations":["fra","nyc"]}`)

	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"people","placement":{"here":["eu"]}}`)
	put(t, f.open("fra", "eu"), "people", "eu:ana", 1)
	if got := f.expectStatus(200, "fra", "GET", "/regions", "").field("placements").String(); got != `{"people":{"here":["eu"]}}` {
		t.Errorf("placements: %s", got)
	}
	f.wantError(f.regions("fra").Drop(p.Ctx(), "eu", false), `collection "people"`)
	f.must(f.regions("nyc").Drop(p.Ctx(), "eu", true))
	f.expectStatus(404, "nyc", "GET", "/regions/eu", "")
	again := f.expectStatus(201, "nyc", "POST", "/regions", `{"name":"eu","locations":["fra"]}`)
	if again.field("result.outside").Str() != "refuse" || has(t, f.open("fra", "eu"), "people", "eu:ana") {
		t.Errorf("a new region has the policy or the rows of a dropped one: %s", again.body)
	}
	system.expectStatus(200, "nyc", "DELETE", "/database/settings", "")
	f.awaitHolders("eu")
}

// rawCall declares a call to a region that any location may send under any policy.
func rawCall(method string) call.Call[[]byte, []byte] {
	return call.Call[[]byte, []byte]{Method: method, From: call.AnyLocation, To: call.Region, Tunnel: true, Request: call.Wrapped(), Reply: call.Wrapped()}
}

// registerWhoMethod registers the regional RPC method "who", which replies with the location that ran it, the parent fabric,
// the caller, and whether the caller is outside the region. A non-empty body is inserted as a document key.
func registerWhoMethod(n *node.Node, name string) {
	rawCall("who").Handle(n.Service().Regions, func(ctx context.Context, in regional.Inbound, key []byte) ([]byte, error) {
		var err error
		if len(key) > 0 {
			_, err = in.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "people", string(key), value.Object())}})
		}
		return fmt.Appendf(nil, "%s %s %s %t", name, in.Fabric.Scope.Parent().Name(), in.From, in.Outsider), err
	})
}

// regionsCalls checks RPCs to the region eu, which fra and lon store. nyc stores only the region us.
func regionsCalls(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "calls", euAndUS("")...)
	for _, name := range []string{"fra", "lon", "nyc"} {
		registerWhoMethod(p.Node(name), name)
	}
	f.expectStatus(200, "nyc", "POST", "/collection", placedByKey) // the calls below wait for this collection
	for i, c := range []struct{ from, at, want string }{{"nyc", "lon", "lon calls nyc true"}, {"lon", "fra", "fra calls lon false"}, {"fra", "", "fra calls fra false"}} {
		if got, err := f.directory(c.from).CallAt(p.Ctx(), c.at, f.ref("eu"), "who", fmt.Appendf(nil, "eu:%d", i)); err != nil || string(got) != c.want {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
	_, err := f.directory("nyc").Call(p.Ctx(), f.ref("eu"), "who", []byte("us:bob"))
	f.wantError(err, string(api.WrongScope))
	_, err = f.directory("nyc").Call(p.Ctx(), f.ref("asia"), "who", nil)
	f.wantError(err, string(api.RegionNotFound))
	_, err = f.directory("nyc").Open(p.Ctx(), f.ref("eu"))
	f.wantError(err, string(api.OutsideRegion))
	if got := f.directory("lon").URLs(f.ref("eu")); !slices.Equal(got, []string{p.Node("lon").URL(), p.Node("fra").URL()}) {
		t.Errorf("URLs: %v", got)
	}
}

func regionsMembers(t *testing.T, p *testplanet.Planet) {
	f, fra := createRegionFabric(p, "members", client.Region{Name: "us", Locations: []string{"nyc"}}), p.Node("fra")
	f.expectStatus(200, "nyc", "POST", "/collection", placedByKey)
	put(t, f.open("nyc", "us"), "people", "us:bob", 1)
	f.wantError(fra.SetFabricLocations(p.Ctx(), "demo", f.name, []string{"fra", "lon"}, true), "last copy")
	f.wantError(fra.Evict(p.Ctx(), "demo", f.name, "nyc"), "last copy")
	f.wantError(p.Node("nyc").Leave(p.Ctx(), "demo", f.name, true), "last copy")

	update := func(locations ...string) error {
		_, err := f.regions("fra").Update(p.Ctx(), "us", client.RegionChange{Locations: locations})
		return err
	}
	f.must(update("lon"))
	f.awaitHolders("us", "lon")
	f.must(update("fra", "lon", "nyc"))
	f.awaitReplication()
	f.wantError(fra.Evict(p.Ctx(), "demo", f.name, "lon"), "selvedge region update") // lon is the region's anchor (membership coordinator)
	f.must(fra.Evict(p.Ctx(), "demo", f.name, "nyc"))
	f.awaitHolders("us", "fra", "lon")
	f.wantError(update("fra", "nyc"), "does not hold")
	put(t, f.open("lon", "us"), "people", "us:eve", 1)
	f.must(fra.SetFabricLocations(p.Ctx(), "demo", f.name, []string{"fra"}, false))
	f.awaitHolders("us", "fra")
	if us := f.open("fra", "us"); !has(t, us, "people", "us:bob") || !has(t, us, "people", "us:eve") {
		t.Error("a row was lost on the way")
	}
}

// A location that is added to a fabric again while it is still deleting its old copy must join anew, and not reopen that copy.
func TestLocationIsListedAgainWhileItDropsAFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t) // not the shared one, because a paused drop blocks the creation of other fabrics
		f, fra, nyc := createRegionFabric(p, "shop"), p.Node("fra"), p.Node("nyc")
		former := p.Fabric("nyc", f.name).Status().Self
		isClosed := func() bool {
			_, err := nyc.Fabric("demo", f.name)
			return err != nil
		}
		resume := nyc.PauseDrop("demo", f.name)
		defer resume()
		f.must(fra.SetFabricLocations(p.Ctx(), "demo", f.name, []string{"fra", "lon"}, false))
		p.Await("nyc closes the fabric", isClosed)
		f.must(p.Fabric("fra", "_system").Await(p.Ctx(), p.Fabric("nyc", "_system").Seen()))
		f.must(fra.SetFabricLocations(p.Ctx(), "demo", f.name, []string{"fra", "lon", "nyc"}, false))
		p.Await("nyc is listed again", func() bool { return nyc.IsListed("demo", f.name, "nyc") })
		f.must(nyc.TryAdopt(p.Ctx(), "demo", f.name))
		if !isClosed() {
			t.Fatal("nyc has reopened the copy that it is deleting")
		}
		resume()
		f.awaitReplication()
		if p.Fabric("nyc", f.name).Status().Self == former {
			t.Error("nyc still has its old replica id")
		}
	})
}
