package dispatchtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

const (
	shop = "shop" // every tenant has a fabric of this name, so a request that loses its tenant finds the wrong rows
	home = "fra"  // the location at which tenants and fabrics are created
)

// layout says where a fabric keeps its rows. Lists of locations are separated by spaces.
type layout struct {
	locations string
	eu, us    string        // the members of two regions, if the collections are placed
	outside   region.Policy // of both regions
	sharded   bool          // the collections have two shards
}

// scopes returns the names of the two regions or shards, which are empty if the collections are global.
func (l layout) scopes() [2]string {
	switch {
	case l.sharded:
		return [2]string{region.ShardName(1, 2), region.ShardName(2, 2)}
	case l.eu != "":
		return [2]string{"eu", "us"}
	}
	return [2]string{}
}

func (l layout) isPlaced() bool { return l.scopes()[0] != "" }

func (l layout) members(scope int) []string {
	if l.sharded {
		return strings.Fields(l.locations)
	}
	return strings.Fields([2]string{l.eu, l.us}[scope])
}

func (l layout) placement(field string) string {
	switch {
	case l.sharded:
		return fmt.Sprintf(`{"shardBy":%q,"shards":2}`, field)
	case l.isPlaced():
		return fmt.Sprintf(`{"by":%q}`, field)
	}
	return "null"
}

// key returns the nth key of a scope. Keys sort by scope, and then by n.
func (l layout) key(scope, n int) string {
	if !l.sharded {
		return fmt.Sprintf("%s:k%d", [2]string{"eu", "us"}[scope], n)
	}
	// The key also names a series, whose hash includes the prefix.
	byKey, bySite := region.Placement{ShardBy: "_key", Shards: 2}, region.Placement{ShardBy: "site", Shards: 2}
	shard := l.scopes()[scope]
	for salt := 0; ; salt++ {
		key := fmt.Sprintf("%s:k%d-%d", shard, n, salt)
		ofKey, _ := byKey.RegionOfValue(value.String(key))
		ofSite, _ := bySite.RegionOfValue(value.String(key))
		if ofKey == shard && ofSite == shard {
			return key
		}
	}
}

// tenant is a tenant of a planet, with its fabric.
type tenant struct {
	layout
	planet *testplanet.Planet
	seams  *seams
	name   string
	token  string // the Authorization header of its user root
}

func newTenant(t *testing.T, p *testplanet.Planet, name string, l layout) *tenant {
	t.Helper()
	n := &tenant{layout: l, planet: p, seams: p.Fixture.Seams.(*seams), name: name}
	operator := operatorAt(p, home, "", api.SystemFabric)
	_, err := call(operator, fmt.Sprintf(`POST /tenant {"name":%q,"email":"root@%s.example","passwd":"hay stack"}`, name, name))
	must(t, err)
	reply, err := call(operator, fmt.Sprintf(`POST /_open/auth {"tenant":%q,"username":"root","password":"hay stack"}`, name))
	must(t, err)
	n.token = "bearer " + field(reply, "jwt").Str()
	n.administer(t, api.SystemFabric, fmt.Sprintf(`POST /database {"name":%q,"options":{"dcList":%q}}`, shop, strings.ReplaceAll(l.locations, " ", ",")))
	must(t, p.CatchUp(name+"/"+api.SystemFabric, p.Locations()...))
	must(t, p.CatchUp(name+"/"+shop, strings.Fields(l.locations)...))
	if l.eu != "" {
		for i, scope := range l.scopes() {
			n.administer(t, shop, fmt.Sprintf(`POST /regions {"name":%q,"locations":%s,"outside":%q}`, scope, jsonList(l.members(i)), l.outside))
		}
	}
	return n
}

// administer sends "METHOD PATH BODY" as the tenant's root.
func (n *tenant) administer(t *testing.T, fabric, request string) value.Value {
	t.Helper()
	reply, err := callAs(Login{Address: addressOf(n.planet, home, ""), Fabric: fabric}, n.token, request)
	must(t, err)
	return reply
}

// awaitReplication waits until the tenant's credentials, definitions and rows are wherever they belong.
func (n *tenant) awaitReplication(t *testing.T) {
	t.Helper()
	must(t, n.planet.CatchUp(api.SystemFabric, n.planet.Locations()...))
	must(t, n.planet.CatchUp(n.name+"/"+shop, strings.Fields(n.locations)...))
	if n.isPlaced() {
		for i, scope := range n.scopes() {
			must(t, n.planet.CatchUp(n.name+"/"+region.FabricName(shop, scope), n.members(i)...))
		}
	}
}

// tryMove asks a location to run one of the tenant's fabrics or regions on a machine.
func (n *tenant) tryMove(location, fabric, machine string) error {
	_, err := call(operatorAt(n.planet, location, "", api.SystemFabric), fmt.Sprintf(`POST /machines/%s/fabrics {"tenant":%q,"fabric":%q}`, machine, n.name, fabric))
	return err
}

func (n *tenant) move(t *testing.T, location, fabric, machine string) {
	t.Helper()
	n.planet.Eventually(func() error { return n.tryMove(location, fabric, machine) })
}

func jsonList(names []string) string { return `["` + strings.Join(names, `","`) + `"]` }
