package dispatchtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// caller is who sends a step.
type caller string

const (
	admin    caller = "admin"    // may do everything in the tenant
	clerk    caller = "clerk"    // has clerkRole
	reader   caller = "reader"   // may read everything in the fabric
	operator caller = "operator" // belongs to the operator's tenant, and names this one
	stranger caller = "stranger" // belongs to this tenant, and names the operator's
	impostor caller = "impostor" // has a wrong secret
	lost     caller = "lost"     // is admin, in a fabric that does not exist
)

const clerkRole = `{"collections":{"$docs":["read","write"]},"rows":{"$docs":"d.team == 'red'"},"fields":{"$docs":{"hide":["secret"]}},
	"operations":{"deny":["removeDocuments"]}}`

// The collections of a dataset, as scripts name them. The keys $a1 to $a3 are in the first region or shard, and $b1 to $b3 in the second.
const (
	docs   = "$docs"
	pairs  = "$pairs"
	series = "$series"
	news   = "$news"
)

// dataset is the collections and credentials that one gateway uses in a tenant's fabric.
type dataset struct {
	*tenant
	gateway Gateway
	names   *strings.Replacer // from the names in scripts
	logins  map[caller]Login  // without addresses
	mutated bool              // see mutant
}

func newDataset(t *testing.T, n *tenant, g Gateway) *dataset {
	t.Helper()
	var names []string
	for _, name := range []string{docs, pairs, series, news, "$clerk", "$admin", "$reader"} {
		names = append(names, name, name[1:]+"_"+g.Name)
	}
	for i := 1; i <= 3; i++ {
		names = append(names, fmt.Sprint("$a", i), n.key(0, i), fmt.Sprint("$b", i), n.key(1, i))
	}
	d := &dataset{tenant: n, gateway: g, names: strings.NewReplacer(names...)}
	byKey := `"placement":` + n.placement("_key")
	for _, request := range []string{
		`POST /collection {"name":"$docs",` + byKey + `}`,
		`POST /kv/$pairs {` + byKey + `}`,
		`POST /streams/$news?global=true {` + byKey + `}`,
		`POST /collection {"name":"$series","timeseries":{"series":["site"],"time":"at","values":["v"]},"placement":` + n.placement("site") + `}`,
		`PUT /role/$clerk ` + clerkRole,
	} {
		n.administer(t, shop, d.names.Replace(request))
	}
	newKey := func(body string) string {
		return field(n.administer(t, shop, "POST /key "+d.names.Replace(body)), "key").Str()
	}
	adminKey := newKey(`{"keyid":"$admin"}`)
	d.logins = map[caller]Login{
		admin:    {Fabric: shop, APIKey: adminKey},
		clerk:    {Fabric: shop, APIKey: newKey(`{"keyid":"$clerk","roles":["$clerk"]}`)},
		reader:   {Fabric: shop, APIKey: newKey(`{"keyid":"$reader","roles":["read"]}`)},
		operator: {Fabric: shop, APIKey: operatorKey, Tenant: n.name},
		stranger: {Fabric: shop, APIKey: adminKey, Tenant: testplanet.Tenant},
		impostor: {Fabric: shop, APIKey: adminKey + "0"},
		lost:     {Fabric: "nowhere", APIKey: adminKey},
	}
	return d
}

// connection sends the steps of scripts over one Client.
type connection struct {
	dataset *dataset
	client  Client
}

func (d *dataset) connect(t *testing.T, who caller, address string) connection {
	t.Helper()
	login := d.logins[who]
	login.Address = address
	client, err := d.gateway.Dial(d.planet.Ctx(), login)
	must(t, err)
	t.Cleanup(func() { must(t, client.Close()) })
	return connection{d, client}
}
