package node_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// createFabrics creates each fabric at the first of its locations, with the document c/k, and waits until all have it.
func createFabrics(p *testplanet.Planet, fabrics map[string][]string) {
	p.Helper()
	for name, at := range fabrics {
		if err := p.Node(at[0]).CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: name, Locations: at}); err != nil {
			p.Fatal(err)
		}
		makeCollection(p.T, p.Fabric(at[0], name), "c")
		put(p.T, p.Fabric(at[0], name), "c", "k", 1)
	}
	for name, at := range fabrics {
		converge(p, name, at...)
	}
	converge(p, "_system", p.Locations()...)
}

// converge waits until the locations have identical copies of a fabric.
func converge(p *testplanet.Planet, name string, locations ...string) {
	p.Helper()
	var replicas []*fabric.Fabric
	for _, location := range locations {
		replicas = append(replicas, p.Fabric(location, name))
	}
	same(p.T, replicas...)
}

// wantOutcomes repeats an eviction until its result is want, a list of FABRIC=OUTCOME/NEWANCHOR. The anchor is the location
// that coordinates a fabric's membership. The outcome is "evicted" if the locations are removed from the fabric, "kept" if they
// stay listed so that their replacements copy it, "lost" if no other location has a complete copy, and "blocked" if an obstacle
// prevents the eviction.
func wantOutcomes(p *testplanet.Planet, at string, e api.Eviction, want string) {
	p.Helper()
	p.Eventually(func() error {
		fabrics, err := p.Node(at).EvictFromPlanet(p.Ctx(), e)
		var got []string
		for _, f := range fabrics {
			got = append(got, strings.TrimSuffix(f.Fabric+"="+f.Outcome+"/"+f.NewAnchor, "/"))
		}
		if err == nil && strings.Join(got, " ") != want {
			return fmt.Errorf("got %v", got)
		}
		return err
	})
}

func awaitMembers(p *testplanet.Planet, at, tenant, name string, want ...string) {
	p.Helper()
	p.Await(fmt.Sprint(name, " lives at ", want), func() bool {
		return slices.ContainsFunc(p.Node(at).ListFabrics(tenant), func(f api.FabricInfo) bool { return f.Name == name && slices.Equal(f.Locations, want) })
	})
}

// startEmpty wipes a location's data folder and starts it, with mesh.join set to the location named by through.
func startEmpty(p *testplanet.Planet, name, through string) {
	p.Helper()
	p.JoinThrough(name, through)
	p.Must(os.RemoveAll(p.Machine(name).Config.Data))
	p.Start(name)
}

// fra fails for good, and a new location with the same name and an empty disk replaces it. The eviction is interrupted after
// its first fabric, and finished from another location. The new fra must copy the fabrics of the old one, except solo, which
// had no other copy and can only be dropped.
func TestReplacedLocationHoldsItsFabrics(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		syd, tok := p.Node("syd"), p.Node("tok")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "other", api.FabricSpec{Name: "_system"}); err != nil {
			t.Fatal(err)
		}
		createFabrics(p, map[string][]string{"far": {"fra", "tok"}, "shop": {"fra", "syd", "tok"}, "solo": {"fra"}, "without": {"syd"}})
		for _, name := range p.Locations() {
			awaitMembers(p, name, "other", "_system", p.Locations()...)
		}
		caller{t, p.Node("fra")}.expect(200, "", "POST", "collection", `{"name":"accounts","strong":true}`)
		shopRequest(p, "fra", "POST", "/document/accounts", `{"_key":"ana"}`)
		converge(p, "shop", p.Locations()...)
		caller{t, syd}.expect(403, "is running", "POST", "/_api/mesh/evictions", `{"locations":["fra"],"replace":true}`)
		caller{t, syd}.expect(404, "mars", "POST", "/_api/mesh/evictions", `{"locations":["mars"],"replace":true}`)
		caller{t, syd}.expect(403, "all fabrics", "POST", "mesh/evictions", `{"locations":["tok"]}`)
		caller{t, syd}.expect(400, "dryrun", "POST", "/_api/mesh/evictions", `{"locations":["tok"],"dryrun":true}`)

		p.Stop("fra")
		p.Await("only syd probes often", func() bool { return syd.ProbeInterval() == 40*time.Millisecond && tok.ProbeInterval() == time.Second })
		replace := api.Eviction{Locations: []string{"fra"}, Replace: true, DryRun: true}
		wantOutcomes(p, "syd", replace, "far=kept/tok shop=kept/syd solo=lost _system=kept/syd _system=kept/syd")
		p.Eventually(func() error { return syd.ReplacePartly(p.Ctx(), "fra") })
		replace.DryRun = false
		wantOutcomes(p, "tok", replace, "far=kept shop=kept/syd solo=lost _system=kept/syd _system=kept/syd")
		wantOutcomes(p, "syd", replace, "far=kept shop=kept solo=lost _system=kept _system=kept")

		if _, err := syd.Answer(p.Ctx(), "fra", cluster.MethodJoin, []byte(`{"fabric":"demo:shop:g1","name":"fra","replaces":1,"feature":1000}`)); err == nil || !strings.Contains(err.Error(), "evicted") {
			t.Errorf("the old process joins a fabric: %v", err)
		}
		p.Machine("fra").Config.Data = t.TempDir()
		if err := p.TryStart("fra"); !errors.Is(err, node.ErrConfiguration) {
			t.Fatalf("a replacement with mesh.create: %v", err)
		}

		startEmpty(p, "fra", "tok")
		for _, name := range []string{"far", "shop"} {
			put(t, p.Fabric("fra", name), "c", "new", 2)
			converge(p, name, "fra", "tok")
		}
		awaitMembers(p, "fra", "other", "_system", p.Locations()...)
		p.Await("a write to a document whose owning location was lost", func() bool {
			status, _ := sendRequest(t, p.Node("fra"), "apikey "+key, "PATCH", "/_fabric/shop/_api/document/accounts/ana", `{"n":1}`)
			return status < 300
		})
		caller{t, p.Node("fra")}.expect(404, "", "DELETE", "/_api/database/without", "")
		caller{t, p.Node("fra")}.expect(200, "", "DELETE", "/_api/database/solo", "")
		caller{t, p.Node("fra")}.expect(201, "", "POST", "/_api/database", `{"name":"solo","options":{"dcList":"fra"}}`)
		put(t, p.Fabric("fra", "shop"), "c", "last", 3)
	})
}

