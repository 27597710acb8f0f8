package node_test

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// evictCreator takes the location that created the planet out of it, at another one, which it is to find out.
func evictCreator(t *testing.T, creator, other *node.Node) clock.Origin {
	t.Helper()
	name := other.Local().Name
	f, err := creator.Fabric("demo", "_system")
	if err != nil {
		t.Fatal(err)
	}
	before := f.Status().Self
	if err := moveAnchorVia(t, other, "_system", name); err != nil {
		t.Fatal(err)
	}
	testplanet.Await(t, "the new anchor", func() bool { return anchorAt(t, other, "_system") == name })
	if err := other.Evict(testplanet.Ctx(t), "demo", "", creator.Local().Name); err != nil {
		t.Fatal(err)
	}
	return before
}

func TestEvictedCreatorOfADevPlanetComesBack(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		d := testplanet.NewDev(t, "fra,syd,tok", dir)
		d.Fabric("tok", "_system")
		makeCollection(t, d.Fabric("syd", "_system"), "c")
		before := evictCreator(t, d.Node("fra"), d.Node("syd"))
		testplanet.Await(t, "the creator stops", func() bool { return d.Node("fra") == nil })
		put(t, d.Fabric("syd", "_system"), "c", "meanwhile", 1)
		d.Stop()
		d = testplanet.NewDev(t, "fra,syd,tok", dir)
		fra, syd := d.Fabric("fra", "_system"), d.Fabric("syd", "_system")
		if fra.Status().Self == before || d.APIKey() != key {
			t.Errorf("fra is %s as before, the key %s", fra.Status().Self, d.APIKey())
		}
		testplanet.Await(t, "what was written meanwhile at fra", func() bool { return has(t, fra, "c", "meanwhile") })
		put(t, fra, "c", "after", 2)
		testplanet.Await(t, "what fra wrote after", func() bool { return has(t, syd, "c", "after") })
		same(t, fra, syd, d.Fabric("tok", "_system"))
	})
}

func TestEvictedCreatorComesBack(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		p.Fabric("tok", "_system")
		before := evictCreator(t, p.Node("fra"), p.Node("syd"))
		if err := ends(t, "fra", p.Node("fra").Failed()); !errors.Is(err, node.ErrEvicted) {
			t.Errorf("fra ended with %v", err)
		}
		p.Restart("fra") // its configuration still says that it creates the planet
		fra := p.Fabric("fra", "_system")
		if fra.Status().Self == before {
			t.Error("fra goes on as the incarnation that was evicted")
		}
		makeCollection(t, fra, "c")
		p.Await("what fra made at tok", func() bool { _, ok := p.Fabric("tok", "_system").Collection("c"); return ok })
		same(t, fra, p.Fabric("syd", "_system"), p.Fabric("tok", "_system"))
	})
}
