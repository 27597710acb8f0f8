package geo

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

func boxRing(west, south, east, north int) string {
	return fmt.Sprintf("[[%[1]d,%[2]d],[%[3]d,%[2]d],[%[3]d,%[4]d],[%[1]d,%[4]d],[%[1]d,%[2]d]]", west, south, east, north)
}

func TestBandsAroundTheGlobe(t *testing.T) {
	t.Parallel()
	polygon := func(rings string) *Shape { return shape(t, geojson("Polygon", "["+rings+"]")) }
	for _, band := range [][2]int{{-20, 20}, {10, 50}, {-50, -10}, {0, 40}, {-40, 0}, {40, 90}, {-90, -40}, {-30, 90}, {-90, 30}, {-90, 90}} {
		south, north := band[0], band[1]
		middle := (south + north) / 2
		outer, hole := boxRing(-180, south, 180, north), boxRing(10, middle-5, 20, middle+5)
		whole, holed := polygon(outer), polygon(outer+","+hole)
		if got, want := holed.Area(), whole.Area()-polygon(hole).Area(); math.Abs(got/want-1) > 1e-9 {
			t.Errorf("band %v with a hole: area %g, want %g", band, got, want)
		}
		for _, c := range []struct {
			name             string
			other            *Shape
			inWhole, inHoled bool
		}{
			{"a point", shape(t, fmt.Sprintf("[100,%d]", middle)), true, true},
			{"a point in the hole", shape(t, fmt.Sprintf("[15,%d]", middle)), true, false},
			{"the north pole", shape(t, "[0,90]"), north == 90, north == 90},
			{"the south pole", shape(t, "[0,-90]"), south == -90, south == -90},
			{"a box", polygon(boxRing(100, middle, 102, middle+2)), true, true},
			{"a box in the hole", polygon(boxRing(14, middle, 16, middle+2)), true, false},
			{"a box partly in the hole", polygon(boxRing(5, middle, 15, middle+2)), true, false},
			{"a box around the hole", polygon(boxRing(5, middle-8, 25, middle+8)), true, false},
			{"a tall box to the north", polygon(boxRing(100, middle, 102, 85)), north == 90, north == 90},
			{"a tall box to the south", polygon(boxRing(100, -85, 102, middle)), south == -90, south == -90},
			{"a box in the north", polygon(boxRing(100, 80, 102, 85)), north == 90, north == 90},
			{"a box in the south", polygon(boxRing(100, -85, 102, -80)), south == -90, south == -90},
		} {
			if got := whole.Contains(c.other); got != c.inWhole {
				t.Errorf("band %v contains %s: %v", band, c.name, got)
			}
			if got := holed.Contains(c.other); got != c.inHoled {
				t.Errorf("band %v with a hole contains %s: %v", band, c.name, got)
			}
		}
	}
}

// hasEntryIn reports whether a search of an index in these intervals finds one of the entries.
func hasEntryIn(entries []uint64, search []Interval) bool {
	return slices.ContainsFunc(entries, func(cell uint64) bool {
		return slices.ContainsFunc(search, func(i Interval) bool { return i.Lo <= cell && cell <= i.Hi })
	})
}

func TestHolesOfHalfTheGlobeOrMore(t *testing.T) {
	t.Parallel()
	band := func(south, north int) string { return boxRing(-180, south, 180, north) }
	polygon := func(rings ...string) *Shape { return shape(t, geojson("Polygon", "["+strings.Join(rings, ",")+"]")) }
	globe, small := band(-90, 90), boxRing(95, -50, 105, -40)
	for _, rings := range [][]string{
		{globe, band(-30, 90)},
		{globe, band(0, 90)},
		{globe, band(-90, 0)},
		{globe, boxRing(-180, -90, 0, 90)},
		{globe, band(-30, 90), small},
		{globe, small, band(0, 90)},
		{globe, band(-30, 90), band(-90, -60)},
		{globe, band(30, 90), band(-90, -60)},
		{band(-60, 90), band(-30, 90)},
		{band(-60, 90), band(0, 90)},
		{band(-60, 90), band(30, 90)},
		{band(-60, 90), band(-30, 90), small},
		{band(-90, 60), band(-90, 30)},
		{band(-90, 60), band(-90, 0)},
		{band(0, 90), band(30, 90)},
	} {
		s, parts := polygon(rings...), []*Shape{polygon(rings[0])}
		area := parts[0].Area()
		for _, ring := range rings[1:] {
			hole := polygon(ring)
			parts, area = append(parts, hole), area-hole.Area()
		}
		if math.Abs(s.Area()/area-1) > 1e-9 {
			t.Errorf("%s: area %g, want %g", rings, s.Area(), area)
		}
		entries, holding := Entries(s), Holding(s)
		for _, latitude := range []int{-75, -45, -15, 15, 45, 75} {
			for _, longitude := range []int{-100, 20, 100} {
				point := shape(t, fmt.Sprintf("[%d,%d]", longitude, latitude))
				want := parts[0].Contains(point) && !slices.ContainsFunc(parts[1:], func(hole *Shape) bool { return hole.Contains(point) })
				box := polygon(boxRing(longitude, latitude, longitude+1, latitude+1))
				if s.Contains(point) != want || s.Contains(box) != want {
					t.Errorf("%s at %d, %d: contains the point %v and a box %v, want %v", rings, longitude, latitude, s.Contains(point), s.Contains(box), want)
				}
				if want && !(hasEntryIn(entries, Around(point)) && hasEntryIn(Entries(point), holding)) {
					t.Errorf("%s at %d, %d: an index misses the polygon or the point", rings, longitude, latitude)
				}
			}
		}
	}
}

// Validation misses this overlap. Refusing it would orphan the index entries of stored documents.
func TestBandWithAnOverlapKeepsItsEntries(t *testing.T) {
	t.Parallel()
	s := shape(t, geojson("MultiPolygon", "[["+boxRing(-180, 0, 180, 30)+"],["+boxRing(10, 10, 20, 20)+"]]"))
	if got := len(Entries(s)); got != 473 {
		t.Errorf("got %d entries, want 473", got)
	}
	// The same holds for a band with a small hole: shape fails the test if the overlap is refused.
	shape(t, geojson("MultiPolygon", "[["+boxRing(-180, -60, 180, 90)+","+boxRing(-50, 20, -40, 25)+"],["+boxRing(10, 10, 20, 20)+"]]"))
}
