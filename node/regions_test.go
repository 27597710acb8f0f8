package node_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// TestRegions tests regions: child fabrics whose rows only some locations of the parent fabric store. No subtest partitions the network.
func TestRegions(t *testing.T) {
	t.Parallel()
	run := func(name string, test func(*testing.T, *testplanet.Planet)) {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) { test(t, startRegionPlanet(t)) })
		})
	}
	run("purge", regionsPurge)
	run("live erasure", regionsLiveErasure)
	run("erased result", regionsErasedResult)
	run("queue subjects", queueSubjects)
	run("subjects", regionsSubjects)
	run("unique across", regionsUniqueAcross)
	run("dropped link", regionsDroppedLink)
	run("derived messages", regionsDerivedMessages)
	run("pipeline erasure", regionsPipelineErasure)
	run("erasure after a departure", regionsErasureAfterDeparture)
	run("gathered copies", regionsGatheredCopies)
	run("waiting copies", regionsWaitingCopies)
	run("apply", regionsApply)
	run("migrations", regionsMigrations)
	run("key forms", regionsKeyForms)
	run("bare keys are unique", regionsUniqueBareKeys)
	run("older keys", regionsOlderKeys)
	run("concurrent upserts", regionsConcurrentUpserts)
	run("vertex with edges elsewhere", regionsVertexEdges)
	run("global view in a shard", regionsGlobalViewInShard)
	run("writes find their scope", regionsWritesFindScope)
	run("settings", regionsSettings)
	run("feeds", regionsFeeds)
	run("subscriptions", regionsSubscriptions)
	run("replaced members", regionsReplacedMembers)
	run("status", regionsStatus)
	run("routing", regionsRouting)
	run("repeats", regionsRepeats)
	run("queue once", queueOnce)
	run("queue merges", queueMerges)
	run("queue rights", queueRights)
	run("queue shards", queueShards)
	run("queue shares commits", queueSharesCommits)
	run("spread", regionsSpread)
	run("spread refused", regionsSpreadRefused)
	run("live shards", regionsLiveShards)
	run("live policies", regionsLivePolicies)
	run("compute totals", regionsTotals)
	run("compute across regions", regionsGatheredTotals)
	run("compute rows", regionsDerivedRows)
	run("compute functions", regionsFunctions)
	run("output passes a local stream", regionsOutputPassesALocalStream)
	run("functions decide", regionsFunctionsDecide)
	run("functions in shards", regionsFunctionsInShards)
	run("functions under policies", regionsFunctionsUnderPolicies)
	run("compute subjects", regionsRunnersAndSubjects)
	run("openapi", regionsOpenAPI)
	run("calls", regionsCalls)
	run("definitions", regionsDefinitions)
	run("shard promises", regionsShardPromises)
	run("unplaced", regionsUnplaced)
	run("queries", regionsQueries)
	run("shard joins", regionsShardJoins)
	run("joins", regionsJoins)
	run("rules choose regions", regionsRulesChooseRegions)
	run("query policies", regionsQueryPolicies)
	run("members", regionsMembers)
	run("departing subscription", regionsDepartingSubscription)
}

// startPlaced starts locations at the coordinates of their cities, so that requests find the nearest member of a region.
func startPlaced(t *testing.T, locations ...string) *testplanet.Planet {
	p := testplanet.New(t)
	p.Configure = func(c *node.Config) {
		testplanet.AtItsPlace(c)
		if c.Location.Name == "nyc" { // tests write at fra and read through nyc without a session, so it must be nearer to fra than to lon
			c.Location.Latitude, c.Location.Longitude = -33.87, 151.21
		}
		c.Functions.Networks = []string{"127.0.0.0/8"}
	}
	p.Add(locations...)
	p.AwaitContact()
	return p
}

func startRegionPlanet(t *testing.T) *testplanet.Planet { return startPlaced(t, "fra", "lon", "nyc") }

// regionFabric is a fabric at all locations of a planet.
type regionFabric struct {
	t      *testing.T
	planet *testplanet.Planet
	name   string
}

// euAndUS returns the regions eu (fra and lon) and us (nyc). outside is their policy for requests at other locations:
// "forward", "aggregates" or "refuse".
func euAndUS(outside string, public ...string) []client.Region {
	return []client.Region{{Name: "eu", Locations: []string{"fra", "lon"}, Outside: outside, Public: public}, {Name: "us", Locations: []string{"nyc"}, Outside: outside, Public: public}}
}

