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
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// createFabric makes a fabric with the collection c.
func createFabric(p *testplanet.Planet, name string, locations ...string) {
	p.Helper()
	p.Must(p.Client("fra", "").CreateFabric(p.Ctx(), name, locations...))
	_, err := p.Client("fra", name).CreateCollection(p.Ctx(), client.CollectionSpec{Name: "c"})
	p.Must(err)
}

func tryMove(p *testplanet.Planet, move client.FabricMove, to string) error {
	return client.Machines{Client: p.Client(to, "")}.Move(p.Ctx(), move, p.Machine(to).Config.Machine.Name)
}

func moveFabric(p *testplanet.Planet, name, to string) {
	p.Helper()
	p.Await("the fabric moves", func() bool {
		err := tryMove(p, client.FabricMove{Fabric: name}, to)
		if err != nil {
			p.Log(err)
		}
		return err == nil
	})
}

// machineOf returns the machine of fra that runs a fabric, or "". It asks the machine through.
func machineOf(p *testplanet.Planet, name, through string) string {
	c := p.Client(through, "")
	defer c.CloseIdle()
	list, _ := client.Machines{Client: c}.Placements(p.Ctx())
	for _, placement := range list {
		if slices.Contains(placement.Fabrics, "demo/"+name) {
			return "fra/" + placement.Machine.Name
		}
	}
	return ""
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
	testplanet.Await(t, fmt.Sprint(want, " documents at ", c.URL()), func() bool {
		n, err := c.Count(testplanet.Ctx(t), "c")
		return err == nil && n == want
	})
}

// In a location with several machines, the leader is called the owner. A follower serves up-to-date reads from its own copy.
func TestFollowerAnswersReadsItself(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		tapped := newTap(p)
		p.Add("fra/a1", "fra/a2")
		createFabric(p, "shop")
		at := p.Owner("fra")
		owner := p.Client(at, "shop")
		readerKey, err := p.Client(at, "").CreateKey(p.Ctx(), "reader")
		p.Must(err)
		follower, err := client.New(client.Config{URL: p.URL(p.Peers(at)[0]), APIKey: readerKey.Key, Fabric: "shop", Retries: -1, Sessionless: true})
		p.Must(err)
		defer follower.CloseIdle()
		const size = 100_000
		var doc struct{ N int }
		read := func() (err error) {
			_, err = follower.Get(p.Ctx(), "c", "k", &doc)
			return err
		}
		for range 2 { // the recreated fabric has a different number in the store
			_, err = owner.Insert(p.Ctx(), "c", map[string]any{"_key": "k", "text": strings.Repeat("x", size)}, client.WriteOptions{})
			p.Must(err)
			p.Await("the document does not come from the owner", func() bool {
				before := tapped.received.Load()
				p.Must(read())
				return tapped.received.Load()-before < size
			})
			for n := range 10 {
				_, err = owner.Update(p.Ctx(), "c", "k", map[string]int{"n": n}, client.WriteOptions{})
				if p.Must(errors.Join(err, read())); doc.N != n {
					t.Fatalf("read %d after %d was acknowledged", doc.N, n)
				}
			}
			p.Must(p.Client(at, "").DropFabric(p.Ctx(), "shop"))
			if err := read(); !strings.Contains(fmt.Sprint(err), "fabric-not-found") {
				t.Fatalf("a dropped fabric: %v", err)
			}
			createFabric(p, "shop")
		}
		p.Must(p.Client(at, "").RemoveKey(p.Ctx(), "reader"))
		if err := read(); client.StatusOf(err) != http.StatusUnauthorized {
			t.Errorf("a removed key: %v", err)
		}
	})
}

// withOtherLocation starts the location syd, and machines of fra that share the fabric shop with it.
func withOtherLocation(t *testing.T, machines ...string) (*testplanet.Planet, *client.Client) {
	p := testplanet.New(t, append([]string{"syd"}, machines...)...)
	createFabric(p, "shop")
	other := p.Client("syd", "shop")
	awaitDocuments(t, other, 0)
	return p, other
}

func TestFabricMovesWithoutAFailedRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, other := withOtherLocation(t, "fra/a1", "fra/a2", "fra/a3")
		shop := func(at string) *client.Client { return p.Client(at, "shop") }
		owner := p.Owner("fra")
		first, second := p.Peers(owner)[0], p.Peers(owner)[1]
		stopOther := keepWriting(t, other)
		stop := keepWriting(t, shop("fra/a1"), shop("fra/a2"), shop("fra/a3"))
		var written int64
		for _, to := range []string{first, second, owner, first} {
			moveFabric(p, "shop", to)
			written += keepWriting(t, shop(to).With(client.Levels{Durability: 2, Consistency: "stable", Deadline: time.Minute}))()
			if at := machineOf(p, "shop", owner); at != to {
				t.Fatalf("the fabric runs on machine %s, want %s", at, to)
			}
		}
		written += stop()

		stop = keepWriting(t, shop(owner), shop(second))
		p.Stop(first)
		p.Start(first)
		moveFabric(p, "shop", second)
		written += stop()

		stop = keepWriting(t, shop(first), shop(second))
		p.Stop(owner)
		written += stop() + stopOther()
		awaitDocuments(t, shop(first), written)
		awaitDocuments(t, other, written)
	})
}

