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
	"github.com/selvedge-db/selvedge/node"
)

// createFabrics creates each fabric at the first of its locations, with the document c/k, and waits until all have it.
func (s *served) createFabrics(fabrics map[string][]string) {
	s.t.Helper()
	for name, at := range fabrics {
		if err := s.nodes[at[0]].CreateFabric(within(s.t), "demo", api.FabricSpec{Name: name, Locations: at}); err != nil {
			s.t.Fatal(err)
		}
		makeCollection(s.t, s.at(at[0], name), "c")
		put(s.t, s.at(at[0], name), "c", "k", 1)
	}
	for name, at := range fabrics {
		s.converge(name, at...)
	}
	s.converge("_system", s.names...)
}

// converge waits until the locations have identical copies of a fabric.
func (s *served) converge(name string, locations ...string) {
	s.t.Helper()
	var replicas []*fabric.Fabric
	for _, location := range locations {
		replicas = append(replicas, s.at(location, name))
	}
	same(s.t, replicas...)
}

// retry repeats a request until it succeeds. On a busy machine, locations are slow to answer each other and to notice that one has stopped.
func (s *served) retry(what string, request func() error) {
	s.t.Helper()
	var err error
	defer func() {
		if err != nil {
			s.t.Log(err)
		}
	}()
	eventually(s.t, what, func() bool { err = request(); return err == nil })
}

