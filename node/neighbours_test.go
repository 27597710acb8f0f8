package node_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/replication/plan"
	"github.com/selvedge-db/selvedge/value"
)

// startSparse starts a cluster in which each location links to only a few others, as in a cluster that is too large for a full mesh.
func startSparse(t *testing.T, locations int, dir string) *testplanet.Dev {
	t.Helper()
	return testplanet.NewDev(t, fmt.Sprint(locations), dir, func(c *node.DevConfig) {
		c.WAN.Measured, c.Links = true, plan.Shape{Mesh: 3, Near: 1, Directions: 2, Children: 2}
	})
}

// TestSparseMeshReplicatesEverywhere checks that every write reaches every location although many pairs have no direct link, both before and after a restart.
func TestSparseMeshReplicatesEverywhere(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const locations = 8
		dir := t.TempDir()
		d := startSparse(t, locations, dir)
		names := make([]string, 0, locations)
		for _, n := range d.Nodes() {
			names = append(names, n.Local().Name)
		}
		checkReplication := func(round string) {
			t.Helper()
			for _, name := range names {
				doc := value.Object(value.Member{Name: "at", Value: value.String(name)})
				if _, err := d.Fabric(name, "_system").Commit(testplanet.Ctx(t), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "things", round+name, doc)}}); err != nil {
					t.Fatal(err)
				}
			}
			for _, here := range names {
				for _, from := range names {
					f := d.Fabric(here, "_system")
					testplanet.Await(t, round+from+" at "+here, func() bool {
						_, found, err := f.Get(testplanet.Ctx(t), "things", round+from)
						return err == nil && found
					})
				}
			}
		}
		first := d.Fabric(names[0], "_system")
		if _, err := first.CreateCollection(testplanet.Ctx(t), fabric.CollectionSpec{Name: "things", Type: fabric.DocumentCollection}, nil); err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			f := d.Fabric(name, "_system")
			testplanet.Await(t, "the collection at "+name, func() bool { _, _, err := f.Get(testplanet.Ctx(t), "things", "none"); return err == nil })
		}
		checkReplication("1")
		testplanet.Await(t, "few links", func() bool {
			links := 0
			for _, n := range d.Nodes() {
				links += n.Streams()
			}
			return links > 0 && links < locations*(locations-1)*2/3
		})
		for _, n := range d.Nodes() {
			testplanet.Await(t, "all up as "+n.Local().Name+" sees it", func() bool {
				for _, l := range n.AllLocations() {
					if l.State != "up" {
						return false
					}
				}
				return len(n.AllLocations()) == locations
			})
		}
		d.Stop()
		d = startSparse(t, locations, dir)
		checkReplication("2")
	})
}

// TestRoomSpansSparseMesh checks that the guests of a room (presence channel) see each other across all locations.
func TestRoomSpansSparseMesh(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := startSparse(t, 6, t.TempDir())
		for _, n := range d.Nodes() {
			d.Fabric(n.Local().Name, "_system")
			if _, err := n.Rooms("demo", "_system").Enter("hall", nil, false); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range d.Nodes() {
			testplanet.Await(t, "all guests at "+n.Local().Name, func() bool { return len(n.Rooms("demo", "_system").Guests("hall")) == 6 })
		}
	})
}

// TestReplanKeepsLinkThatPeerNeeds checks that a location which replans its links keeps one that only its peer needs, here for a room.
func TestReplanKeepsLinkThatPeerNeeds(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := startSparse(t, 6, t.TempDir())
		host, other := d.Nodes()[0], (*node.Node)(nil)
		testplanet.Await(t, "a location without a link to "+host.Local().Name, func() bool {
			i := slices.IndexFunc(d.Nodes()[1:], func(n *node.Node) bool { return !n.Replan(host.Local().Name) })
			if i >= 0 {
				other = d.Nodes()[i+1]
			}
			return i >= 0
		})
		if _, err := host.Rooms("demo", "_system").Enter("hall", nil, false); err != nil {
			t.Fatal(err)
		}
		testplanet.Await(t, "a stream for the guest", func() bool { return other.Reaches(host.Local().Name) })
		if !other.Replan(host.Local().Name) && !other.Reaches(host.Local().Name) {
			t.Errorf("%s ended the stream that %s wants", other.Local().Name, host.Local().Name)
		}
	})
}

// TestLocationJoinsDuringClusterRestart restarts the anchor (membership coordinator) at the same time as a new location asks it to join.
func TestLocationJoinsDuringClusterRestart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		d := startSparse(t, 4, dir)
		first, anchor := d.Nodes()[0], d.Nodes()[2].Local().Name
		if err := moveAnchorVia(t, d.Nodes()[2], "_system", anchor); err != nil {
			t.Fatal(err)
		}
		testplanet.Await(t, "the new anchor", func() bool { return anchorAt(t, first, "_system") == anchor })
		d.Stop()
		d = startSparse(t, 5, dir)
		d.Stop()
	})
}