// A delegated fabric is one that runs on a follower. The follower gives it up when the fabric's membership or anchor
// (membership coordinator) changes.
func TestDelegatedFabricIsRecalledForMembershipChanges(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, other := withOtherLocation(t, "fra/a1", "fra/a2")
		owner := p.Owner("fra")
		root, shop := p.Client(owner, ""), p.Client(owner, "shop")
		wantRefusal := func(err error, text string) {
			t.Helper()
			if !strings.Contains(fmt.Sprint(err), text) {
				t.Fatalf("want a refusal about %q: %v", text, err)
			}
		}
		applyToDelegated(p, "shop", p.Peers(owner)[0])
		wantRefusal(tryMove(p, client.FabricMove{Fabric: "_system"}, p.Peers(owner)[0]), "the owner runs")
		wantRefusal(shop.SetAnchor(p.Ctx(), "mars", false), "not a member")
		if machineOf(p, "shop", owner) != p.Peers(owner)[0] {
			t.Fatal("a refused change of the anchor has recalled the fabric")
		}
		tx, err := shop.Begin(p.Ctx(), client.TransactionOptions{Write: []string{"c"}})
		p.Must(err)
		_, err = tx.Insert(p.Ctx(), "c", struct{}{}, client.WriteOptions{})
		p.Must(err)
		wantRefusal(tryMove(p, client.FabricMove{Fabric: "shop"}, owner), "open transactions")
		p.Must(tx.Commit(p.Ctx()))
		written := int64(1)
		for _, change := range []func() error{
			func() error { return shop.SetAnchor(p.Ctx(), "syd", false) },
			func() error { return other.InFabric("").SetFabricLocations(p.Ctx(), "shop", []string{"syd"}) },
			func() error { return other.Evict(p.Ctx(), "fra") },
		} {
			moveFabric(p, "shop", p.Peers(owner)[0])
			written += keepWriting(t, shop)()
			awaitDocuments(t, other, written)
			p.Must(change())
			p.Await("the delegate gives the fabric up", func() bool { return machineOf(p, "shop", owner) != p.Peers(owner)[0] })
			p.Must(other.InFabric("").SetFabricLocations(p.Ctx(), "shop", []string{"syd", "fra"}))
		}
		moveFabric(p, "shop", p.Peers(owner)[0])
		awaitDocuments(t, shop, written)
		p.Must(other.InFabric("").DropFabric(p.Ctx(), "shop"))
		p.Await("the fabric is gone", func() bool {
			names, err := root.Fabrics(p.Ctx())
			return err == nil && !slices.Contains(names, "shop")
		})
	})
}

func TestDelegateThatIsCutOffLosesItsFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/a2", "fra/a3")
		createFabric(p, "shop")
		owner := p.Owner("fra")
		isolated := p.Peers(owner)[0]
		atOwner, atIsolated := p.Client(owner, "shop"), p.Client(isolated, "shop")
		moveFabric(p, "shop", isolated)
		written := keepWriting(t, atOwner, atIsolated)()
		heal := p.Network.Drop(isolated, "")
		wantNoAnswer(p, atIsolated)
		p.Await("the owner takes the fabric back", func() bool { return machineOf(p, "shop", owner) == owner })
		written += keepWriting(t, atOwner)()
		wantNoAnswer(p, atIsolated)
		heal()
		moveFabric(p, "shop", isolated)
		awaitDocuments(t, atIsolated, written)
	})
}

func TestBusyMachineGivesAFabricAway(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Define("fra/a1").Config.Machine.FakeLoad(0.9)
		p.Start("fra/a1")
		p.Define("fra/a2").Config.Machine.FakeLoad(0.1)
		p.Start("fra/a2")
		for _, name := range []string{"one", "two"} {
			createFabric(p, name)
		}
		defer keepWriting(t, p.Client("fra/a1", "one"))()
		defer keepWriting(t, p.Client("fra/a2", "two"))()
		p.Await("a fabric in use moves", func() bool {
			return machineOf(p, "one", "fra/a1") == "fra/a2" || machineOf(p, "two", "fra/a1") == "fra/a2"
		})
	})
}

func TestLocationHasLowestFeatureLevelOfItsMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { p.Fixture.SetFeatureLevel(c, feature.Oldest) }
		p.Add("syd", "fra/a1", "fra/a2", "fra/a3")
		upgrade := func(name string) { restartAtLevel(p, name, feature.Current) }
		upgrade("syd")
		upgrade("fra/a3")
		p.MakeOwner("fra/a3")
		upgrade("fra/a2")
		createFabric(p, "shop") // its level comes from the new owner
		awaitLevel := func(want uint32) {
			p.Await(fmt.Sprint("the other location sees level ", want), func() bool {
				f, err := p.Node("syd").Fabric("demo", "shop")
				return err == nil && f.Here() && f.FeatureLevel() == want // Here: syd has finished copying the fabric
			})
		}
		awaitLevel(feature.Current - 1)
		upgrade("fra/a1")
		awaitLevel(feature.Current)
	})
}
