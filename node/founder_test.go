package node_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node"
)

// listeningClock stretches the time for which a first start listens for an existing cluster (planet), so that a slow machine
// cannot miss a member's probe.
type listeningClock struct{ env.Clock }

func (c listeningClock) Timer(d time.Duration) env.Timer {
	if d == node.CreationDelay {
		d = time.Hour
	}
	return c.Clock.Timer(d)
}

// The founder is the location that is configured to create the cluster. After losing its disk it must not create a second one.
func TestFounderOnAnEmptyDiskCreatesNoPlanet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newServed(t, 2, "fra", "syd")
		s.stop("fra")
		cfg, e := s.config("fra"), testnet.Env(t, "fra")
		e.Clock = listeningClock{e.Clock}
		if err := os.RemoveAll(cfg.Data); err != nil {
			t.Fatal(err)
		}
		unreachable := cfg
		unreachable.Mesh.Listen = "127.0.0.1:0"
		for _, c := range []node.Config{cfg, unreachable} {
			if _, err := node.StartOn(within(t), c, e); !errors.Is(err, node.ErrConfiguration) || !strings.Contains(err.Error(), "syd knows fra") {
				t.Fatalf("start at %s: %v", c.Mesh.Listen, err)
			}
		}
		syd := s.nodes["syd"]
		err := errors.Join(syd.SetAnchor(within(t), "demo", "_system", "syd", true), syd.Evict(within(t), "demo", "", "fra"))
		if err != nil {
			t.Fatal(err)
		}
		cfg.Mesh.Create, cfg.Mesh.Join, cfg.RootKey = false, []string{s.config("syd").Mesh.Listen}, ""
		if s.nodes["fra"], err = node.StartOn(within(t), cfg, e); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, s.at("fra", "_system"), "c")
	})
}

// A location that has created a cluster and then hears from an existing one turns read-only, until it is restored from a backup.
func TestSecondPlanetIsFenced(t *testing.T) {
	t.Parallel()
	s := newServed(t, 1, "fra")
	fra := s.nodes["fra"]
	if _, err := fra.Answer(within(t), "syd", "probe", []byte("another-location")); err != nil {
		t.Fatal(err)
	}
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	makeCollection(t, s.at("fra", "shop"), "c")
	put(t, s.at("fra", "shop"), "c", "early", 1)
	fra.OnFrame("syd", mesh.Frame{Fabric: "_system"})
	eventually(t, "fra is not ready", func() bool { return !fra.Health().Ready })
	wantFenced := func(n *node.Node) {
		t.Helper()
		shop, err := n.Fabric("demo", "shop")
		if err != nil {
			t.Fatal(err)
		}
		if h := n.Health(); h.Ready || !strings.Contains(h.ReadOnly, "second planet") || shop.WritesRefused() == nil || !has(t, shop, "c", "early") {
			t.Errorf("want reads only; health is %+v", h)
		}
		if _, err := n.Answer(within(t), "tok", cluster.MethodJoin, []byte(`{"fabric":"_system","name":"tok","nonce":"1","feature":1000}`)); err == nil {
			t.Error("a location joined the second planet")
		}
	}
	wantFenced(fra)
	s.stop("fra")
	wantFenced(s.start("fra"))

	backup, data := s.dir+"/backup", s.config("fra").Data
	err := s.nodes["fra"].Backup(within(t), backup)
	s.stop("fra")
	if err = errors.Join(err, os.RemoveAll(data), node.Restore(within(t), backup, data, false, node.EncryptionConfig{})); err != nil {
		t.Fatal(err)
	}
	s.start("fra")
	put(t, s.at("fra", "shop"), "c", "restored", 2)
}

// A marker file or an expired Mesh.CreateUntil prevents the creation of a second cluster, even if no member is running to object.
func TestSettingsPreventASecondPlanetWithoutAnyMember(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newServed(t, 0, "fra", "syd")
		cfg := s.config("fra")
		cfg.Mesh.Marker, cfg.Mesh.CreateUntil = s.dir+"/marker", "9999-12-31"
		start := func() (err error) {
			s.nodes["fra"], err = node.Start(within(t), cfg)
			return err
		}
		hasMarker := func() bool { _, err := os.Stat(cfg.Mesh.Marker); return err == nil }
		if err := start(); err != nil || hasMarker() {
			t.Fatalf("a single location: %v, marked: %t", err, hasMarker())
		}
		s.stop("fra")
		cfg.Mesh.CreateUntil = "2000-01-01"
		if err := start(); err != nil {
			t.Fatalf("a restart with data: %v", err)
		}
		s.start("syd")
		eventually(t, "the marker", hasMarker)
		s.stop("syd")
		s.stop("fra")
		cfg.Data = t.TempDir()
		for until, want := range map[string]string{"2000-01-01": "has passed", "tomorrow": "want a date", "": "delete " + cfg.Mesh.Marker} {
			cfg.Mesh.CreateUntil = until
			if err := start(); !errors.Is(err, node.ErrConfiguration) || !strings.Contains(err.Error(), want) {
				t.Fatalf("until %q: %v", until, err)
			}
		}
	})
}

// A duplicate is younger than the planet that calls it, so a call from a younger planet is a wrong address.
func TestYoungerPlanetDoesNotFenceASingleLocation(t *testing.T) {
	t.Parallel()
	older, other, younger := newServed(t, 1, "fra"), newServed(t, 2, "fra", "syd"), newServed(t, 1, "fra")
	probe := func(s *served) error {
		return other.nodes["syd"].ProbeFounder(within(t), s.config("fra").Mesh.Listen, "fra")
	}
	if err := probe(older); err == nil || !strings.Contains(err.Error(), "different planets") {
		t.Errorf("the older planet answers %v", err)
	}
	makeCollection(t, older.at("fra", "_system"), "c")
	if err := probe(younger); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the younger planet is fenced", func() bool { return strings.Contains(younger.nodes["fra"].Health().ReadOnly, "second planet") })
}

// The location was created after the planet that calls it, but its clock was behind.
func TestWrongClockDoesNotHideASecondPlanet(t *testing.T) {
	t.Parallel()
	other := newServed(t, 2, "fra", "syd")
	for _, c := range []struct{ corrected, restarted bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		s, ahead := newServed(t, 0, "fra"), new(atomic.Int64)
		ahead.Store(-time.Hour.Milliseconds())
		s.bent = map[string]env.Clock{"fra": steppedClock{env.RealClock(), ahead}}
		s.start("fra")
		makeCollection(t, s.at("fra", "_system"), "c")
		put(t, s.at("fra", "_system"), "c", "acknowledged", 1)
		if c.corrected {
			ahead.Store(0)
		}
		if c.restarted {
			s.stop("fra")
			s.start("fra")
		}
		fra := s.nodes["fra"]
		eventually(t, "the second planet is noticed", func() bool {
			_ = other.nodes["syd"].ProbeFounder(within(t), s.config("fra").Mesh.Listen, "fra") // an older planet refuses it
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
}
