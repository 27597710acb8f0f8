package geo

import (
	"math"
	"testing"
)

func TestTouchesOverlapsAndGap(t *testing.T) {
	t.Parallel()
	square, line := geojson("Polygon", `[[[0,0],[2,0],[2,2],[0,2],[0,0]]]`), geojson("LineString", `[[0,0],[4,0]]`)
	for _, c := range []struct {
		a, b              string
		touches, overlaps bool
		degrees           float64
	}{
		{square, `[0,1]`, true, false, 0},
		{square, `[1,1]`, false, false, 0},
		{square, `[1,-1]`, false, false, 1},
		{square, square, false, false, 0},
		{square, geojson("Polygon", `[[[2,0],[4,0],[4,2],[2,2],[2,0]]]`), true, false, 0},
		{square, geojson("Polygon", `[[[1,1],[4,1],[4,3],[1,1]]]`), false, true, 0},
		{square, geojson("Polygon", `[[[0.5,0.5],[1,0.5],[1,1],[0.5,0.5]]]`), false, false, 0},
		{square, geojson("Polygon", `[[[1,-2],[2,-3],[0,-3],[1,-2]]]`), false, false, 2},
		{square, line, true, false, 0},
		{square, geojson("LineString", `[[-1,1],[3,1]]`), false, false, 0},
		{line, `[4,0]`, true, false, 0},
		{line, `[1,0]`, false, false, 0},
		{line, geojson("LineString", `[[1,0],[1,1]]`), true, false, 0},
		{line, geojson("LineString", `[[1,-1],[1,1]]`), false, false, 0},
		{line, geojson("LineString", `[[3,0],[6,0]]`), false, true, 0},
		{line, geojson("LineString", `[[4,0],[6,0]]`), true, false, 0},
		{geojson("MultiPoint", `[[1,2],[3,4]]`), geojson("MultiPoint", `[[3,4],[5,6]]`), false, true, 0},
	} {
		for _, pair := range [][2]string{{c.a, c.b}, {c.b, c.a}} {
			a, b := shape(t, pair[0]), shape(t, pair[1])
			if degrees := a.Gap(b) / Farthest * 180; a.Touches(b) != c.touches || a.Overlaps(b) != c.overlaps || math.Abs(degrees-c.degrees) > 1e-6 {
				t.Errorf("%s: touches %v, overlaps %v, %v degrees apart", pair, a.Touches(b), a.Overlaps(b), degrees)
			}
		}
	}
}
