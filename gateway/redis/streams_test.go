package redis_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

func withStrongRedis(t *testing.T, locations ...string) *testplanet.Planet {
	p := withRedis(t, locations...)
	p.Call(locations[0], "_system", `POST /collection {"name":"redis0","strong":true}`)
	p.Settle("_system")
	return p
}

func TestStreamAtTwoLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withStrongRedis(t, "fra", "lon")
		fra, lon := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		fra.Expect("XGROUP CREATE s g $ MKSTREAM", "OK")
		p.Settle("_system")
		p.Delay("fra", "lon", 50*time.Millisecond) // so each command begins on a stale copy
		lon.Expect("XADD s 1-* n 1", "1-0")
		fra.Expect("XADD s 1-* n 2", "1-1")
		lon.Expect("XREAD STREAMS s 1-0", "[[s [[1-1 [n 2]]]]]")
		lon.Expect("XREADGROUP GROUP g lon COUNT 1 STREAMS s >", "[[s [[1-0 [n 1]]]]]")
		fra.Expect("XREADGROUP GROUP g fra BLOCK 0 STREAMS s >", "[[s [[1-1 [n 2]]]]]")
		lon.Expect("XINFO GROUPS s", "[[name g consumers 2 pending 2 last-delivered-id 1-1 entries-read 2 lag 0]]")

		reader, worker := blocked(p, "lon", "XREAD BLOCK 0 STREAMS s $"), blocked(p, "lon", "XREADGROUP GROUP g lon BLOCK 0 STREAMS s >")
		p.Pass(time.Second)
		fra.Expect("XACK s g 1-1", "1")
		p.Pass(time.Second)

		// The acknowledgement has woken the worker, which has left the home at fra.
		heal := p.Cut("fra", "lon")
		fra.Expect("XADD s 2 n 3", "2-0")
		lon.Expect("XADD s 3 n 4", "-TRYAGAIN")
		lon.Expect("XREAD STREAMS s 0", "-TRYAGAIN")
		lon.Expect("XREAD BLOCK 100 STREAMS s 1-1; XREADGROUP GROUP g lon BLOCK 100 STREAMS s >", "nil; nil")
		late := blocked(p, "lon", "XREAD BLOCK 0 STREAMS s 1-1")
		p.Pass(time.Minute)
		heal()
		receive(t, reader, "[[s [[2-0 [n 3]]]]]")
		receive(t, late, "[[s [[2-0 [n 3]]]]]")
		receive(t, worker, "[[s [[2-0 [n 3]]]]]")

		p.Settle("_system")
		p.Crash("lon")
		p.Start("lon")
		p.Settle("_system")
		logIn(p, "lon", rootKey).Expect("XPENDING s g; XADD s 2-* n 5; XLEN s", "[2 1-0 2-0 [[lon 2]]]; 2-1; 4")
	})
}

func TestStreamsDoNotMerge(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const refusal = "-ERR bad-parameter"
		p := withRedis(t, "fra")
		c := logIn(p, "fra", rootKey)
		c.Expect("XADD s 1 n 1; XADD s 2 n 2", "1-0; 2-0")
		p.Add("lon")
		p.Settle("_system")
		c.Expect("XADD s 3 n 3; COPY s copy; XGROUP CREATE s g 0", refusal+"; "+refusal+"; "+refusal)
		c.Expect("MULTI; SET a 1; XADD s 3 n 3; EXEC; GET a", "OK; QUEUED; QUEUED; "+refusal+"; nil")
		logIn(p, "lon", rootKey).Expect("XTRIM s MAXLEN 1; XRANGE s - +; DEL s", "1; [[2-0 [n 2]]]; 1")
		p.Call("fra", "_system", `POST /collection {"name":"redis1","isLocal":true}`)
		c.Expect("SELECT 1; XADD s 1 n 1", "OK; 1-0")
	})
}

func TestStreamsWaitForTheUpgrade(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) {
			c.Redis.Listen = p.Network.Address()
			p.Fixture.SetFeatureLevel(c, feature.Oldest)
		}
		p.Add("fra")
		p.Call("fra", "_system", `POST /collection {"name":"redis0","strong":true}`)
		logIn(p, "fra", rootKey).Expect("XADD s 1 n 1; XGROUP CREATE s g $ MKSTREAM; EXISTS s", "-ERR upgrade-needed; -ERR upgrade-needed; 0")
	})
}

func TestStreamShrinksAtTheStorageLimit(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		p.Call("fra", "_system", `POST /tenant {"name":"acme","passwd":"haystack1"}`)
		c := logIn(p, "fra", "acme/root haystack1")
		c.Expect("XGROUP CREATE s g $ MKSTREAM", "OK")
		for i := range 1100 {
			c.Expect(fmt.Sprint("XADD s ", i+1, " n v"), fmt.Sprint(i+1, "-0"))
		}
		c.Do("XREADGROUP GROUP g c STREAMS s >")
		c.Expect("EXPIRE s 1000", "1")

		p.Call("fra", "_system", `PUT /plan/tiny {"limits":{"stored-bytes":1}}`)
		p.Call("fra", "_system", `PATCH /tenant/acme {"plan":"tiny"}`)
		p.Node("fra").Service().MeasureTenants()
		// DESTROY and XTRIM each remove most of the key, so the server deletes the key and rewrites the remaining members.
		c.Expect("XACK s g 1; XDEL s 1; XGROUP DESTROY s g; XTRIM s MAXLEN 1", "1; 1; 1; 1098")
		c.Expect("XRANGE s - +; XINFO GROUPS s; PERSIST s", "[[1100-0 [n v]]]; []; 1")
		c.Expect("XDEL s 1; XADD s * n v; XGROUP CREATE s g $", "0; -OOM; -OOM")
	})
}

func TestBlockedReadsOfStreams(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		root := logIn(p, "fra", rootKey)
		root.Expect("XGROUP CREATE s g $ MKSTREAM", "OK")
		reader := logIn(p, "fra", keyWith(p, "reader", `{"collections":{"redis0":["read"]}}`))
		reader.Expect("XLEN s; XPENDING s g; XADD s 1 n 1; XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "0; [0 nil nil nil]; -NOPERM; -NOPERM")
		logIn(p, "fra", keyWith(p, "other", `{"collections":{"redis1":["read"]}}`)).Expect("XREAD BLOCK 0 STREAMS s 0", "-NOPERM")

		reader.Block("XREAD BLOCK 0 STREAMS s $")
		_ = blocked(p, "fra", "XREADGROUP GROUP g gone BLOCK 0 STREAMS s >").Close()
		p.Pass(10 * time.Second)
		root.Expect("XADD s 1 n 1", "1-0")
		receive(t, reader, "[[s [[1-0 [n 1]]]]]")
		root.Expect("XREADGROUP GROUP g c STREAMS s >", "[[s [[1-0 [n 1]]]]]")

		worker := blocked(p, "fra", "XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
		root.Expect("XGROUP DESTROY s g", "1")
		receive(t, worker, "-NOGROUP")

		root.Expect("PEXPIRE s 100; XADD s 2 n 2", "1; 2-0")
		p.Pass(time.Second)
		root.Expect("TYPE s; XADD s 1 n 1; XLEN s; TTL s", "none; 1-0; 1; -1")
	})
}
