package geo

import (
	"fmt"
	"math"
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

// Validation misses this overlap. Refusing it would orphan the index entries of stored documents.
func TestBandWithAnOverlapKeepsItsEntries(t *testing.T) {
	t.Parallel()
	s := shape(t, geojson("MultiPolygon", "[["+boxRing(-180, 0, 180, 30)+"],["+boxRing(10, 10, 20, 20)+"]]"))
	if got := len(Entries(s)); got != 473 {
		t.Errorf("got %d entries, want 473", got)
	}
}
