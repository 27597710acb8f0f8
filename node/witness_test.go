package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// startWitnesses starts locations that have a collection c in the system fabric and in a fabric shop.
func startWitnesses(t *testing.T, locations ...string) map[string]witness {
	t.Helper()
	planet := testplanet.NewConnected(t, locations...)
	planet.Must(planet.Node(locations[0]).CreateFabric(planet.Ctx(), "demo", api.FabricSpec{Name: "shop"}))
	d := map[string]witness{}
	for i, name := range locations {
		p := witness{planet.Node(name), planet.Fabric(name, "_system"), planet.Fabric(name, "shop")}
		for _, f := range []*fabric.Fabric{p.system, p.shop} {
			if i == 0 {
				makeCollection(t, f, "c")
			}
			testplanet.Await(t, "the collection at "+name, func() bool { _, ok := f.Collection("c"); return ok })
		}
		d[name] = p
	}
	// What locations write into the directory when they start is over.
	for _, p := range d {
		for _, name := range locations {
			testplanet.Await(t, name+" is listed", func() bool { return has(t, p.system, "_locations", name) })
		}
	}
	return d
}

// witness is a location with its copies of the two fabrics.
type witness struct {
	*node.Node
	system, shop *fabric.Fabric
}

func (p witness) deafen(deaf bool) { p.Deafen("demo", "_system", deaf) }

// holds waits until what from wrote last waits for the system fabric, and checks that a document does not show.
func (p witness) holds(t *testing.T, from, key string) {
	t.Helper()
	testplanet.Await(t, key+" waits for the system fabric", func() bool { return p.Waits("demo", "shop")[from] == "system" })
	if has(t, p.shop, "c", key) {
		t.Fatalf("%s shows before what its author had seen of the system fabric", key)
	}
}

// follows waits for a document and checks that what it follows is there.
func (p witness) follows(t *testing.T, key, cause string) {
	t.Helper()
	testplanet.Await(t, "document "+key, func() bool { return has(t, p.shop, "c", key) })
	if !has(t, p.system, "c", cause) {
		t.Fatalf("%s shows, and %s, which its author had seen, does not", key, cause)
	}
}

func TestDataFollowsTheSystemFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := startWitnesses(t, "fra", "syd", "tok")
		fra, syd, tok := d["fra"], d["syd"], d["tok"]

		// What fra itself changed before.
		syd.deafen(true)
		put(t, fra.system, "c", "own", 1)
		put(t, fra.shop, "c", "after-own", 1)
		tok.follows(t, "after-own", "own")
		syd.holds(t, "fra", "after-own")
		// What tok writes having seen that waits as well, though it has nothing to do with the system fabric.
		put(t, tok.shop, "c", "after-after", 1)
		if has(t, syd.shop, "c", "after-after") {
			t.Fatal("an effect shows before its cause")
		}
		syd.deafen(false)
		syd.follows(t, "after-own", "own")
		syd.follows(t, "after-after", "own")

		// What fra had only heard of: a change made at syd, which tok does not hear of.
		tok.deafen(true)
		put(t, syd.system, "c", "heard", 1)
		testplanet.Await(t, "the change at fra", func() bool { return has(t, fra.system, "c", "heard") })
		put(t, fra.shop, "c", "after-heard", 1)
		syd.follows(t, "after-heard", "heard")
		tok.holds(t, "fra", "after-heard")
		tok.deafen(false)
		tok.follows(t, "after-heard", "heard")
		same(t, fra.shop, syd.shop, tok.shop)
		same(t, fra.system, syd.system, tok.system)
	})
}

func TestMarksAreMadeOnlyForChanges(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := startWitnesses(t, "fra", "syd", "tok")
		for name, p := range d { // everybody has marked what there is
			put(t, p.shop, "c", "first-"+name, 1)
		}
		same(t, d["fra"].system, d["syd"].system, d["tok"].system)
		before := d["fra"].system.Seen()
		for i := range int64(5) {
			for name, p := range d {
				put(t, p.shop, "c", "more-"+name, i)
			}
			same(t, d["fra"].shop, d["syd"].shop, d["tok"].shop)
		}
		for name, p := range d {
			if now := p.system.Seen(); !now.Equal(before) {
				t.Fatalf("the idle system fabric went on at %s from %s to %s", name, before, now)
			}
		}

		put(t, d["syd"].system, "c", "change", 1)
		changed := d["syd"].system.Seen()
		for _, p := range d {
			testplanet.Await(t, "the change", func() bool { return p.system.Seen().Dominates(changed) })
		}
		logs := func() (n uint64) {
			for _, p := range d {
				n += p.system.Status().Counters.Commits
			}
			return n
		}
		committed := logs()
		for i := range int64(5) {
			for name, p := range d {
				put(t, p.shop, "c", "still-more-"+name, i)
			}
		}
		if marks := logs() - committed; marks != 2 {
			t.Fatalf("%d marks were made for one change that two locations had not made themselves", marks)
		}
	})
}

// A system fabric that takes no writes stops nobody else's.
func TestCommitsGoOnWithoutTheirMark(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := startWitnesses(t, "fra", "syd")
		fra, syd := d["fra"], d["syd"]
		put(t, syd.system, "c", "change", 1)
		testplanet.Await(t, "the change at fra", func() bool { return has(t, fra.system, "c", "change") })
		fra.system.RefuseWrites("test", "for a test")
		put(t, fra.shop, "c", "unmarked", 1)
		if n := fra.shop.Status().Counters.Unmarked; n == 0 {
			t.Fatal("a commit without its mark is not counted")
		}
		says := func() bool { return strings.Contains(strings.Join(fra.Health().Reasons, " "), "users and permissions") }
		if !says() {
			t.Fatalf("health does not tell of it: %q", fra.Health().Reasons)
		}
		testplanet.Await(t, "the document at syd", func() bool { return has(t, syd.shop, "c", "unmarked") })
		fra.system.AllowWrites("test")
		if says() {
			t.Fatal("health still tells of it")
		}
		put(t, fra.shop, "c", "marked", 1)
		if n := fra.shop.Status().Counters.Unmarked; n != 1 {
			t.Fatalf("%d commits without their mark, want 1", n)
		}
		same(t, fra.shop, syd.shop)
	})
}
