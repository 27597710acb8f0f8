package node_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node"
)

// The founder is the location that is configured to create the cluster. After losing its disk it must not create a second one.
func TestFounderOnAnEmptyDiskCreatesNoPlanet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		p.Stop("fra")
		cfg := &p.Machine("fra").Config
		if err := os.RemoveAll(cfg.Data); err != nil {
			t.Fatal(err)
		}
		known := cfg.Mesh.Listen
		for _, cfg.Mesh.Listen = range []string{known, "127.0.0.1:0"} {
			if err := p.TryStart("fra"); !errors.Is(err, node.ErrConfiguration) || !strings.Contains(err.Error(), "syd knows fra") {
				t.Fatalf("start at %s: %v", cfg.Mesh.Listen, err)
			}
		}
		syd := p.Node("syd")
		err := errors.Join(syd.SetAnchor(p.Ctx(), "demo", "_system", "syd", true), syd.Evict(p.Ctx(), "demo", "", "fra"))
		if err != nil {
			t.Fatal(err)
		}
		cfg.Mesh.Listen = known
		p.JoinThrough("fra", "syd")
		p.Start("fra")
		makeCollection(t, p.Fabric("fra", "_system"), "c")
	})
}

// A location that has created a cluster and then hears from an existing one turns read-only, until it is restored from a backup.
func TestSecondPlanetIsFenced(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		fra := p.Node("fra")
		if _, err := fra.Answer(p.Ctx(), "syd", "probe", []byte("another-location")); err != nil {
			t.Fatal(err)
		}
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("fra", "shop"), "c")
		put(t, p.Fabric("fra", "shop"), "c", "early", 1)
		fra.OnFrame("syd", mesh.Frame{Fabric: "_system"})
		p.Await("fra is not ready", func() bool { return !fra.Health().Ready })
		wantFenced := func(n *node.Node) {
			t.Helper()
			shop, err := n.Fabric("demo", "shop")
			if err != nil {
				t.Fatal(err)
			}
			if h := n.Health(); h.Ready || !strings.Contains(h.ReadOnly, "second planet") || shop.WritesRefused() == nil || !has(t, shop, "c", "early") {
				t.Errorf("want reads only; health is %+v", h)
			}
			if _, err := n.Answer(p.Ctx(), "tok", cluster.MethodJoin, []byte(`{"fabric":"_system","name":"tok","nonce":"1","feature":1000}`)); err == nil {
				t.Error("a location joined the second planet")
			}
		}
		wantFenced(fra)
		p.Restart("fra")
		wantFenced(p.Node("fra"))

		backup, data := p.Folder+"/backup", p.Machine("fra").Config.Data
		err := p.Node("fra").Backup(p.Ctx(), backup)
		p.Stop("fra")
		if err = errors.Join(err, os.RemoveAll(data), node.Restore(p.Ctx(), backup, data, false, node.EncryptionConfig{})); err != nil {
			t.Fatal(err)
		}
		p.Start("fra")
		put(t, p.Fabric("fra", "shop"), "c", "restored", 2)
	})
}

// A marker file or an expired Mesh.CreateUntil prevents the creation of a second cluster, even if no member is running to object.
func TestSettingsPreventASecondPlanetWithoutAnyMember(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		cfg := &p.Define("fra").Config
		p.Define("syd")
		cfg.Mesh.Marker, cfg.Mesh.CreateUntil = p.Folder+"/marker", "9999-12-31"
		hasMarker := func() bool { _, err := os.Stat(cfg.Mesh.Marker); return err == nil }
		if err := p.TryStart("fra"); err != nil || hasMarker() {
			t.Fatalf("a single location: %v, marked: %t", err, hasMarker())
		}
		p.Stop("fra")
		cfg.Mesh.CreateUntil = "2000-01-01"
		if err := p.TryStart("fra"); err != nil {
			t.Fatalf("a restart with data: %v", err)
		}
		p.Start("syd")
		p.Await("the marker", hasMarker)
		p.Stop("syd")
		p.Stop("fra")
		cfg.Data = t.TempDir()
		for until, want := range map[string]string{"2000-01-01": "has passed", "tomorrow": "want a date", "": "delete " + cfg.Mesh.Marker} {
			cfg.Mesh.CreateUntil = until
			if err := p.TryStart("fra"); !errors.Is(err, node.ErrConfiguration) || !strings.Contains(err.Error(), want) {
				t.Fatalf("until %q: %v", until, err)
			}
		}
	})
}

// A duplicate is younger than the planet that calls it, so a call from a younger planet is a wrong address.
func TestYoungerPlanetDoesNotFenceASingleLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		older, other, younger := testplanet.New(t, "fra"), testplanet.NewConnected(t, "fra", "syd"), testplanet.New(t, "fra")
		probe := func(p *testplanet.Planet) error {
			return other.Node("syd").ProbeFounder(testplanet.Ctx(t), p.Machine("fra").Config.Mesh.Listen, "fra")
		}
		if err := probe(older); err == nil || !strings.Contains(err.Error(), "different planets") {
			t.Errorf("the older planet answers %v", err)
		}
		makeCollection(t, older.Fabric("fra", "_system"), "c")
		if err := probe(younger); err != nil {
			t.Fatal(err)
		}
		testplanet.Await(t, "the younger planet is fenced", func() bool { return strings.Contains(younger.Node("fra").Health().ReadOnly, "second planet") })
	})
}

// The location was created after the planet that calls it, but its clock was behind.
func TestWrongClockDoesNotHideASecondPlanet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		other := testplanet.NewConnected(t, "fra", "syd")
		for _, c := range []struct{ corrected, restarted bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
			p := testplanet.New(t)
			p.Define("fra")
			p.SetClock("fra", -time.Hour)
			p.Start("fra")
			makeCollection(t, p.Fabric("fra", "_system"), "c")
			put(t, p.Fabric("fra", "_system"), "c", "acknowledged", 1)
			if c.corrected {
				p.SetClock("fra", 0)
			}
			if c.restarted {
				p.Restart("fra")
			}
			fra := p.Node("fra")
			p.Await("the second planet is noticed", func() bool {
				_ = other.Node("syd").ProbeFounder(p.Ctx(), p.Machine("fra").Config.Mesh.Listen, "fra") // an older planet refuses it
				// The health has only one reason, which can be the jump of the clock, so this reads the events.
				want := "writes are refused: this location runs a second planet"
				if c.corrected && c.restarted { // nothing tells it from an older planet
					want = "has lost its disk, it runs a second planet: export what was written here"
				}
				return slices.ContainsFunc(fra.Notable(nil, 100), func(e api.Event) bool { return strings.Contains(e.Text, want) })
			})
			if system, err := fra.Fabric("demo", "_system"); err != nil || !has(t, system, "c", "acknowledged") {
				t.Errorf("%+v: the write cannot be exported: %v", c, err)
			}
		}
	})
}
