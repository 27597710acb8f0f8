package geo

import (
	"fmt"
	"math/rand"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

func TestRectangle(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b    Point
		in, out []string
	}{
		{Point{0, 0}, Point{10, 10}, []string{`[0,0]`, `[10,10]`, `[0,10]`, `[5,10]`, `[5,5]`, geojson("Polygon", `[[[0,0],[10,0],[10,10],[0,10],[0,0]]]`), geojson("MultiPoint", `[[1,1],[10,0]]`)},
			[]string{`[5,10.01]`, `[-0.01,5]`, `[180,5]`, geojson("LineString", `[[5,5],[11,5]]`), geojson("MultiPoint", `[[1,1],[10,-1]]`)}},
		{Point{10, 10}, Point{0, 0}, []string{`[0,0]`, `[5,5]`}, []string{`[11,5]`, `[-170,5]`}},
		{Point{-50, 20}, Point{50, 30}, []string{`[0,20]`, `[0,30]`, `[-50,25]`}, []string{`[0,19.9]`, `[0,31]`}}, // the great circle between the southern corners reaches latitude 29
		{Point{-100, -5}, Point{100, 5}, []string{`[0,0]`, `[99,5]`}, []string{`[180,0]`, `[101,0]`}},
		{Point{170, -5}, Point{-170, 5}, []string{`[180,0]`, `[-180,0]`, `[-175,5]`}, []string{`[0,0]`, `[169,0]`}},
		{Point{-180, -20}, Point{180, -10}, []string{`[100,-15]`, `[180,-15]`, `[0,-10]`}, []string{`[100,15]`, `[0,-90]`}},
		{Point{90, 80}, Point{120, 90}, []string{`[100,85]`, `[0,90]`, `[-50,90]`}, []string{`[0,89]`, `[100,79]`}},
		{Point{7, 7}, Point{7, 7}, []string{`[7,7]`}, []string{`[7,7.001]`}},
	} {
		r, err := NewRectangle(c.a, c.b)
		if err != nil {
			t.Fatal(err)
		}
		for i, list := range [][]string{c.in, c.out} {
			for _, text := range list {
				if got := r.Contains(shape(t, text)); got != (i == 0) {
					t.Errorf("%v to %v contains %s: %v", c.a, c.b, text, got)
				}
				checkRectangle(t, r, shape(t, text))
			}
		}
	}
	if _, err := NewRectangle(Point{0, 0}, Point{0, 91}); err == nil {
		t.Error("a corner at latitude 91 is accepted")
	}
}

// checkRectangle checks that if r contains s, an index entry of s lies in the intervals that a search for r scans.
func checkRectangle(t *testing.T, r Rectangle, s *Shape) {
	t.Helper()
	if r.Contains(s) && (!met(Entries(s), r.Intervals(false)) || s.Kind() == KindPoint && !met(Entries(s), r.Intervals(true))) {
		t.Errorf("%+v contains a %s at %v, but an index search misses it", r, s.Kind(), s.Centroid())
	}
}

// TestRectangleIntervalsCoverContainedShapes checks that an index search finds shapes inside random rectangles and on their boundaries.
func TestRectangleIntervalsCoverContainedShapes(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewSource(1))
	for range testsize.Of(125, 500) {
		corner := func() Point { return Point{float64(r.Intn(13)*30 - 180), float64(r.Intn(7)*30 - 90)} }
		a, b := corner(), corner()
		if r.Intn(2) == 0 {
			b = Point{min(180, a.Longitude+r.Float64()), min(90, a.Latitude+r.Float64())}
		}
		rect, err := NewRectangle(a, b)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range []Point{a, b, {a.Longitude, b.Latitude}, {b.Longitude, a.Latitude}} {
			s := shape(t, fmt.Sprintf("[%v,%v]", p.Longitude, p.Latitude))
			if !rect.Contains(s) {
				t.Fatalf("%v to %v does not contain %v", a, b, p)
			}
			checkRectangle(t, rect, s)
		}
		checkRectangle(t, rect, shape(t, fmt.Sprintf(`{"type":"LineString","coordinates":[[%v,%v],[%v,%v]]}`, a.Longitude, a.Latitude, b.Longitude+1e-9-2e-9*max(0, b.Longitude/180), b.Latitude*0.999999)))
	}
}
