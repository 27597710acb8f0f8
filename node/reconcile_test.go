package node_test

import (
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// Reconciliation compares a location's fabrics with the directory, which lists where each fabric belongs. A fabric that is
// created or joined between reading the directory and acting on it must not be removed.
func TestStaleReconciliationKeepsNewFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Node("fra"), p.Node("syd")
		finishRound := fra.Compare() // reads the directory now; finishRound acts on what was read
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop", Locations: []string{"fra"}}); err != nil {
			t.Fatal(err)
		}
		shop := p.Fabric("fra", "shop")
		makeCollection(t, shop, "c")
		put(t, shop, "c", "first", 1)
		finishRound()
		if f, err := fra.Fabric("demo", "shop"); err != nil || !has(t, f, "c", "first") {
			t.Fatalf("the new fabric is gone: %v", err)
		}

		finishRound = syd.Compare()
		if err := fra.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "syd"}, false); err != nil {
			t.Fatal(err)
		}
		sydShop := p.Fabric("syd", "shop")
		before := sydShop.Status().Self
		finishRound()
		put(t, sydShop, "c", "second", 2)
		if f := p.Fabric("syd", "shop"); f != sydShop || f.Status().Self != before {
			t.Error("syd has left the fabric that it had just joined")
		}
	})
}

// TestListedLocationRejoinsAfterLeaving ends a location's membership while the directory lists it for the fabric. It must rejoin
// with a new replica id (incarnation), and stay.
func TestListedLocationRejoinsAfterLeaving(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("fra", "shop"), "c")
		before := p.Fabric("syd", "shop").Status().Self
		if err := p.Node("syd").AskOut(p.Ctx(), "demo", "shop"); err != nil { // asks to leave, without changing the directory
			t.Fatal(err)
		}
		p.Await("syd is back", func() bool {
			f, err := p.Node("syd").Fabric("demo", "shop")
			return err == nil && f.WritesRefused() == nil && f.Status().Self != before
		})
		syd := p.Fabric("syd", "shop")
		back := syd.Status().Self
		for range 3 {
			p.Node("syd").Reconcile()
		}
		put(t, syd, "c", "after", 1)
		if now := p.Fabric("syd", "shop").Status().Self; now != back {
			t.Errorf("syd is %s, and was %s when it had come back", now, back)
		}
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop")) // waits for replication, and compares the data
	})
}

// TestDelistingEndsUnconfirmedJoin delists a location whose join was committed, but which lost the reply. It must not remain a member.
func TestDelistingEndsUnconfirmedJoin(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Node("fra"), p.Node("syd")
		sendJoin, release := syd.HoldJoin("demo", "shop") // suspends the automatic join; sendJoin discards the reply
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		if err := sendJoin(p.Ctx()); err != nil {
			t.Fatal(err)
		}
		members := func() int { return len(p.Fabric("fra", "shop").Status().Members.Counted()) }
		if n := members(); n != 2 {
			t.Fatalf("the fabric has %d members", n)
		}
		if err := fra.Delist(p.Ctx(), "demo", "shop", "syd"); err != nil {
			t.Fatal(err)
		}
		if err := p.Fabric("syd", "_system").Await(p.Ctx(), p.Fabric("fra", "_system").Seen()); err != nil {
			t.Fatal(err)
		}
		release()
		p.Await("fra is the only member", func() bool { return members() == 1 })
		if _, err := syd.Fabric("demo", "shop"); err == nil {
			t.Error("syd has the fabric")
		}
		if err := fra.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "syd"}, false); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("syd", "shop"), "c")
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
	})
}

// TestFabricDroppedDuringRejoin drops a fabric that a location is rejoining. The rejoin fails, and a new fabric of the same name
// still reaches that location.
func TestFabricDroppedDuringRejoin(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Node("fra"), p.Node("syd")
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		sydShop := p.Fabric("syd", "shop")
		syd.Deafen("demo", "_system", true) // drops updates of the directory
		if err := fra.DropFabric(p.Ctx(), "demo", "shop"); err != nil {
			t.Fatal(err)
		}
		rejoinDone := syd.Replace("demo", "shop")                                 // starts a rejoin, but fra no longer has the fabric
		p.Await("syd asks to join again", func() bool { return !sydShop.Here() }) // Here is false while the data is being copied
		syd.Deafen("demo", "_system", false)
		if err := ends(t, "joining what was dropped", rejoinDone); err == nil {
			t.Error("syd has joined a fabric that was dropped")
		}
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("syd", "shop"), "c")
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
	})
}

