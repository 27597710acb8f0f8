package listing_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/value"
)

// TestIdentities lets a location rejoin a fabric until it runs out of origins (replica ids). No origin is assigned twice, even
// if the location gets a new origin in the system fabric.
func TestIdentities(t *testing.T) {
	t.Parallel()
	assigned := map[clock.Origin]bool{}
	for _, system := range []clock.Origin{3, clock.OriginOf(0, 4), clock.OriginOf(1, 3)} {
		n := 0
		for last := listing.Identity(system, 0); last != 0; last = listing.Identity(system, last) {
			if assigned[last] {
				t.Fatalf("%s is given twice", last)
			}
			assigned[last] = true
			n++
		}
		if n != 256 {
			t.Errorf("origin %s: %d identities, want 256", system, n)
		}
	}
}

// TestConcurrentCreationSurvivesDrop merges the drop of a fabric with a concurrent creation, which must survive. A listing is the
// fabric's replicated catalog entry. Each location that creates the fabric adds itself as a founder, and a drop cancels only
// the founders that it has seen, as in an observed-remove set. The fabric exists while a founder is left.
func TestConcurrentCreationSurvivesDrop(t *testing.T) {
	t.Parallel()
	key := listing.Key("demo", "shop", 1)
	create := func(o clock.Origin, name string) listing.Listing {
		return listing.Listing{Key: key, Tenant: "demo", Name: "shop", Anchor: name, Locations: map[string]bool{name: true}, Founders: map[clock.Origin]string{o: name}}
	}
	fra, syd := create(1, "fra"), create(2, "syd")
	dropped := value.MergePatch(fra.Document(), fra.Drop(), false, true)
	if l := listing.Of(key, dropped); l.Lives() || l.Generation() != 1 || l.ID != key {
		t.Errorf("after the drop: %+v", l)
	}
	both := listing.Of(key, value.MergePatch(dropped, syd.Document(), false, true))
	if got := both.LiveFounders(); !both.Lives() || len(got) != 1 || got[0] != 2 || !both.Locations["syd"] {
		t.Errorf("with the other creation: %+v", both)
	}
	if l := listing.Of("demo:shop", value.Object(value.Member{Name: "tenant", Value: value.String("demo")}, value.Member{Name: "name", Value: value.String("shop")},
		value.Member{Name: "id", Value: value.String("demo:shop:17")})); !l.Lives() || l.Generation() != 0 || l.ID != "demo:shop:17" {
		t.Errorf("a listing written by an earlier version: %+v", l)
	}
}
