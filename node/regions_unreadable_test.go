package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

const peopleQuery = `{"query":"FOR p IN people SORT p._key RETURN p._key"}`

func TestUnreadableListOfRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := createRegionFabric(startRegionPlanet(t), "shop", euAndUS("forward")...)
		f.send("fra", "POST", "/collection", placedByKey)
		f.send("fra", "POST", "/collection", `{"name":"products"}`)
		f.awaitReplication()
		f.send("fra", "POST", "/document/people", `{"_key":"eu:ann"}`)
		f.send("nyc", "POST", "/document/people", `{"_key":"us:bob"}`)
		// The last step leaves nyc unusable.
		for _, step := range []func(regionFabric){damageHidesNoRows, damagedMemberDeclines, emptyDirectoryDropsNoRegion} {
			testplanet.Await(t, "the query finds all rows", f.findsAllPeople)
			step(f)
		}
	})
}

func (f regionFabric) findsAllPeople() bool {
	return strings.Contains(f.send("nyc", "POST", "/cursor", peopleQuery).body, `["eu:ann","us:bob"]`)
}

// damage makes the directory entry of a region unreadable at one location, until mend.
func (f regionFabric) damage(location, region string) (mend func()) {
	for _, name := range []string{"fra", "lon", "nyc"} {
		testplanet.Await(f.t, "reconciliation has nothing to write", f.planet.Node(name).Reconcile)
	}
	f.awaitReplication()
	repair, err := f.planet.Node(location).DamageListing("demo:" + f.ref(region).FabricName() + ":g1")
	f.must(err)
	return func() { f.must(repair()) }
}

func damageHidesNoRows(f regionFabric) {
	defer f.damage("nyc", "us")()
	if _, err := f.directory("nyc").List("acme", "shop"); err != nil {
		f.t.Errorf("the regions of another tenant: %v", err)
	}
	for _, request := range [][3]string{
		{"POST", "/cursor", peopleQuery}, {"GET", "/document/people/us:bob"}, {"GET", "/collection/people/count"}, {"GET", "/regions"},
		{"POST", "/document/people", `[{"_key":"us:cy"}]`}, {"PUT", "/collection/people/truncate"},
		{"POST", "/import/people", `{"data":[{"_key":"us:di"}]}`},
	} {
		if r := f.send("nyc", request[0], request[1], request[2]); r.status != 503 || !strings.Contains(r.body, "cannot read its list of regions") {
			f.t.Errorf("%v: %d %s", request, r.status, r.body)
		}
	}
	if r := f.send("nyc", "POST", "/document/products", `{}`); r.status >= 300 {
		f.t.Errorf("a write to a global collection: %d %s", r.status, r.body)
	}
	for _, name := range []string{"shop", "_system"} {
		if err := f.planet.Node("nyc").Leave(testplanet.Ctx(f.t), "demo", name, false); err == nil || !strings.Contains(err.Error(), "demo:shop.us:g1") {
			f.t.Errorf("leaving %s with the last copy of a region: %v", name, err)
		}
	}
}

// Each member is damaged in turn, because the order in which nyc asks them depends on which it has heard from.
func damagedMemberDeclines(f regionFabric) {
	for _, member := range []string{"fra", "lon"} {
		mend := f.damage(member, "eu")
		testplanet.Await(f.t, "the other member answers the query", f.findsAllPeople)
		if r := f.send("nyc", "GET", "/document/people/eu:ann", ""); r.status != 200 {
			f.t.Errorf("a forwarded read with %s damaged: %d %s", member, r.status, r.body)
		}
		mend()
	}
}

// An erasure skips a region that is reported as not found, and the audit log keeps the keys of a fabric without regions.
func emptyDirectoryDropsNoRegion(f regionFabric) {
	nyc := f.planet.Node("nyc")
	f.must(nyc.EmptySystemFabric())
	if _, err := f.directory("nyc").Open(testplanet.Ctx(f.t), f.ref("us")); err == nil || api.AsError(err).Code != api.RegionUnreachable {
		f.t.Errorf("opening a region: %v", err)
	}
	if r, err := nyc.Service().Exports.Region("demo", "shop.us"); err == nil || api.AsError(err).RetryAfter == 0 {
		f.t.Errorf("the policy for exports is %q: %v", r.Outside, err)
	}
	if !nyc.Service().Scopes.NeedsRedaction(&api.Request{Call: new(api.Call)}, "demo", f.name) {
		f.t.Error("the path of a request is not redacted")
	}
}
