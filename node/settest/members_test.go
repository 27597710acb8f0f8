package settest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/node"
)

// newPlanetWithJoiner returns syd with a sharded fabric shop, and fra, which has joined later with two sets.
func newPlanetWithJoiner(t *testing.T) *planet {
	p := newPlanet(t, "syd/a1")
	p.call("syd/a1", "_system", `POST /database {"name": "shop", "options": {"dcList": "*"}}`)
	p.add("fra/a1")
	p.eventually(func() error { return p.replyHas("fra/a1", "shop", "GET /collection") })
	p.call("syd/a1", "shop", `POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}}`)
	p.insertEight("syd/a1", "k")
	p.awaitLength("fra/a1", 8)
	p.add("fra/b1")
	p.move("shop.s1of2", "fra/b")
	return p
}

func (p *planet) insertEight(machine, prefix string) {
	p.Helper()
	for i := range 8 {
		request := fmt.Sprintf(`POST /document/c?overwrite=true {"_key": "%s%d"}`, prefix, i)
		p.eventually(func() error { return p.replyHas(machine, "shop", request) })
	}
}

func (p *planet) awaitLength(machine string, rows int) {
	p.Helper()
	p.eventually(func() error {
		return p.replyHas(machine, "shop", `POST /cursor {"query": "RETURN LENGTH(c)"}`, fmt.Sprintf(`"result":[%d]`, rows))
	})
}

// awaitEnd waits until machines have stopped by themselves.
func (p *planet) awaitEnd(prefix, reason string) {
	p.Helper()
	for _, m := range p.find(prefix) {
		select {
		case err := <-m.running.Failed():
			p.wantError(err, reason)
		case <-p.ctx().Done():
			p.Fatalf("%s has not stopped", m.name)
		}
	}
	p.stop(prefix)
}

func (p *planet) wantReplaced(machine string) {
	p.Helper()
	if err := p.tryStart(machine); err != nil {
		p.wantError(err, "was replaced")
		return
	}
	p.awaitEnd(machine, "was replaced")
}

func (p *planet) replaceInFra(set string, dryRun bool) map[string]client.EvictedFabric {
	p.Helper()
	byName, c := map[string]client.EvictedFabric{}, p.client("syd/a1", "_system")
	p.eventually(func() error {
		fabrics, err := c.EvictFromPlanet(p.Context(), client.Eviction{Locations: []string{"fra"}, Set: set, Replace: true, DryRun: dryRun})
		for _, f := range fabrics {
			byName[f.Fabric] = f
		}
		return err
	})
	return byName
}

func TestLocationWithSetsLeaves(t *testing.T) {
	t.Parallel()
	p := newPlanetWithJoiner(t)
	p.move("shop", "fra/b")
	p.call("fra/a1", "shop", `POST /collection {"name": "own", "isLocal": true}`)
	p.call("fra/a1", "shop", `POST /document/own {}`)
	p.failsWith("fra/a1", "_system", "POST /mesh/leave {}", "own, 1 document")
	for _, machine := range []string{"fra/a1", "syd/a1"} {
		p.failsWith(machine, "_system", `PUT /database/locations/shop {"locations": ["syd"]}`, "own, 1 document")
	}
	p.insertEight("fra/a1", "l")
	p.call("fra/a1", "shop", `POST /mesh/leave {"force": true}`)
	p.awaitLength("syd/a1", 16)
	for _, scope := range []string{"shop.s1of2", "shop.s2of2", "shop"} {
		p.awaitNoCopy(tenant, scope, "fra", "fra.b")
	}

	p.call("syd/a1", "_system", `PUT /database/locations/shop {"locations": ["syd", "fra"]}`)
	for _, shard := range []string{"s1of2", "s2of2"} {
		p.call("syd/a1", "shop", "PATCH /regions/"+shard+` {"locations": ["syd", "fra"]}`)
	}
	p.awaitLength("fra/b1", 16)
	p.stop("fra/b1")
	p.failsWith("fra/a1", "_system", `POST /mesh/leave {"force": true}`, "set b")
	p.start("fra/b1")
	p.insertEight("fra/a1", "m")
	p.call("fra/a1", "shop", `POST /mesh/anchor {"location": "fra"}`)
	p.call("fra/a1", "_system", "POST /mesh/leave {}")
	p.awaitEnd("fra", node.ErrLeft.Error())
	p.awaitLength("syd/a1", 24)
}

func TestEvictedLocationReturnsWithItsSets(t *testing.T) {
	t.Parallel()
	p := newPlanetWithJoiner(t)
	heal := p.cut("fra", "syd")
	p.move("shop", "fra/b")
	p.insertEight("fra/a1", "n")
	inB, inA := "shop.s1of2", "shop.s2of2"
	if p.setOf("fra", inA) == "b" {
		inA, inB = inB, inA
	}
	p.move(inA, "fra/b") // the directory loses these moves
	p.move(inB, "fra/a")
	p.replaceInFra("", false)
	heal()
	p.awaitEnd("fra", node.ErrEvicted.Error())
	p.start("fra")
	p.awaitLength("syd/a1", 16)
	p.awaitLength("fra/b1", 16)

	p.stop("fra")
	p.replaceInFra("", false)
	p.must(os.RemoveAll(filepath.Join(p.folder, "fra.a1")))
	p.find("fra/a1")[0].config.Machine.InitialSets = 2
	p.start("fra/a1")
	p.add("fra/c1")
	p.awaitLength("fra/c1", 16)
	p.eventually(func() error {
		if set := p.setOf("fra", inA); set == p.setOf("fra", inB) {
			return fmt.Errorf("set %s has both shards", set)
		}
		return nil
	})
	p.wantReplaced("fra/b1")
}

