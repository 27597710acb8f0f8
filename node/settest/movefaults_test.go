package settest

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

var stepsOfAMove = []string{"copying", "closed", "handed-over", "applied", "serving"}

// createTwoCounters gives the fabric shop a global row and a sharded one.
func createTwoCounters(p *testplanet.Planet) (shard, shardedKey string) {
	p.Call("fra/a1", "_system", `POST /database {"name": "shop"}`)
	p.Call("fra/a1", "shop", `POST /collection {"name": "global"}`)
	p.Call("fra/a1", "shop", `POST /collection {"name": "sharded", "placement": {"shardBy": "_key", "shards": 2}}`)
	p.Call("fra/a1", "shop", `POST /document/global {"_key": "k", "n": 0}`)
	shardedKey = field(p.Call("fra/a1", "shop", `POST /document/sharded {"_key": "k", "n": 0}`), "_key").Str()
	return "shop." + shardedKey[:5], shardedKey
}

// writeAndReadEverywhere accepts errors for a while, but no outdated answer.
func writeAndReadEverywhere(p *testplanet.Planet, document string, n int) {
	p.Helper()
	p.Eventually(func() error {
		return replyHas(p, "fra/a1", "shop", fmt.Sprintf(`PATCH /document/%s {"n": %d}`, document, n))
	})
	readEverywhere(p, document, n)
}

func readEverywhere(p *testplanet.Planet, document string, want int) {
	p.Helper()
	collection, _, _ := strings.Cut(document, "/")
	for _, m := range p.Find("") {
		for _, request := range []string{"GET /document/" + document, `POST /cursor {"query": "FOR d IN ` + collection + ` RETURN d"}`} {
			p.Eventually(func() error {
				reply, err := p.Try(m.Name, "shop", request)
				if err == nil && !strings.Contains(reply.String(), fmt.Sprintf(`"n":%d}`, want)) || strings.Contains(fmt.Sprint(err), " 404 ") {
					p.Fatalf("%s at %s: want %d: %s, %v", request, m.Name, want, reply, err)
				}
				return err
			})
		}
	}
}

func TestMovesOfASetWithFollowers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/b1", "fra/b2", "fra/b3")
		shard, key := createTwoCounters(p)
		documents := map[string]string{"shop": "global/k", shard: "sharded/" + key}
		for _, scope := range []string{shard, "shop"} {
			document := documents[scope]
			p.Move(scope, "fra/b")
			p.Eventually(func() error { return p.Fixture.RunOn(p.Ctx(), "fra.b", tenant, scope, "b2") })
			writeAndReadEverywhere(p, document, 1)
			p.Call("fra/b2", "shop", "PATCH /document/"+document+`?waitForSync=false {"n": 2}`)

			// The followers still have the old rows, and a directory that names their own set.
			resume := holdMove(p, scope, "serving")
			readEverywhere(p, document, 2)
			writeAndReadEverywhere(p, document, 3)
			resume()
			p.Move(scope, "fra/a")
		}
		for i, crashAt := range stepsOfAMove {
			from, to, scope := "fra/b", "fra/a", []string{"shop", shard}[i%2]
			if crashAt == "applied" || crashAt == "serving" {
				from, to = to, from
			}
			p.Move(scope, from)
			writeAndReadEverywhere(p, documents[scope], 10+i)
			var crashed atomic.Bool
			hook := func(endpoint, step string) bool { return endpoint == "fra.b" && step == crashAt && !crashed.Swap(true) }
			p.MoveHook.Store(&hook)
			p.Move(scope, to)
			readEverywhere(p, documents[scope], 10+i)
			writeAndReadEverywhere(p, documents[scope], 20+i)
		}
	})
}

