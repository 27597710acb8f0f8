package node_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// Two locations write a plain, a sharded and a placed collection through a failed deploy at one and a good one at the other. Each schema
// accepts only the rows of its own version, and the migrations are not idempotent.
func TestDeployWhileLocationsWrite(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "lon")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		same(t, p.Fabric("fra", "shop"), p.Fabric("lon", "shop"))
		collections := []string{"plain", "sharded", "placed"}
		apply := func(location string, version int, last string) error {
			var migrations []string
			for _, name := range collections[:3*(version-1)] {
				migrations = append(migrations, fmt.Sprintf(`{"name":%q,"language":"c8ql","code":"FOR d IN %[1]s FILTER d._key > @after SORT d._key LIMIT @limit UPDATE d WITH {v: d.v + 1} IN %[1]s RETURN d._key"}`, name))
			}
			if last != "" {
				migrations = append(migrations, `{"name":"z","language":"js","code":"export default () => { `+last+` }"}`)
			}
			c, err := client.New(client.Config{URL: p.Node(location).URL(), APIKey: key, Fabric: "shop"})
			if err == nil {
				_, err = client.Application{Client: c}.Apply(t.Context(), client.ApplyRequest{Definition: fmt.Appendf(nil, `{"regions":{"eu":{"locations":["fra"],"outside":"forward"}},
				"collections":{"plain":{%[1]s},"sharded":{%[1]s,"placement":{"shardBy":"_key","shards":2}},"placed":{%[1]s,"placement":{"by":"region"}}},
				"functions":{"add":{"code":"export default (e, db) => { db.insert(e.into, {_key: e.key, region: 'eu', v: %d}) }"}},"migrations":[%s]}`,
					fmt.Sprintf(`"schema":{"properties":{"v":{"const":%d}}}`, version), version, strings.Join(migrations, ","))})
			}
			return err
		}
		p.Await("the first version", func() bool { return apply("fra", 1, "") == nil })
		count := func(location, name string) string {
			return caller{t, p.Node(location)}.exchange("POST", "cursor", `{"query":"FOR d IN `+name+` COLLECT v = d.v WITH COUNT INTO n RETURN [v, n]"}`)
		}
		same(t, p.Fabric("fra", "shop"), p.Fabric("lon", "shop"))
		p.Await("the regions", func() bool {
			return strings.HasPrefix(count("lon", "sharded"), "201") && strings.HasPrefix(count("lon", "placed"), "201")
		})
		var stop atomic.Bool
		var rounds atomic.Int64
		var clients sync.WaitGroup
		for _, location := range []string{"fra", "lon"} {
			clients.Go(func() {
				for !stop.Load() {
					n := rounds.Add(1)
					for _, name := range collections {
						caller{t, p.Node(location)}.expect(200, "", "POST", "functions/add/call", fmt.Sprintf(`{"into":%q,"key":"k%d"}`, name, n))
					}
					_ = env.Sleep(t.Context(), env.Real().Clock, 10*time.Millisecond)
				}
			})
		}
		failed, good := apply("fra", 2, "throw new Error('broken')"), apply("lon", 2, "return")
		stop.Store(true)
		if clients.Wait(); !strings.Contains(fmt.Sprint(failed), "broken") || good != nil {
			t.Fatal(failed, good)
		}
		for _, name := range collections {
			got := ""
			defer func() { t.Log(got) }()
			p.Await("all rows of "+name, func() bool {
				got = count("lon", name)
				return strings.Contains(got, fmt.Sprintf("[[2,%d]]", rounds.Load()))
			})
		}
	})
}
