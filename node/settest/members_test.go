package settest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// newPlanetWithJoiner returns syd with a sharded fabric shop, and fra, which has joined later with two sets.
func newPlanetWithJoiner(t *testing.T) *testplanet.Planet {
	p := testplanet.New(t, "syd/a1")
	p.Call("syd/a1", "_system", `POST /database {"name": "shop", "options": {"dcList": "*"}}`)
	p.Add("fra/a1")
	p.Eventually(func() error { return replyHas(p, "fra/a1", "shop", "GET /collection") })
	p.Call("syd/a1", "shop", `POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}}`)
	insertEight(p, "syd/a1", "k")
	awaitLength(p, "fra/a1", 8)
	p.Add("fra/b1")
	p.Move("shop.s1of2", "fra/b")
	return p
}

func insertEight(p *testplanet.Planet, machine, prefix string) {
	p.Helper()
	for i := range 8 {
		request := fmt.Sprintf(`POST /document/c?overwrite=true {"_key": "%s%d"}`, prefix, i)
		p.Eventually(func() error { return replyHas(p, machine, "shop", request) })
	}
}

func awaitLength(p *testplanet.Planet, machine string, rows int) {
	p.Helper()
	p.Eventually(func() error {
		return replyHas(p, machine, "shop", `POST /cursor {"query": "RETURN LENGTH(c)"}`, fmt.Sprintf(`"result":[%d]`, rows))
	})
}

// awaitEnd waits until machines have stopped by themselves.
func awaitEnd(p *testplanet.Planet, prefix, reason string) {
	p.Helper()
	for _, m := range p.Find(prefix) {
		select {
		case err := <-m.Running.Failed():
			p.WantError(err, reason)
		case <-p.Ctx().Done():
			p.Fatalf("%s has not stopped", m.Name)
		}
	}
	p.Stop(prefix)
}

func wantReplaced(p *testplanet.Planet, machine string) {
	p.Helper()
	if err := p.TryStart(machine); err != nil {
		p.WantError(err, "was replaced")
		return
	}
	awaitEnd(p, machine, "was replaced")
}

func replaceInFra(p *testplanet.Planet, set string, dryRun bool) map[string]client.EvictedFabric {
	p.Helper()
	byName, c := map[string]client.EvictedFabric{}, p.Client("syd/a1", "_system")
	p.Eventually(func() error {
		fabrics, err := c.EvictFromPlanet(p.Context(), client.Eviction{Locations: []string{"fra"}, Set: set, Replace: true, DryRun: dryRun})
		for _, f := range fabrics {
			byName[f.Fabric] = f
		}
		return err
	})
	return byName
}

func TestLocationWithSetsLeaves(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newPlanetWithJoiner(t)
		p.Move("shop", "fra/b")
		p.Call("fra/a1", "shop", `POST /collection {"name": "own", "isLocal": true}`)
		p.Call("fra/a1", "shop", `POST /document/own {}`)
		failsWith(p, "fra/a1", "_system", "POST /mesh/leave {}", "own, 1 document")
		for _, machine := range []string{"fra/a1", "syd/a1"} {
			failsWith(p, machine, "_system", `PUT /database/locations/shop {"locations": ["syd"]}`, "own, 1 document")
		}
		insertEight(p, "fra/a1", "l")
		p.Call("fra/a1", "shop", `POST /mesh/leave {"force": true}`)
		awaitLength(p, "syd/a1", 16)
		for _, scope := range []string{"shop.s1of2", "shop.s2of2", "shop"} {
			awaitNoCopy(p, tenant, scope, "fra", "fra.b")
		}

		p.Call("syd/a1", "_system", `PUT /database/locations/shop {"locations": ["syd", "fra"]}`)
		for _, shard := range []string{"s1of2", "s2of2"} {
			p.Call("syd/a1", "shop", "PATCH /regions/"+shard+` {"locations": ["syd", "fra"]}`)
		}
		awaitLength(p, "fra/b1", 16)
		p.Stop("fra/b1")
		failsWith(p, "fra/a1", "_system", `POST /mesh/leave {"force": true}`, "set b")
		p.Start("fra/b1")
		insertEight(p, "fra/a1", "m")
		p.Call("fra/a1", "shop", `POST /mesh/anchor {"location": "fra"}`)
		p.Call("fra/a1", "_system", "POST /mesh/leave {}")
		awaitEnd(p, "fra", node.ErrLeft.Error())
		awaitLength(p, "syd/a1", 24)
	})
}