// moveThroughFault starts a fault at a step of a move to set b, and ends it when set a has lost that set.
func moveThroughFault(p *testplanet.Planet, step string, begin func() (end func())) {
	ends := make(chan func(), 1)
	var begun atomic.Bool
	hook := func(_, at string) bool {
		if at == step && !begun.Swap(true) {
			ends <- begin()
		}
		return false
	}
	p.MoveHook.Store(&hook)
	var moving sync.WaitGroup
	defer moving.Wait()
	moving.Go(func() { p.Move("shop", "fra/b") })
	p.Eventually(func() error {
		if len(ends) == 0 {
			return errors.New("the move has not reached the step " + step)
		}
		return nil
	})
	defer (<-ends)()
	p.Eventually(func() error {
		if reasons := fmt.Sprint(p.Fixture.Owner("fra").Health().Reasons); !strings.Contains(reasons, "set b does not answer") {
			return fmt.Errorf("at the step %s: %s", step, reasons)
		}
		return nil
	})
}

func TestMovesSurviveCutsAndAFullTarget(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/b1")
		createTwoCounters(p)
		n := 0
		check := func(step string, fault func() func()) {
			p.Move("shop", "fra/a")
			n++
			p.Call("fra/a1", "shop", fmt.Sprintf(`PATCH /document/global/k?waitForSync=false {"n": %d}`, n))
			moveThroughFault(p, step, fault)
			readEverywhere(p, "global/k", n)
		}
		for _, step := range stepsOfAMove {
			check(step, func() func() { return p.Cut("fra/a", "fra/b") })
		}
		marker := p.Find("fra/b1")[0].Config.Data + ".full"
		check("applied", func() func() {
			if err := os.WriteFile(marker, nil, 0o600); err != nil {
				t.Error(err)
			}
			return func() { p.Must(os.Remove(marker)) }
		})

		// A source without shards keeps the parent open for a while, and splits requests by it.
		p.Move("shop", "fra/a")
		for _, scope := range []string{"shop.s1of2", "shop.s2of2", "shop"} {
			p.Move(scope, "fra/b")
		}
		p.Call("fra/b1", "shop", `POST /collection {"name": "later"}`)
		if left, err := p.Fixture.Owner("fra").Fabric(tenant, "shop"); err == nil {
			if _, current := left.Collection("later"); !current {
				t.Error("the source has an open copy that is outdated")
			}
		}
		awaitNoCopy(p, tenant, "shop", "fra")
	})
}

func TestPassiveCopiesBehindTheLogAreReplaced(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newOperated(t, func(c *node.Config) { c.Machine.Balance = false }, "fra/a1", "fra/b1", "fra/b2")
		shard, key := createTwoCounters(p.Planet)
		p.Call("fra/a1", "_system", `POST /collection {"name": "global"}`)
		p.Move("shop", "fra/a")
		p.Move(shard, "fra/b")
		p.usage.Store("a", vfs.DiskUsage{AvailBytes: 90 << 30, TotalBytes: 2 << 20}) // a log may have 64 KiB
		for i, fabric := range []string{"shop", "_system"} {
			p.Eventually(func() error { return p.Fixture.RunOn(p.Ctx(), "fra.b", tenant, shard, "b2") })
			writeAndReadEverywhere(p.Planet, "sharded/"+key, 1)
			heal := p.Cut("fra/a", "fra/b")
			p.Call("fra/a1", fabric, fmt.Sprintf(`POST /document/global {"text": %q}`, strings.Repeat("x", 200<<10)))
			p.Eventually(func() error {
				if p.Fixture.HasRedoLog("fra", tenant, fabric) {
					return errors.New("the log is still kept")
				}
				return nil
			})
			heal()
			p.Eventually(func() error {
				if !p.Fixture.HasRedoLog("fra", tenant, fabric) {
					return errors.New("set b does not pull")
				}
				return nil
			})
			writeAndReadEverywhere(p.Planet, "sharded/"+key, 2)
			name := fmt.Sprint("later", i)
			p.Call("fra/a1", "shop", `POST /collection {"name": "`+name+`", "placement": {"shardBy": "_key", "shards": 2}}`)
			p.Eventually(func() error {
				return replyHas(p.Planet, "fra/b2", "shop", "POST /document/"+name+`?overwrite=true {"_key": "k", "n": 3}`)
			})
			readEverywhere(p.Planet, name+"/"+key, 3)
		}
	})
}
