package listing

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// storedRegion is the stored catalog entry of the region eu, a geo-partition of the fabric shop. "founders" lists the locations
// that created it, by replica id, and "anchor" names its membership coordinator. "parents" binds it to the shop that replica 2
// created. Its policy lets locations outside the region read only aggregates, grouped by the field c.a.
const storedRegion = `{"anchor":"fra","founders":{"00000001":"fra"},"id":"demo:shop.eu:g1","locations":{"fra":true},"name":"shop.eu",
	"parents":{"00000001":"demo:shop:g1 00000002"},"policies":{"00000000000000aa":{"outside":"aggregates","public":["c.a"],"v":1}},"tenant":"demo"}`

func regionWith(t *testing.T, patches ...value.Value) Listing {
	t.Helper()
	doc, err := value.Parse([]byte(storedRegion), value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	for _, patch := range patches {
		doc = value.MergePatch(doc, patch, false, true)
	}
	return Of("demo:shop.eu:g1", doc)
}

// Concurrent changes to what may leave a region merge to the strictest policy and the intersection of the public fields.
func TestConcurrentPoliciesExposeTheLeast(t *testing.T) {
	t.Parallel()
	open := regionWith(t).ExposurePatch(Exposure{region.Forward, []string{"c.a", "c.b"}}, 1)
	strict := regionWith(t).ExposurePatch(Exposure{region.Aggregates, []string{"c.b", "c.c"}}, 2)
	later := regionWith(t, open, strict).ExposurePatch(Exposure{Outside: region.Forward}, 3)
	future := value.Lazy([]byte(`{"policies":{"x":{"outside":"forward","v":2}}}`))
	for want, patches := range map[string][]value.Value{"{aggregates [c.a]}": nil, "{forward [c.a c.b]}": {open},
		"{aggregates [c.b]}": {strict, open}, "{forward []}": {open, strict, later}, "{refuse []}": {future}} {
		if got := fmt.Sprint(regionWith(t, patches...).Exposure()); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// A region exists only as long as the creation of its parent that it is bound to, here the one by replica 2. A concurrent
// creation by replica 3 does not affect it. Once the creation by 2 is dropped, the region is gone, even though the parent still
// exists through 3. A later fabric of the same name, whose id ends in g2, does not inherit the region either.
func TestRegionEndsWithItsParent(t *testing.T) {
	t.Parallel()
	founders := map[clock.Origin]string{2: "fra", 3: "syd"}
	for name, c := range map[string]struct {
		parent Listing
		lives  bool
	}{
		"another founder": {Listing{ID: "demo:shop:g1", Founders: founders}, true},
		"created again":   {Listing{ID: "demo:shop:g1", Founders: founders, Dropped: map[clock.Origin]bool{2: true}}, false},
		"next generation": {Listing{ID: "demo:shop:g2", Founders: founders}, false},
		"missing":         {},
	} {
		l := regionWith(t)
		if l.Inherit(c.parent); l.Lives() != c.lives {
			t.Errorf("%s: lives is %t", name, l.Lives())
		}
	}
}