// TestRecreatedFabricReachesLaggingLocation drops and recreates a fabric before another location has learned of either change.
func TestRecreatedFabricReachesLaggingLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Node("fra"), p.Node("syd")
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("syd", "shop"), "old")
		p.Await("syd has ruled out concurrent creations of the fabric", func() bool { return !syd.Founding("demo", "shop") })
		syd.Deafen("demo", "_system", true)
		if err := fra.DropFabric(p.Ctx(), "demo", "shop"); err != nil {
			t.Fatal(err)
		}
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("fra", "shop"), "new")
		syd.Deafen("demo", "_system", false)
		p.Await("the new fabric at syd", func() bool {
			f, err := syd.Fabric("demo", "shop")
			if err != nil {
				return false
			}
			_, exists := f.Collection("new")
			return exists
		})
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
	})
}

// TestFabricRecreatedAfterUnseenLeave drops and recreates a fabric at fra, whose directory does not yet show that syd has left it. The
// new fabric must be at both locations.
func TestFabricRecreatedAfterUnseenLeave(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Node("fra"), p.Node("syd")
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		p.Fabric("syd", "shop")
		fra.Deafen("demo", "_system", true)
		if err := syd.Leave(p.Ctx(), "demo", "shop", false); err != nil {
			t.Fatal(err)
		}
		if err := fra.DropFabric(p.Ctx(), "demo", "shop"); err != nil {
			t.Fatal(err)
		}
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		fra.Deafen("demo", "_system", false)
		makeCollection(t, p.Fabric("fra", "shop"), "new")
		p.Await("the new fabric at syd", func() bool {
			f, err := syd.Fabric("demo", "shop")
			if err != nil {
				return false
			}
			_, exists := f.Collection("new")
			return exists
		})
		same(t, p.Fabric("fra", "_system"), p.Fabric("syd", "_system"))
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
	})
}

// TestFabricRecreatedDuringCopy drops and recreates a fabric while syd still waits for a copy of the old one. The anchor
// (membership coordinator) that admitted syd is not the fabric's creator.
func TestFabricRecreatedDuringCopy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		fra, syd := p.Node("fra"), p.Node("syd")
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		p.Fabric("tok", "shop")
		sydShop := p.Fabric("syd", "shop")
		if err := moveAnchorVia(t, fra, "shop", "tok"); err != nil {
			t.Fatal(err)
		}
		p.Await("the anchor at syd", func() bool { return anchorAt(t, syd, "shop") == "tok" })
		p.Await("the anchor in the directory at fra", func() bool {
			entry, _, _ := p.Fabric("fra", "_system").Get(p.Ctx(), "_fabrics", "demo:shop:g1")
			return strings.Contains(string(entry.Text), `"anchor":"tok"`)
		})
		syd.Deafen("demo", "shop", true)
		if err := ends(t, "joining again", syd.Replace("demo", "shop")); err != nil || sydShop.Here() {
			t.Fatalf("syd does not wait for a copy: %v", err)
		}
		syd.Deafen("demo", "_system", true)
		if err := fra.DropFabric(p.Ctx(), "demo", "shop"); err != nil {
			t.Fatal(err)
		}
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		syd.Deafen("demo", "_system", false)
		makeCollection(t, p.Fabric("syd", "shop"), "c")
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"), p.Fabric("tok", "shop"))
	})
}