func TestLostSetsAreReplaced(t *testing.T) {
	t.Parallel()
	p := newPlanetWithJoiner(t)
	p.move("shop", "fra/b")
	p.call("fra/a1", "_system", `POST /database {"name": "solo", "options": {"dcList": "fra"}}`)
	p.move("solo", "fra/b")
	p.call("fra/a1", "solo", `POST /collection {"name": "kept"}`)
	p.call("fra/a1", "shop", `POST /mesh/anchor {"location": "fra"}`)
	for set, refusal := range map[string]string{"a": "is running", "b": "is running", "z": "has no set", "": "want the name"} {
		p.failsWith("syd/a1", "_system", `POST /mesh/evictions {"locations": ["fra"], "replace": true, "set": "`+set+`"}`, refusal)
	}
	p.call("fra/a1", "_system", `POST /collection {"name": "barrier"}`)
	p.eventually(func() error { return p.replyHas("syd/a1", "_system", "GET /collection/barrier") })
	p.stop("fra/a1")
	if plan := p.replaceInFra("a", false); len(plan) != 2 || plan["_system"].Outcome != "kept" {
		t.Fatal(plan)
	}
	p.must(os.RemoveAll(filepath.Join(p.folder, "fra.a1")))
	p.start("fra/a1")
	p.awaitLength("fra/a1", 8)
	p.eventually(func() error { return p.replyHas("fra/a1", "solo", "GET /collection/kept") })

	p.stop("fra/b1")
	p.failsWith("fra/a1", "_system", `POST /mesh/evictions {"locations": ["syd"], "dryRun": true}`, "set b of fra")
	for _, dryRun := range []bool{true, false} {
		if plan := p.replaceInFra("b", dryRun); len(plan) != 3 || plan["solo"].Outcome != "lost" || plan["shop"].NewAnchor != "syd" {
			t.Fatal(plan)
		}
	}
	p.awaitLength("fra/a1", 8)
	p.wantReplaced("fra/b1")
	p.call("fra/a1", "_system", "DELETE /database/solo")
	p.must(os.RemoveAll(filepath.Join(p.folder, "fra.b1")))
	p.start("fra/b1")
	p.insertEight("fra/b1", "o")
	p.awaitLength("syd/a1", 16)
	erasureShop{p}.await(`POST /regions/s1of2/erasures {"subject": "s1of2:nobody", "now": true}`, `"complete":true`, `"fra/set a"`, `"fra/set b"`)
}

func TestLastCopiesOutliveAReplacedSet(t *testing.T) {
	t.Parallel()
	p := backupPlanet{newPlanet(t, "fra/a1", "fra/b1", "fra/c1")}
	p.create("shop", "b")
	p.addPeople("c")
	p.call("fra/a1", "shop", `POST /regions {"name": "us", "locations": ["fra"]}`)
	p.move("shop.us", "fra/a")
	p.create("moving", "a")
	handedOver := make(chan struct{})
	cut := sync.OnceFunc(func() {
		p.cut("fra/a", "fra/b")
		close(handedOver)
	})
	hook := func(_, step string) bool {
		if step == "applied" {
			cut()
		}
		return false
	}
	p.onStep.Store(&hook)
	ctx, cancel := context.WithCancel(p.ctx())
	var move sync.WaitGroup
	move.Go(func() { _ = p.fixture.Owner("fra").MoveToSet(ctx, tenant, "moving", "b", true) })
	<-handedOver
	cancel()
	move.Wait()
	p.call("fra/b1", "shop", `POST /document/c {}`) // only set c gets it
	p.stop("fra/b")
	p.stop("fra/c")
	p.eventually(func() error {
		fabrics, err := p.client("fra/a1", "_system").EvictFromPlanet(p.ctx(), client.Eviction{Locations: []string{"fra"}, Set: "b", Replace: true})
		if err == nil && (len(fabrics) != 2 || fabrics[0].Outcome != "kept" || fabrics[1].Outcome != "kept") {
			t.Error(fabrics)
		}
		return err
	})
	p.start("fra/c")
	p.mu.Lock()
	p.machines = slices.Delete(p.machines, 1, 2)
	p.mu.Unlock()
	p.wantRows("moving", "c", 1)
	p.wantRows("shop", "c", 2)
	p.eventually(func() error {
		return p.replyHas("fra/a1", "shop", `POST /document/people?overwrite=true {"_key": "us:cy", "region": "us"}`)
	})
	p.wantRows("shop", "people", 3)
}