// createRegionFabric creates a fabric with regions, and waits until the fabric and each region have reached their locations.
func createRegionFabric(p *testplanet.Planet, name string, regions ...client.Region) regionFabric {
	p.Helper()
	f := regionFabric{p.T, p, name}
	f.must(p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: name, Metadata: value.Object()}))
	p.Await("all locations join "+name, func() bool {
		parent := p.Fabric("fra", name)
		return len(parent.Status().Members.Remaining()) == 3 && parent.FeatureLevel() > 0
	})
	f.awaitReplication()
	for _, r := range regions {
		_, err := f.regions("fra").Create(p.Ctx(), r)
		f.must(err)
	}
	f.awaitReplication()
	return f
}

func (f regionFabric) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// awaitReplication waits until every commit in the system fabric, the parent and its regions has reached all their members.
func (f regionFabric) awaitReplication() {
	f.t.Helper()
	awaitAllPairs := func(name string, locations ...string) {
		for _, from := range locations {
			for _, to := range locations {
				f.must(f.planet.Fabric(to, name).Await(testplanet.Ctx(f.t), f.planet.Fabric(from, name).Seen()))
			}
		}
	}
	awaitAllPairs("_system", "fra", "lon", "nyc")
	awaitAllPairs(f.name, "fra", "lon", "nyc")
	for _, r := range f.listed("fra") {
		awaitAllPairs(f.ref(r.Name).FabricName(), r.Locations...)
	}
}

func (f regionFabric) listed(location string) []regional.Info {
	f.t.Helper()
	regions, err := f.directory(location).List("demo", f.name)
	f.must(err)
	return regions
}

func (f regionFabric) ref(region string) regional.Ref {
	return regional.Ref{Tenant: "demo", Fabric: f.name, Region: region}
}

func (f regionFabric) directory(location string) regional.Directory {
	return f.planet.Node(location).Service().Regions
}

// open returns a member's copy of a region.
func (f regionFabric) open(location, region string) *fabric.Fabric {
	f.t.Helper()
	f.planet.Fabric(location, f.ref(region).FabricName())
	opened, err := f.directory(location).Open(testplanet.Ctx(f.t), f.ref(region))
	f.must(err)
	return opened
}

// client returns a client of the parent fabric at one location, authenticated as root.
func (f regionFabric) client(location string) *client.Client {
	f.t.Helper()
	c, err := client.New(client.Config{URL: f.planet.Node(location).URL(), APIKey: key, Fabric: f.name, Deadline: testplanet.Patience})
	f.must(err)
	f.t.Cleanup(c.CloseIdle)
	return c
}

func (f regionFabric) regions(location string) client.Regions {
	return client.Regions{Client: f.client(location)}
}

// regionReply is the answer to an HTTP request.
type regionReply struct {
	status int
	header http.Header
	body   string
}

// field returns the JSON value at a dotted path in the body, or null.
func (r regionReply) field(path string) value.Value {
	v, _ := value.Parse([]byte(r.body), value.DefaultLimits)
	for name := range strings.SplitSeq(path, ".") {
		v, _ = v.Get(name)
	}
	return v
}

// send makes a request as root, and follows no redirect. path is relative to the parent fabric's _api; header alternates names and values.
func (f regionFabric) send(location, method, path, body string, header ...string) regionReply {
	f.t.Helper()
	request, err := http.NewRequestWithContext(testplanet.Ctx(f.t), method, f.planet.Node(location).URL()+"/_fabric/"+f.name+"/_api"+path, strings.NewReader(body))
	f.must(err)
	request.Close = true
	request.Header.Set("Authorization", "apikey "+key)
	request.Header.Set("Selvedge-Deadline", testplanet.Patience.String())
	for i := 0; i < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}
	response, err := http.DefaultTransport.RoundTrip(request)
	f.must(err)
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	f.must(err)
	return regionReply{response.StatusCode, response.Header, string(text)}
}

// expectStatus is like send, but fails the test unless the reply has the given status.
func (f regionFabric) expectStatus(status int, location, method, path, body string, header ...string) regionReply {
	f.t.Helper()
	reply := f.send(location, method, path, body, header...)
	if reply.status != status {
		f.t.Fatalf("%s %s %s at %s: %d %s, want %d", method, path, body, location, reply.status, reply.body, status)
	}
	return reply
}