func TestEvictedLocationReturnsWithItsSets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newPlanetWithJoiner(t)
		heal := p.Cut("fra", "syd")
		p.Move("shop", "fra/b")
		insertEight(p, "fra/a1", "n")
		inB, inA := "shop.s1of2", "shop.s2of2"
		if p.SetOf("fra", inA) == "b" {
			inA, inB = inB, inA
		}
		p.Move(inA, "fra/b") // the directory loses these moves
		p.Move(inB, "fra/a")
		replaceInFra(p, "", false)
		heal()
		awaitEnd(p, "fra", node.ErrEvicted.Error())
		p.Start("fra")
		awaitLength(p, "syd/a1", 16)
		awaitLength(p, "fra/b1", 16)

		p.Stop("fra")
		replaceInFra(p, "", false)
		p.Must(os.RemoveAll(filepath.Join(p.Folder, "fra.a1")))
		p.Find("fra/a1")[0].Config.Machine.InitialSets = 2
		p.Start("fra/a1")
		p.Add("fra/c1")
		awaitLength(p, "fra/c1", 16)
		p.Eventually(func() error {
			if set := p.SetOf("fra", inA); set == p.SetOf("fra", inB) {
				return fmt.Errorf("set %s has both shards", set)
			}
			return nil
		})
		wantReplaced(p, "fra/b1")
	})
}

func TestLostSetsAreReplaced(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newPlanetWithJoiner(t)
		p.Move("shop", "fra/b")
		p.Call("fra/a1", "_system", `POST /database {"name": "solo", "options": {"dcList": "fra"}}`)
		p.Move("solo", "fra/b")
		p.Call("fra/a1", "solo", `POST /collection {"name": "kept"}`)
		p.Call("fra/a1", "shop", `POST /mesh/anchor {"location": "fra"}`)
		for set, refusal := range map[string]string{"a": "is running", "b": "is running", "z": "has no set", "": "want the name"} {
			failsWith(p, "syd/a1", "_system", `POST /mesh/evictions {"locations": ["fra"], "replace": true, "set": "`+set+`"}`, refusal)
		}
		p.Call("fra/a1", "_system", `POST /collection {"name": "barrier"}`)
		p.Eventually(func() error { return replyHas(p, "syd/a1", "_system", "GET /collection/barrier") })
		p.Stop("fra/a1")
		if plan := replaceInFra(p, "a", false); len(plan) != 2 || plan["_system"].Outcome != "kept" {
			t.Fatal(plan)
		}
		p.Must(os.RemoveAll(filepath.Join(p.Folder, "fra.a1")))
		p.Start("fra/a1")
		awaitLength(p, "fra/a1", 8)
		p.Eventually(func() error { return replyHas(p, "fra/a1", "solo", "GET /collection/kept") })

		p.Stop("fra/b1")
		failsWith(p, "fra/a1", "_system", `POST /mesh/evictions {"locations": ["syd"], "dryRun": true}`, "set b of fra")
		for _, dryRun := range []bool{true, false} {
			if plan := replaceInFra(p, "b", dryRun); len(plan) != 3 || plan["solo"].Outcome != "lost" || plan["shop"].NewAnchor != "syd" {
				t.Fatal(plan)
			}
		}
		awaitLength(p, "fra/a1", 8)
		wantReplaced(p, "fra/b1")
		p.Call("fra/a1", "_system", "DELETE /database/solo")
		p.Must(os.RemoveAll(filepath.Join(p.Folder, "fra.b1")))
		p.Start("fra/b1")
		insertEight(p, "fra/b1", "o")
		awaitLength(p, "syd/a1", 16)
		erasureShop{p}.await(`POST /regions/s1of2/erasures {"subject": "s1of2:nobody", "now": true}`, `"complete":true`, `"fra/set a"`, `"fra/set b"`)
	})
}

func TestLastCopiesOutliveAReplacedSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := backupPlanet{testplanet.New(t, "fra/a1", "fra/b1", "fra/c1")}
		p.create("shop", "b")
		p.addPeople("c")
		p.Call("fra/a1", "shop", `POST /regions {"name": "us", "locations": ["fra"]}`)
		p.Move("shop.us", "fra/a")
		p.create("moving", "a")
		handedOver := make(chan struct{})
		cut := sync.OnceFunc(func() {
			p.Cut("fra/a", "fra/b")
			close(handedOver)
		})
		hook := func(_, step string) bool {
			if step == "applied" {
				cut()
			}
			return false
		}
		p.MoveHook.Store(&hook)
		ctx, cancel := context.WithCancel(p.Ctx())
		var move sync.WaitGroup
		move.Go(func() { _ = p.Fixture.Owner("fra").MoveToSet(ctx, tenant, "moving", "b", true) })
		<-handedOver
		cancel()
		move.Wait()
		p.Call("fra/b1", "shop", `POST /document/c {}`) // only set c gets it
		p.Stop("fra/b")
		p.Stop("fra/c")
		p.Eventually(func() error {
			fabrics, err := p.Client("fra/a1", "_system").EvictFromPlanet(p.Ctx(), client.Eviction{Locations: []string{"fra"}, Set: "b", Replace: true})
			if err == nil && (len(fabrics) != 2 || fabrics[0].Outcome != "kept" || fabrics[1].Outcome != "kept") {
				t.Error(fabrics)
			}
			return err
		})
		p.Start("fra/c")
		p.Forget(p.Find("")[1].Name)
		p.wantRows("moving", "c", 1)
		p.wantRows("shop", "c", 2)
		p.Eventually(func() error {
			return replyHas(p.Planet, "fra/a1", "shop", `POST /document/people?overwrite=true {"_key": "us:cy", "region": "us"}`)
		})
		p.wantRows("shop", "people", 3)
	})
}
