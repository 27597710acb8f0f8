package geo

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// gridShape is a shape made of the faces, edges and vertices of a small grid. Each is identified by twice the coordinates of
// its center, so a face has two odd coordinates and a vertex two even ones. That gives an exact model of what lies on a
// boundary.
type gridShape struct {
	kind  string
	rings [][][][2]int // the rings of each polygon; a line or a point is a single ring
	tiles map[[2]int]bool
}

func (f *gridShape) add(x0, y0, x1, y1 int) {
	for x := min(x0, x1); x <= max(x0, x1); x++ {
		for y := min(y0, y1); y <= max(y0, y1); y++ {
			f.tiles[[2]int{x, y}] = true
		}
	}
}

// rectangle returns a ring of random orientation. It sometimes adds a vertex along one side, where another shape may have a corner.
func rectangle(r *rand.Rand, x0, y0, x1, y1 int) [][2]int {
	ring := [][2]int{{x0, y0}, {x1, y0}, {x1, y1}, {x0, y1}}
	if r.Intn(2) == 0 {
		ring = slices.Insert(ring, 1, [2]int{x0 + 2, y0})
		ring = slices.Compact(ring)
	}
	if r.Intn(2) == 0 {
		slices.Reverse(ring)
	}
	return ring
}

func randomGridShape(r *rand.Rand) gridShape {
	f := gridShape{tiles: map[[2]int]bool{}}
	corner := func() int { return 2 * r.Intn(5) }
	x, y := corner(), corner()
	width, height := 2+2*r.Intn(3), 2+2*r.Intn(3)
	switch r.Intn(7) {
	case 0: // a point, not necessarily on a vertex
		x, y = r.Intn(14), r.Intn(14)
		f.kind, f.rings = "Point", [][][][2]int{{{{x, y}}}}
		f.add(x, y, x, y)
	case 1:
		f.kind = "LineString"
		line := [][2]int{{x, y}, {x + width, y}, {x + width, y + height}}[:2+r.Intn(2)]
		f.add(x, y, x+width, y)
		if len(line) > 2 {
			f.add(x+width, y, x+width, y+height)
		}
		f.rings = [][][][2]int{{line}}
	case 2: // with a hole
		f.kind = "Polygon"
		f.add(x, y, x+8, y+8)
		f.rings = [][][][2]int{{rectangle(r, x, y, x+8, y+8), rectangle(r, x+2, y+2, x+4, y+6)}}
		for i := x + 3; i < x+4; i++ {
			for j := y + 3; j < y+6; j++ {
				delete(f.tiles, [2]int{i, j})
			}
		}
	case 3: // an L shape
		f.kind = "Polygon"
		f.add(x, y, x+width+2, y+2)
		f.add(x, y, x+2, y+height+2)
		f.rings = [][][][2]int{{{{x, y}, {x + width + 2, y}, {x + width + 2, y + 2}, {x + 2, y + 2}, {x + 2, y + height + 2}, {x, y + height + 2}}}}
	case 4: // two rectangles that share all or part of a side
		f.kind = "MultiPolygon"
		down := 2 * r.Intn(2)
		f.add(x, y, x+width, y+height)
		f.add(x+width, y-down, x+width+4, y+height)
		f.rings = [][][][2]int{{rectangle(r, x, y, x+width, y+height)}, {rectangle(r, x+width, y-down, x+width+4, y+height)}}
	default:
		f.kind = "Polygon"
		f.add(x, y, x+width, y+height)
		f.rings = [][][][2]int{{rectangle(r, x, y, x+width, y+height)}}
	}
	return f
}

