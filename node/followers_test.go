package node_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// createFabric makes a fabric with the collection c.
func (g *machineGroup) createFabric(name string, locations ...string) {
	g.t.Helper()
	g.must(g.client(0).CreateFabric(within(g.t), name, locations...))
	_, err := g.client(0).InFabric(name).CreateCollection(within(g.t), client.CollectionSpec{Name: "c"})
	g.must(err)
}

func (g *machineGroup) tryMove(move client.FabricMove, to int) error {
	return client.Machines{Client: g.client(to)}.Move(within(g.t), move, g.configs[to].Machine.Name)
}

func (g *machineGroup) moveFabric(name string, to int) {
	g.t.Helper()
	eventually(g.t, "the fabric moves", func() bool {
		err := g.tryMove(client.FabricMove{Fabric: name}, to)
		if err != nil {
			g.t.Log(err)
		}
		return err == nil
	})
}

// machineOf returns the index of the machine that runs a fabric, or -1. It asks the machine with the index through.
func (g *machineGroup) machineOf(name string, through int) int {
	c := g.client(through)
	defer c.CloseIdle()
	list, _ := client.Machines{Client: c}.Placements(within(g.t))
	return slices.IndexFunc(list, func(p client.MachinePlacement) bool { return slices.Contains(p.Fabrics, "demo/"+name) })
}

// keepWriting inserts into c through each client, and reads each document through the next one. No request may fail. stop returns the number of inserts.
func keepWriting(t *testing.T, clients ...*client.Client) (stop func() int64) {
	ctx, cancel := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	var written atomic.Int64
	for i, c := range clients {
		writers.Go(func() {
			for more := true; more; more = env.Sleep(ctx, env.RealClock(), 20*time.Millisecond) == nil {
				meta, err := c.Insert(t.Context(), "c", struct{}{}, client.WriteOptions{})
				if err == nil {
					written.Add(1)
					_, err = clients[(i+1)%len(clients)].Get(t.Context(), "c", meta.Key, new(any))
				}
				if err != nil {
					t.Errorf("writer %d: %v", i, err)
					return
				}
			}
		})
	}
	t.Cleanup(writers.Wait)
	return func() int64 {
		cancel()
		writers.Wait()
		return written.Load()
	}
}

func awaitDocuments(t *testing.T, c *client.Client, want int64) {
	t.Helper()
	eventually(t, fmt.Sprint(want, " documents at ", c.URL()), func() bool {
		n, err := c.Count(within(t), "c")
		return err == nil && n == want
	})
}

// In a location with several machines, the leader is called the owner. A follower serves up-to-date reads from its own copy.
func TestFollowerAnswersReadsItself(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		g.start(0, 1)
		g.createFabric("shop")
		at := g.awaitOwner(0, 1)
		owner := g.client(at).InFabric("shop")
		readerKey, err := g.client(at).CreateKey(within(t), "reader")
		g.must(err)
		follower, err := client.New(client.Config{URL: g.client(1 - at).URL(), APIKey: readerKey.Key, Fabric: "shop", Retries: -1, Sessionless: true})
		g.must(err)
		defer follower.CloseIdle()
		const size = 100_000
		var doc struct{ N int }
		read := func() (err error) {
			_, err = follower.Get(within(t), "c", "k", &doc)
			return err
		}
		for range 2 { // the recreated fabric has a different number in the store
			_, err = owner.Insert(within(t), "c", map[string]any{"_key": "k", "text": strings.Repeat("x", size)}, client.WriteOptions{})
			g.must(err)
			eventually(t, "the document does not come from the owner", func() bool {
				before := g.replyBytes.Load()
				g.must(read())
				return g.replyBytes.Load()-before < size
			})
			for n := range 10 {
				_, err = owner.Update(within(t), "c", "k", map[string]int{"n": n}, client.WriteOptions{})
				if g.must(errors.Join(err, read())); doc.N != n {
					t.Fatalf("read %d after %d was acknowledged", doc.N, n)
				}
			}
			g.must(g.client(at).DropFabric(within(t), "shop"))
			if err := read(); !strings.Contains(fmt.Sprint(err), "fabric-not-found") {
				t.Fatalf("a dropped fabric: %v", err)
			}
			g.createFabric("shop")
		}
		g.must(g.client(at).RemoveKey(within(t), "reader"))
		if err := read(); client.StatusOf(err) != http.StatusUnauthorized {
			t.Errorf("a removed key: %v", err)
		}
	})
}

// withOtherLocation starts the location syd, and machines of fra that share the fabric shop with it.
func withOtherLocation(t *testing.T, machines ...int) (*machineGroup, *client.Client) {
	s := newServed(t, 1, "syd")
	g := newMachineGroup(t, func(c *node.Config) { c.Mesh.Create, c.Mesh.Join = false, []string{s.config("syd").Mesh.Listen} })
	g.start(machines...)
	g.createFabric("shop")
	other, err := g.client(0).InFabric("shop").At("http://" + s.config("syd").HTTP.Listen)
	g.must(err)
	awaitDocuments(t, other, 0)
	return g, other
}

func TestFabricMovesWithoutAFailedRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g, other := withOtherLocation(t, 0, 1, 2)
		shop := func(i int) *client.Client { return g.client(i).InFabric("shop") }
		owner := g.awaitOwner(0, 1, 2)
		first, second := (owner+1)%3, (owner+2)%3
		stopOther := keepWriting(t, other)
		stop := keepWriting(t, shop(0), shop(1), shop(2))
		var written int64
		for _, to := range []int{first, second, owner, first} {
			g.moveFabric("shop", to)
			written += keepWriting(t, shop(to).With(client.Levels{Durability: 2, Consistency: "stable", Deadline: time.Minute}))()
			if at := g.machineOf("shop", owner); at != to {
				t.Fatalf("the fabric runs on machine %d, want %d", at, to)
			}
		}
		written += stop()

		stop = keepWriting(t, shop(owner), shop(second))
		g.stop(first)
		g.start(first)
		g.moveFabric("shop", second)
		written += stop()

		stop = keepWriting(t, shop(first), shop(second))
		g.stop(owner)
		written += stop() + stopOther()
		awaitDocuments(t, shop(first), written)
		awaitDocuments(t, other, written)
	})
}

// A delegated fabric is one that runs on a follower. The follower gives it up when the fabric's membership or anchor
// (membership coordinator) changes.
func TestDelegatedFabricIsRecalledForMembershipChanges(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g, other := withOtherLocation(t, 0, 1)
		owner := g.awaitOwner(0, 1)
		root, shop := g.client(owner), g.client(owner).InFabric("shop")
		wantRefusal := func(err error, text string) {
			t.Helper()
			if !strings.Contains(fmt.Sprint(err), text) {
				t.Fatalf("want a refusal about %q: %v", text, err)
			}
		}
		g.applyToDelegated("shop", 1-owner)
		wantRefusal(g.tryMove(client.FabricMove{Fabric: "_system"}, 1-owner), "the owner runs")
		wantRefusal(shop.SetAnchor(within(t), "mars", false), "not a member")
		if g.machineOf("shop", owner) != 1-owner {
			t.Fatal("a refused change of the anchor has recalled the fabric")
		}
		tx, err := shop.Begin(within(t), client.TransactionOptions{Write: []string{"c"}})
		g.must(err)
		_, err = tx.Insert(within(t), "c", struct{}{}, client.WriteOptions{})
		g.must(err)
		wantRefusal(g.tryMove(client.FabricMove{Fabric: "shop"}, owner), "open transactions")
		g.must(tx.Commit(within(t)))
		written := int64(1)
		for _, change := range []func() error{
			func() error { return shop.SetAnchor(within(t), "syd", false) },
			func() error { return other.InFabric("").SetFabricLocations(within(t), "shop", []string{"syd"}) },
			func() error { return other.Evict(within(t), "fra") },
		} {
			g.moveFabric("shop", 1-owner)
			written += keepWriting(t, shop)()
			awaitDocuments(t, other, written)
			g.must(change())
			eventually(t, "the delegate gives the fabric up", func() bool { return g.machineOf("shop", owner) != 1-owner })
			g.must(other.InFabric("").SetFabricLocations(within(t), "shop", []string{"syd", "fra"}))
		}
		g.moveFabric("shop", 1-owner)
		awaitDocuments(t, shop, written)
		g.must(other.InFabric("").DropFabric(within(t), "shop"))
		eventually(t, "the fabric is gone", func() bool {
			names, err := root.Fabrics(within(t))
			return err == nil && !slices.Contains(names, "shop")
		})
	})
}

func TestDelegateThatIsCutOffLosesItsFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		g.start(0, 1, 2)
		g.createFabric("shop")
		owner := g.awaitOwner(0, 1, 2)
		isolated := (owner + 1) % 3
		atOwner, atIsolated := g.client(owner).InFabric("shop"), g.client(isolated).InFabric("shop")
		g.moveFabric("shop", isolated)
		written := keepWriting(t, atOwner, atIsolated)()
		g.isolated.Store(&g.configs[isolated].Machine.Listen)
		g.wantNoAnswer(atIsolated)
		eventually(t, "the owner takes the fabric back", func() bool { return g.machineOf("shop", owner) == owner })
		written += keepWriting(t, atOwner)()
		g.wantNoAnswer(atIsolated)
		g.isolated.Store(nil)
		g.moveFabric("shop", isolated)
		awaitDocuments(t, atIsolated, written)
	})
}

func TestBusyMachineGivesAFabricAway(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		g.configs[0].Machine.FakeLoad(0.9)
		g.configs[1].Machine.FakeLoad(0.1)
		g.start(0, 1)
		for _, name := range []string{"one", "two"} {
			g.createFabric(name)
		}
		defer keepWriting(t, g.client(0).InFabric("one"))()
		defer keepWriting(t, g.client(1).InFabric("two"))()
		eventually(t, "a fabric in use moves", func() bool { return g.machineOf("one", 0) == 1 || g.machineOf("two", 0) == 1 })
	})
}

func TestLocationHasLowestFeatureLevelOfItsMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newServed(t, 0, "syd")
		s.levels = map[string]uint32{"syd": feature.Oldest}
		s.start("syd")
		g := newMachineGroup(t, func(c *node.Config) {
			c.Mesh.Create, c.Mesh.Join = false, []string{s.config("syd").Mesh.Listen}
			c.Machine.FakeFeatureLevel(feature.Oldest)
		})
		g.start(0, 1, 2)
		s.restartAtLevel("syd", feature.Current)
		upgrade := func(i int) {
			g.stop(i)
			g.configs[i].Machine.FakeFeatureLevel(0)
			g.start(i)
		}
		upgrade(2)
		g.makeOwner(2)
		upgrade(1)
		g.createFabric("shop") // its level comes from the new owner
		awaitLevel := func(want uint32) {
			eventually(t, fmt.Sprint("the other location sees level ", want), func() bool {
				f, err := s.nodes["syd"].Fabric("demo", "shop")
				return err == nil && f.Here() && f.FeatureLevel() == want // Here: syd has finished copying the fabric
			})
		}
		awaitLevel(feature.Current - 1)
		upgrade(0)
		awaitLevel(feature.Current)
	})
}