// wantOutcomes repeats an eviction until its result is want, a list of FABRIC=OUTCOME/NEWANCHOR. The anchor is the location
// that coordinates a fabric's membership. The outcome is "evicted" if the locations are removed from the fabric, "kept" if they
// stay listed so that their replacements copy it, "lost" if no other location has a complete copy, and "blocked" if an obstacle
// prevents the eviction.
func (s *served) wantOutcomes(at string, e api.Eviction, want string) {
	s.t.Helper()
	s.retry(want, func() error {
		fabrics, err := s.nodes[at].EvictFromPlanet(within(s.t), e)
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

func (s *served) awaitMembers(at, tenant, name string, want ...string) {
	s.t.Helper()
	eventually(s.t, fmt.Sprint(name, " lives at ", want), func() bool {
		return slices.ContainsFunc(s.nodes[at].ListFabrics(tenant), func(f api.FabricInfo) bool { return f.Name == name && slices.Equal(f.Locations, want) })
	})
}

// startEmpty wipes a location's data folder and starts it, with mesh.join set to the location named by through.
func (s *served) startEmpty(name, through string) {
	s.t.Helper()
	cfg := s.config(name)
	cfg.Mesh.Create, cfg.Mesh.Join, cfg.RootKey = false, []string{s.config(through).Mesh.Listen}, ""
	err := os.RemoveAll(cfg.Data)
	if err == nil {
		s.nodes[name], err = node.Start(within(s.t), cfg)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// fra fails for good, and a new location with the same name and an empty disk replaces it. The eviction is interrupted after
// its first fabric, and finished from another location. The new fra must copy the fabrics of the old one, except solo, which
// had no other copy and can only be dropped.
func TestReplacedLocationHoldsItsFabrics(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newServed(t, 3, "fra", "syd", "tok")
		syd, tok := s.nodes["syd"], s.nodes["tok"]
		if err := s.nodes["fra"].CreateFabric(within(t), "other", api.FabricSpec{Name: "_system"}); err != nil {
			t.Fatal(err)
		}
		s.createFabrics(map[string][]string{"far": {"fra", "tok"}, "shop": {"fra", "syd", "tok"}, "solo": {"fra"}, "without": {"syd"}})
		for _, name := range s.names {
			s.awaitMembers(name, "other", "_system", s.names...)
		}
		caller{t, s.nodes["fra"]}.expect(200, "", "POST", "collection", `{"name":"accounts","strong":true}`)
		s.shopRequest("fra", "POST", "/document/accounts", `{"_key":"ana"}`)
		s.converge("shop", s.names...)
		caller{t, syd}.expect(403, "is running", "POST", "/_api/mesh/evictions", `{"locations":["fra"],"replace":true}`)
		caller{t, syd}.expect(404, "mars", "POST", "/_api/mesh/evictions", `{"locations":["mars"],"replace":true}`)
		caller{t, syd}.expect(403, "all fabrics", "POST", "mesh/evictions", `{"locations":["tok"]}`)
		caller{t, syd}.expect(400, "dryrun", "POST", "/_api/mesh/evictions", `{"locations":["tok"],"dryrun":true}`)

		s.stop("fra")
		eventually(t, "only syd probes often", func() bool { return syd.ProbeInterval() == 40*time.Millisecond && tok.ProbeInterval() == time.Second })
		replace := api.Eviction{Locations: []string{"fra"}, Replace: true, DryRun: true}
		s.wantOutcomes("syd", replace, "far=kept/tok shop=kept/syd solo=lost _system=kept/syd _system=kept/syd")
		s.retry("the first step", func() error { return syd.ReplacePartly(within(t), "fra") })
		replace.DryRun = false
		s.wantOutcomes("tok", replace, "far=kept shop=kept/syd solo=lost _system=kept/syd _system=kept/syd")
		s.wantOutcomes("syd", replace, "far=kept shop=kept solo=lost _system=kept _system=kept")

		if _, err := syd.Answer(within(t), "fra", cluster.MethodJoin, []byte(`{"fabric":"demo:shop:g1","name":"fra","replaces":1,"feature":1000}`)); err == nil || !strings.Contains(err.Error(), "evicted") {
			t.Errorf("the old process joins a fabric: %v", err)
		}
		unchanged, machine := s.config("fra"), testnet.Env(t, "fra")
		unchanged.Data, machine.Clock = t.TempDir(), listeningClock{machine.Clock}
		if _, err := node.StartOn(within(t), unchanged, machine); !errors.Is(err, node.ErrConfiguration) {
			t.Fatalf("a replacement with mesh.create: %v", err)
		}

		s.startEmpty("fra", "tok")
		for _, name := range []string{"far", "shop"} {
			put(t, s.at("fra", name), "c", "new", 2)
			s.converge(name, "fra", "tok")
		}
		s.awaitMembers("fra", "other", "_system", s.names...)
		eventually(t, "a write to a document whose owning location was lost", func() bool {
			status, _ := sendRequest(t, s.nodes["fra"], "apikey "+key, "PATCH", "/_fabric/shop/_api/document/accounts/ana", `{"n":1}`)
			return status < 300
		})
		caller{t, s.nodes["fra"]}.expect(404, "", "DELETE", "/_api/database/without", "")
		caller{t, s.nodes["fra"]}.expect(200, "", "DELETE", "/_api/database/solo", "")
		caller{t, s.nodes["fra"]}.expect(201, "", "POST", "/_api/database", `{"name":"solo","options":{"dcList":"fra"}}`)
		put(t, s.at("fra", "shop"), "c", "last", 3)
	})
}

// Two of three locations fail. Replacing only one is refused because the other is unreachable too, so both must be named in one eviction.
func TestTwoLostLocationsAreReplacedTogether(t *testing.T) {
	t.Parallel()
	s := newServed(t, 3, "fra", "syd", "tok")
	s.createFabrics(map[string][]string{"a": {"syd", "fra", "tok"}, "b": {"tok", "fra", "syd"}, "both": {"syd", "tok"}})
	s.stop("syd")
	s.stop("tok")
	fra := s.nodes["fra"]
	_, err := fra.EvictFromPlanet(within(t), api.Eviction{Locations: []string{"syd"}, Replace: true})
	wantFailure(t, err, api.Refused, `"tok" cannot be reached`, `fabric "b"`, `fabric "both"`)
	s.wantOutcomes("fra", api.Eviction{Locations: []string{"syd", "tok"}, Replace: true}, "a=kept/fra b=kept/fra both=lost _system=kept")

	// Neither is replaced after all.
	s.wantOutcomes("fra", api.Eviction{Locations: []string{"tok"}}, "a=evicted b=evicted both=lost")
	wantFailure(t, fra.Evict(within(t), "demo", "", "tok"), api.LocationNotFound)
	if err := fra.SetFabricLocations(within(t), "demo", "a", []string{"fra"}, false); err != nil || fra.IsListed("demo", "a", "syd") {
		t.Errorf("syd stays listed: %v", err)
	}
}

// An eviction also covers fabrics that the requesting location does not hold.
func TestEvictionCoversFabricsElsewhere(t *testing.T) {
	t.Parallel()
	s := newServed(t, 3, "fra", "syd", "tok")
	s.createFabrics(map[string][]string{"anchored": {"tok", "syd"}, "far": {"syd", "tok"}, "solo": {"tok"}})
	s.stop("tok")
	s.wantOutcomes("fra", api.Eviction{Locations: []string{"tok"}, DryRun: true}, "anchored=blocked far=evicted solo=lost _system=evicted")
	s.retry("the eviction", func() error { return s.nodes["fra"].Evict(within(t), "demo", "", "tok") })
	s.retry("the takeover", func() error { return s.nodes["syd"].SetAnchor(within(t), "demo", "anchored", "syd", true) })
	s.retry("the rest of the eviction", func() error { return s.nodes["fra"].Evict(within(t), "demo", "", "tok") })
	s.awaitMembers("syd", "demo", "far", "syd")
	s.awaitMembers("syd", "demo", "anchored", "syd")
}

// A fabric whose list of locations is "*" extends to every location that joins later.
func TestFabricLivesEverywhere(t *testing.T) {
	t.Parallel()
	s := newServed(t, 1, "fra", "syd", "tok")
	fra := s.nodes["fra"]
	root := caller{t, fra}
	setLocations := func(locations ...string) {
		t.Helper()
		s.retry("the new list", func() error { return fra.SetFabricLocations(within(t), "demo", "shop", locations, false) })
	}
	root.expect(400, "alone", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"*,fra"}}`)
	root.expect(201, "", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"*"}}`)
	root.expect(200, `"everywhere":true`, "GET", "database/current", "")
	syd := s.start("syd")
	s.converge("shop", "fra", "syd")

	s.retry("syd leaves", func() error { return syd.Leave(within(t), "demo", "shop", false) })
	eventually(t, "syd is an exception", func() bool {
		_, err := syd.Fabric("demo", "shop")
		return err != nil && !fra.IsListed("demo", "shop", "syd")
	})
	setLocations("*")
	s.converge("shop", "fra", "syd")

	s.stop("syd")
	s.retry("the eviction", func() error { return fra.Evict(within(t), "demo", "", "syd") })
	s.startEmpty("syd", "fra")
	s.converge("shop", "fra", "syd")

	setLocations("fra")
	s.awaitMembers("fra", "demo", "shop", "fra")
	if s.start("tok").IsListed("demo", "shop", "tok") {
		t.Error("a new location gets a fabric that is back to an explicit list of locations")
	}

	setLocations("*")
	root.expect(200, "", "DELETE", "/_api/database/shop", "")
	root.expect(201, "", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"fra"}}`)
	if fra.IsListed("demo", "shop", "tok") {
		t.Error("a new fabric inherits the locations of a dropped one")
	}
}