// TestStaleJoinDoesNotOpenFabricTwice checks that a stale decision to join has no effect if the fabric has arrived meanwhile. Opening it twice would give it two writers.
func TestStaleJoinDoesNotOpenFabricTwice(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		p.Fabric("syd", "shop")
		if twice, err := p.Node("syd").AdoptLate(p.Ctx(), "demo", "shop"); twice || err != nil {
			t.Errorf("syd has opened the fabric twice: %t, %v", twice, err)
		}
	})
}

// A fabric whose copy was complete is ready after a restart, even if the location crashed before it recorded the completion.
func TestCrashBeforeCopyIsRecordedAsComplete(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("syd", "shop"), "c")
		if err := p.Node("syd").Crash("demo", "shop"); err != nil {
			t.Fatal(err)
		}
		put(t, p.Fabric("syd", "shop"), "c", "after", 1)
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
	})
}

// yieldingDB yields the processor after each Get, to provoke races between a read and the following write.
type yieldingDB struct{ kv.DB }

func (h yieldingDB) Get(key []byte) ([]byte, bool, error) {
	value, found, err := h.DB.Get(key)
	for range 1000 {
		runtime.Gosched()
	}
	return value, found, err
}

// TestConcurrentFabricNumbersAreUnique allocates many fabric numbers concurrently. Two fabrics with the same number would share a key prefix,
// so one would overwrite the other's data or never become ready.
func TestConcurrentFabricNumbersAreUnique(t *testing.T) {
	t.Parallel()
	next, seen := node.Numbers(yieldingDB{memory.New(memory.Options{})}), sync.Map{}
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			number, err := next()
			if _, twice := seen.LoadOrStore(number, true); twice || err != nil {
				t.Errorf("number %d is given twice, %v", number, err)
			}
		})
	}
	all.Wait()
}

// TestFabricsWithSameNumberRecover restarts a location in whose store two fabrics have the same number. Both must recover, each with its own data.
func TestFabricsWithSameNumberRecover(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		names := []string{"books", "shop"}
		p := testplanet.NewConnected(t, "fra", "syd")
		for _, name := range names {
			if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: name}); err != nil {
				t.Fatal(err)
			}
			f := p.Fabric("syd", name)
			makeCollection(t, f, name)
			put(t, f, name, name, 1)
			same(t, p.Fabric("fra", name), f)
		}
		if err := p.Node("syd").Mix("demo", "books", "shop"); err != nil { // gives books the number of shop
			t.Fatal(err)
		}
		p.Restart("")
		p.AwaitContact()
		for _, name := range names {
			f := p.Fabric("syd", name)
			put(t, f, name, "after", 1)
			if !has(t, f, name, name) {
				t.Errorf("%s has lost its document", name)
			}
			same(t, p.Fabric("fra", name), f)
		}
	})
}

// A fabric whose entry in the directory cannot be read must not pass for one that was dropped.
func TestUnreadableDirectoryDiscardsNoFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		fra, spec := p.Node("fra"), api.FabricSpec{Name: "shop"}
		if err := fra.CreateFabric(p.Ctx(), "demo", spec); err != nil {
			t.Fatal(err)
		}
		shop := p.Fabric("fra", "shop")
		makeCollection(t, shop, "c")
		put(t, shop, "c", "kept", 1)
		repair, err := fra.DamageListing("demo:shop:g1")
		if err != nil {
			t.Fatal(err)
		}
		if fra.Reconcile() {
			t.Error("reconciliation reports success")
		}
		if _, err := fra.Fabric("demo", "shop"); err != nil {
			t.Fatalf("reconciliation has discarded the fabric: %v", err)
		}
		for request, err := range map[string]error{
			"create":        fra.CreateFabric(p.Ctx(), "demo", spec),
			"drop":          fra.DropFabric(p.Ctx(), "demo", "shop"),
			"set locations": fra.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra"}, false),
		} {
			if err == nil || !strings.Contains(err.Error(), "reading the directory") {
				t.Errorf("%s: %v", request, err)
			}
		}
		if err := repair(); err != nil {
			t.Fatal(err)
		}
		p.Await("reconciliation succeeds again", fra.Reconcile)
		if !has(t, p.Fabric("fra", "shop"), "c", "kept") {
			t.Error("the document is gone")
		}
	})
}