func (f gridShape) shape(t *testing.T, at Point) *Shape {
	t.Helper()
	position := func(p [2]int) string {
		lon := at.Longitude + float64(p[0])/1e4
		if lon > 180 {
			lon -= 360
		}
		return fmt.Sprintf("[%.9f,%.9f]", lon, at.Latitude+float64(p[1])/1e4)
	}
	list := func(ring [][2]int) string {
		var parts []string
		for _, p := range ring {
			parts = append(parts, position(p))
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	switch f.kind {
	case "Point":
		return shape(t, position(f.rings[0][0][0]))
	case "LineString":
		return shape(t, geojson(f.kind, list(f.rings[0][0])))
	}
	var polygons []string
	for _, rings := range f.rings {
		var parts []string
		for _, ring := range rings {
			parts = append(parts, list(append(slices.Clone(ring), ring[0])))
		}
		polygons = append(polygons, "["+strings.Join(parts, ",")+"]")
	}
	if f.kind == "Polygon" {
		return shape(t, geojson(f.kind, polygons[0]))
	}
	return shape(t, geojson(f.kind, "["+strings.Join(polygons, ",")+"]"))
}

// TestBoundaries checks Contains and Intersects on shapes whose vertices and edges coincide. A shape includes its boundary.
func TestBoundaries(t *testing.T) {
	t.Parallel()
	places := append([]Point{{8, 50}, {179.9995, -33}, {-180, 10}, {0, -0.0005}}, patches...)
	contained, touched := 0, 0
	seeds := testsize.Of(1500, 6000)
	for seed := range int64(seeds) {
		r := rand.New(rand.NewSource(seed))
		at := places[r.Intn(len(places))]
		f, o := randomGridShape(r), randomGridShape(r)
		contains, intersects := true, false
		for tile := range o.tiles {
			contains, intersects = contains && f.tiles[tile], intersects || f.tiles[tile]
		}
		a, b := f.shape(t, at), o.shape(t, at)
		if got := a.Contains(b); got != contains {
			t.Fatalf("seed %d at %v: %v contains %v: %v, want %v", seed, at, f.rings, o.rings, got, contains)
		}
		if a.Intersects(b) != intersects || b.Intersects(a) != intersects {
			t.Fatalf("seed %d at %v: %v intersects %v: %v and %v, want %v", seed, at, f.rings, o.rings, a.Intersects(b), b.Intersects(a), intersects)
		}
		if !a.Contains(a) || !a.Equal(a) {
			t.Fatalf("seed %d at %v: %v does not contain or equal itself", seed, at, f.rings)
		}
		found(t, seed, a, b) // checks that an index lookup finds related shapes
		if contains {
			contained++
		}
		if intersects {
			touched++
		}
	}
	if contained < seeds/30 || touched < seeds/6 {
		t.Fatalf("only %d contained and %d touched", contained, touched)
	}
}

// TestAroundTheGlobe checks polygons that span all longitudes, or reach from pole to pole.
func TestAroundTheGlobe(t *testing.T) {
	t.Parallel()
	const globe = 4 * 3.141592653589793 * EarthRadius * EarthRadius
	for _, c := range []struct {
		name, ring       string
		in, out          []string
		share, tolerance float64 // fractions of the globe's area
	}{
		{"a band", `[[-180,-20],[180,-20],[180,-10],[-180,-10],[-180,-20]]`,
			[]string{`[100,-15]`, `[0,-15]`, `[180,-15]`, `[-180,-15]`, `[-180,-20]`, `[180,-10]`, `[7.5,-20]`}, []string{`[100,-9]`, `[100,-21]`, `[0,15]`, `[0,90]`, `[0,-90]`}, 0.0842, 0.001},
		{"a band, clockwise", `[[-180,-20],[-180,-10],[180,-10],[180,-20],[-180,-20]]`, []string{`[100,-15]`, `[180,-15]`}, []string{`[100,15]`, `[0,-90]`}, 0.0842, 0.001},
		{"a band with positions between", `[[-180,-20],[-90,-20],[0,-20],[90,-20],[180,-20],[180,-10],[90,-10],[0,-10],[-90,-10],[-180,-10],[-180,-20]]`,
			[]string{`[100,-15]`, `[180,-15]`}, []string{`[100,15]`, `[0,-90]`}, 0.0842, 0.001},
		{"the north", `[[-180,60],[180,60],[180,90],[-180,90],[-180,60]]`, []string{`[0,90]`, `[50,61]`, `[180,75]`, `[-180,60]`}, []string{`[50,59]`, `[0,-90]`}, 0.067, 0.001},
		{"the south", `[[-180,-90],[180,-90],[180,-60],[-180,-60],[-180,-90]]`, []string{`[0,-90]`, `[50,-61]`, `[180,-75]`}, []string{`[50,-59]`, `[0,90]`}, 0.067, 0.001},
		{"the northern half", `[[-180,0],[180,0],[180,90],[-180,90],[-180,0]]`, []string{`[0,90]`, `[0,0]`, `[180,0.1]`, `[33,45]`}, []string{`[33,-1]`, `[0,-90]`}, 0.5, 1e-6},
		{"the eastern half", `[[0,-90],[180,-90],[180,90],[0,90],[0,-90]]`, []string{`[0,90]`, `[0,0]`, `[180,0]`, `[90,5]`}, []string{`[-90,5]`, `[-1,0]`}, 0.5, 1e-6},
		{"all", `[[-180,-90],[180,-90],[180,90],[-180,90],[-180,-90]]`, []string{`[0,90]`, `[0,0]`, `[180,0]`, `[-90,5]`, `[0,-90]`}, nil, 1, 1e-9},
	} {
		s := shape(t, geojson("Polygon", "["+c.ring+"]"))
		if got := s.Area() / globe; got < c.share-c.tolerance || got > c.share+c.tolerance {
			t.Errorf("%s is %v of the globe, want %v", c.name, got, c.share)
		}
		if got := s.EllipsoidArea() / 510_065_621_724_000; got < c.share-c.tolerance-0.001 || got > c.share+c.tolerance+0.001 {
			t.Errorf("%s is %v of the ellipsoid, want %v", c.name, got, c.share)
		}
		for i, list := range [][]string{c.in, c.out} {
			for _, text := range list {
				p := shape(t, text)
				if want := i == 0; s.Contains(p) != want || s.Intersects(p) != want || p.Intersects(s) != want {
					t.Errorf("%s and %s: contains %v, intersects %v, want %v", c.name, text, s.Contains(p), s.Intersects(p), want)
				}
				found(t, 0, s, p)
				if s.Contains(p) && !met(Entries(s), Around(p)) {
					t.Errorf("%s is not found around %s", c.name, text)
				}
			}
		}
		if !s.Equal(s) || !s.Contains(s) || !s.Intersects(s) || !s.Centroid().Valid() {
			t.Errorf("%s: equal to itself %v, contains itself %v, intersects itself %v, centroid %v", c.name, s.Equal(s), s.Contains(s), s.Intersects(s), s.Centroid())
		}
	}
}
