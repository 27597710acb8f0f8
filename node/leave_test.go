package node_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// ends waits for the error after which a location cannot go on.
func ends(t *testing.T, what string, failed <-chan error) error {
	t.Helper()
	ctx := testplanet.Ctx(t)
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		t.Fatalf("%s does not end", what)
		return nil
	}
}

// stopEvicted waits until a location has learned of its eviction, and stops it as its process would.
func stopEvicted(p *testplanet.Planet, name string) {
	p.Helper()
	if err := ends(p.T, name, p.Node(name).Failed()); !errors.Is(err, node.ErrEvicted) {
		p.Fatalf("%s ended with %v", name, err)
	}
	p.Stop(name)
}

// noSalvage wants no file of entries that others may not have.
func noSalvage(t *testing.T, dir string) {
	t.Helper()
	if files, err := filepath.Glob(filepath.Join(dir, "salvage-*")); err != nil || len(files) > 0 {
		t.Errorf("salvaged: %v %v", files, err)
	}
}

// TestLeaving takes two of three locations out of the planet, with a fabric: one that decides on nothing, and the anchor.
func TestLeaving(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("fra", "shop"), "c")
		syd := p.Fabric("syd", "shop")
		p.Await("the collection at tok", func() bool { _, ok := p.Fabric("tok", "shop").Collection("c"); return ok })
		for _, name := range []string{"tok", "fra"} {
			put(t, p.Fabric(name, "shop"), "c", name, 1)
			leaver := p.Node(name)
			if err := leavePlanet(t, leaver); err != nil {
				t.Fatalf("%s leaves: %v", name, err)
			}
			if err := ends(t, name, leaver.Failed()); !errors.Is(err, node.ErrLeft) {
				t.Errorf("%s ended with %v", name, err)
			}
			if h := leaver.Health(); h.Ready {
				t.Errorf("health of %s when it is out: %+v", name, h)
			}
			p.Stop(name)
			noSalvage(t, filepath.Join(p.Folder, name))
			p.Await("what "+name+" wrote at syd", func() bool { return has(t, syd, "c", name) })
			for _, of := range []string{"shop", "_system"} {
				p.Await(name+" is out of "+of, func() bool {
					_, in := p.Fabric("syd", of).Status().Members.ByName(name)
					return !in && anchorAt(t, p.Node("syd"), of) != name
				})
			}
		}
		if err := p.Node("syd").Leave(p.Ctx(), "demo", "", false); err == nil || !strings.Contains(err.Error(), "only one") {
			t.Errorf("the last location leaves: %v", err)
		}
		put(t, syd, "c", "after", 1)
		p.JoinThrough("tok", "syd")
		p.Start("tok")
		if _, err := p.Node("tok").Fabric("demo", "shop"); err == nil {
			t.Error("tok has a fabric again that it left")
		}
		same(t, p.Fabric("syd", "_system"), p.Fabric("tok", "_system"))
	})
}

// TestEvictedEnds has a location find out that it was closed out.
func TestEvictedEnds(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		syd := p.Node("syd")
		p.Fabric("syd", "_system")
		if err := syd.Evict(p.Ctx(), "demo", "", "fra"); err == nil || !strings.Contains(err.Error(), "is the anchor") {
			t.Errorf("evicting the anchor: %v", err)
		}
		if err := p.Node("fra").Evict(p.Ctx(), "demo", "", "syd"); err != nil {
			t.Fatal(err)
		}
		if err := ends(t, "syd", syd.Failed()); !errors.Is(err, node.ErrEvicted) {
			t.Errorf("syd ended with %v", err)
		}
		if h := syd.Health(); h.Ready || !strings.Contains(h.ReadOnly, "evicted") {
			t.Errorf("health: %+v", h)
		}
	})
}

// TestStayingWhenNobodyTakesOver has an anchor leave that is alone for now.
func TestStayingWhenNobodyTakesOver(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		p.Fabric("syd", "_system")
		p.Stop("syd")
		fra := p.Node("fra")
		p.Await("fra misses syd", func() bool { return fra.AllLocations()[1].State == "down" })
		if err := fra.Leave(p.Ctx(), "demo", "", false); err == nil || !strings.Contains(err.Error(), "take over") {
			t.Errorf("leaving: %v", err)
		}
		if f := p.Fabric("fra", "_system"); f.WritesRefused() != nil {
			t.Error("fra takes no writes")
		}
	})
}

// TestDevGoesOnWithoutALocation closes locations of one process out one by one.
func TestDevGoesOnWithoutALocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := testplanet.NewDev(t, "fra,syd,tok", t.TempDir())
		d.Fabric("tok", "_system")
		d.Fabric("syd", "_system")
		if err := leavePlanet(t, d.Node("tok")); err != nil {
			t.Fatal(err)
		}
		if err := d.Node("fra").Evict(testplanet.Ctx(t), "demo", "", "syd"); err != nil {
			t.Fatal(err)
		}
		testplanet.Await(t, "fra is alone", func() bool { return len(d.Nodes()) == 1 })
		select {
		case err := <-d.Failed():
			t.Errorf("the planet ended: %v", err)
		default:
		}
		makeCollection(t, d.Fabric("fra", "_system"), "c")
		if code, _, _ := page(t, d.Nodes()[0].URL()+"/health/ready", ""); code != 200 {
			t.Errorf("fra answers %d", code)
		}
	})
}
