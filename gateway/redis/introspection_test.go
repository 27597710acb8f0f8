package redis_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/redistest"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

func expectMatch(t *testing.T, got, pattern string) {
	t.Helper()
	if !regexp.MustCompile("(?s)" + pattern).MatchString(got) {
		t.Errorf("got %s\nwant %s", got, pattern)
	}
}

func TestSubscribersOfAllLocationsAreCounted(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		c, here, there := logIn(p, "fra", rootKey), logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		here.Expect("SUBSCRIBE a", "[subscribe a 1]")
		there.Expect("SUBSCRIBE a; SUBSCRIBE b\xff; SSUBSCRIBE a", "[subscribe a 1]; [subscribe b\xff 2]; [ssubscribe a 1]")
		c.Expect("PUBSUB NUMSUB a b\xff c; PUBSUB SHARDNUMSUB a b\xff", "[a 2 b\xff 1 c 0]; [a 1 b\xff 0]")
		c.Expect("MULTI; INCR n; PUBSUB NUMSUB a; SPUBLISH a 1; PUBSUB NUMSUB b\xff; EXEC; PUBLISH a 2",
			"OK; QUEUED; QUEUED; QUEUED; QUEUED; [1 [a 2] 0 [b\xff 1]]; 1")
		receive(t, there, "[smessage a 1]")
		receive(t, there, "[message a 2]")
		receive(t, here, "[message a 2]")

		heal := p.Network.Drop("fra", "lon")
		if got := c.Do("PUBSUB NUMSUB a"); got != "[a 1]" { // unless the link has been given up meanwhile
			expectMatch(t, got, "^-TRYAGAIN.*no answer from lon")
		}
		c.Await("PUBSUB NUMSUB a", "[a 1]")
		p.Await("INFO shows the partition", func() bool { return strings.Contains(c.Do("INFO replication"), "unreachable_locations:1") })
		heal()
		c.Await("PUBSUB NUMSUB a", "[a 2]")
	})
}

func TestConnectionsBesideTheLastRelease(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Redis.Listen = p.Network.Address() }
		p.Define("fra/a1")
		p.Define("fra/a2")
		p.Define("lon")
		p.SetLevel("", feature.Oldest)
		p.Start("fra")
		p.Start("lon")
		p.AwaitContact()
		logIn(p, "lon", rootKey).Expect("SUBSCRIBE a", "[subscribe a 1]")
		p.MakeOwner("fra/a1")
		owner, follower := logIn(p, "fra/a1", rootKey), logIn(p, "fra/a2", rootKey)
		expectMatch(t, owner.Do("INFO replication"), "numsub_scope:local")
		follower.Expect("SET a 1; PUBSUB NUMSUB a; SSUBSCRIBE a", "OK; [a 0]; -ERR upgrade-needed")
		expectMatch(t, follower.Do("INFO"), `loading:0.*cluster_enabled:0\s+$`)
	})
}

func TestCallersSeeOnlyTheirOwn(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		p.Call("fra", "_system", `POST /tenant {"name":"acme","passwd":"haystack1"}`)
		p.Call("fra", "_system", `POST /database {"name":"shop"}`)
		key := keyWith(p, "worker", `{"collections":{"redis0":["read","write"],"redis2":["read"]},"rows":{"redis2":"d.owner == @user"}}`)
		named := func(name, credential string) *redistest.Client {
			c := logIn(p, "fra", credential)
			c.Expect("CLIENT SETNAME "+name, "OK")
			return c
		}
		root, worker, waiting := named("root", rootKey), named("worker", key), named("waiting", key)
		acme, shop := named("acme", "acme/root haystack1"), named("shop", "shop:apikey "+rootKey)
		named("reader", keyWith(p, "reader", `{"collections":{"redis0":["read"]}}`)).Expect("SUBSCRIBE c", "[subscribe c 1]")
		root.Expect("MSET a 1 b 2; SET c 3 EX 100; SET d 4 PX 1; SELECT 1; SET a 1; SELECT 2; SET a 1; BLPOP q 0.01", "OK; OK; OK; OK; OK; OK; OK; nil")
		waiting.Block("BLPOP q 0")

		names := func(c *redistest.Client, filter, want string) {
			t.Helper()
			if got := regexp.MustCompile(` name=\w+`).FindAllString(c.Do("CLIENT LIST "+filter), -1); strings.ReplaceAll(strings.Join(got, ""), " name=", " ") != want {
				t.Errorf("CLIENT LIST %s has %v, want%s", filter, got, want)
			}
		}
		names(root, "", " root worker waiting reader")
		names(root, "TYPE pubsub", " reader")
		names(worker, "", " worker waiting")
		names(worker, "ID "+root.Do("CLIENT ID")+" "+worker.Do("CLIENT ID"), " worker")
		names(acme, "", " acme")
		names(shop, "", " shop")
		expectMatch(t, worker.Do("CLIENT LIST"), `name=waiting age=\d+ idle=\d+ flags=b db=0 sub=0 psub=0 ssub=0 multi=-1 cmd=blpop `)

		expectMatch(t, root.Do("INFO"), `connected_clients:4\s+blocked_clients:1\s+pubsub_clients:1\s.*used_memory:[1-9].*`+
			`db0:keys=3,expires=1,avg_ttl=\d{5}\s+db1:keys=1,expires=0,avg_ttl=0\s+db2:keys=1`)
		expectMatch(t, worker.Do("INFO"), `connected_clients:2\s.*db0:keys=3,\S+\s+$`)
		expectMatch(t, acme.Do("INFO"), `connected_clients:1\s.*used_memory:0\s.*# Keyspace\s+$`)

		worker.Expect("AUTH acme/root haystack1", "OK")
		names(root, "", " root waiting reader")
		worker.Expect("RESET", "RESET")
		names(acme, "", " acme")

		p.Call("fra", "_system", "DELETE /tenant/acme")
		p.Call("fra", "_system", `POST /tenant {"name":"acme","passwd":"haystack2"}`)
		names(named("successor", "acme/root haystack2"), "", " successor")
	})
}

func TestMetricsCoverAllMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Redis.Listen = p.Network.Address() }
		p.Add("fra/a1", "fra/a2")
		logIn(p, "fra/a1", rootKey).Expect("nothing; SUBSCRIBE c", "-ERR; [subscribe c 1]")
		blocked(p, "fra/a2", "BLPOP q 0")
		logIn(p, "fra/a2", rootKey).Expect("SET a 1", "OK")
		_, text := sendREST(t, p.URL("fra/a1"), "apikey "+rootKey, "GET /metrics")
		for _, want := range []string{"connections 3", "blocked_connections 1", "subscribers 1", "commands_total 8", "errors_total 1"} {
			if !strings.Contains(text, "\nselvedge_redis_"+want+"\n") {
				t.Errorf("the metrics lack selvedge_redis_%s", want)
			}
		}
	})
}