// Two of three locations fail. Replacing only one is refused because the other is unreachable too, so both must be named in one eviction.
func TestTwoLostLocationsAreReplacedTogether(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		createFabrics(p, map[string][]string{"a": {"syd", "fra", "tok"}, "b": {"tok", "fra", "syd"}, "both": {"syd", "tok"}})
		p.Stop("syd")
		p.Stop("tok")
		fra := p.Node("fra")
		_, err := fra.EvictFromPlanet(p.Ctx(), api.Eviction{Locations: []string{"syd"}, Replace: true})
		wantFailure(t, err, api.Refused, `"tok" cannot be reached`, `fabric "b"`, `fabric "both"`)
		wantOutcomes(p, "fra", api.Eviction{Locations: []string{"syd", "tok"}, Replace: true}, "a=kept/fra b=kept/fra both=lost _system=kept")

		// Neither is replaced after all.
		wantOutcomes(p, "fra", api.Eviction{Locations: []string{"tok"}}, "a=evicted b=evicted both=lost")
		wantFailure(t, fra.Evict(p.Ctx(), "demo", "", "tok"), api.LocationNotFound)
		if err := fra.SetFabricLocations(p.Ctx(), "demo", "a", []string{"fra"}, false); err != nil || fra.IsListed("demo", "a", "syd") {
			t.Errorf("syd stays listed: %v", err)
		}
	})
}

// An eviction also covers fabrics that the requesting location does not hold.
func TestEvictionCoversFabricsElsewhere(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		createFabrics(p, map[string][]string{"anchored": {"tok", "syd"}, "far": {"syd", "tok"}, "solo": {"tok"}})
		p.Stop("tok")
		wantOutcomes(p, "fra", api.Eviction{Locations: []string{"tok"}, DryRun: true}, "anchored=blocked far=evicted solo=lost _system=evicted")
		p.Eventually(func() error { return p.Node("fra").Evict(p.Ctx(), "demo", "", "tok") })
		p.Eventually(func() error { return p.Node("syd").SetAnchor(p.Ctx(), "demo", "anchored", "syd", true) })
		p.Eventually(func() error { return p.Node("fra").Evict(p.Ctx(), "demo", "", "tok") })
		awaitMembers(p, "syd", "demo", "far", "syd")
		awaitMembers(p, "syd", "demo", "anchored", "syd")
	})
}

// A fabric whose list of locations is "*" extends to every location that joins later.
func TestFabricLivesEverywhere(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		p.Define("syd")
		p.Define("tok")
		fra := p.Node("fra")
		root := caller{t, fra}
		setLocations := func(locations ...string) {
			t.Helper()
			p.Eventually(func() error { return fra.SetFabricLocations(p.Ctx(), "demo", "shop", locations, false) })
		}
		root.expect(400, "alone", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"*,fra"}}`)
		root.expect(201, "", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"*"}}`)
		root.expect(200, `"everywhere":true`, "GET", "database/current", "")
		p.Start("syd")
		syd := p.Node("syd")
		converge(p, "shop", "fra", "syd")

		p.Eventually(func() error { return syd.Leave(p.Ctx(), "demo", "shop", false) })
		p.Await("syd is an exception", func() bool {
			_, err := syd.Fabric("demo", "shop")
			return err != nil && !fra.IsListed("demo", "shop", "syd")
		})
		setLocations("*")
		converge(p, "shop", "fra", "syd")

		p.Stop("syd")
		p.Eventually(func() error { return fra.Evict(p.Ctx(), "demo", "", "syd") })
		startEmpty(p, "syd", "fra")
		converge(p, "shop", "fra", "syd")

		setLocations("fra")
		awaitMembers(p, "fra", "demo", "shop", "fra")
		p.Start("tok")
		if p.Node("tok").IsListed("demo", "shop", "tok") {
			t.Error("a new location gets a fabric that is back to an explicit list of locations")
		}

		setLocations("*")
		root.expect(200, "", "DELETE", "/_api/database/shop", "")
		root.expect(201, "", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"fra"}}`)
		if fra.IsListed("demo", "shop", "tok") {
			t.Error("a new fabric inherits the locations of a dropped one")
		}
	})
}
