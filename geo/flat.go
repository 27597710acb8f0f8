package geo

import (
	"math"
	"slices"

	"github.com/golang/geo/s2"
)

// The edges of a GeoJSON ring are normally read as geodesics. That fails for a ring such as the bounding box of a world map, whose
// corners all lie on the poles. This file reads such rings as drawn on a flat map, and converts them to S2 loops.

// spansHalfMap reports whether the longitudes of a ring, as written, span at least 180 degrees.
func spansHalfMap(ring []Point) bool {
	west, east := ring[0].Longitude, ring[0].Longitude
	for _, p := range ring {
		west, east = min(west, p.Longitude), max(east, p.Longitude)
	}
	return east-west >= 180
}

// areaTolerance is by how many steradians the area of a hemisphere may differ from half of the globe: about 0.04 square
// kilometres of the Earth.
const areaTolerance = 1e-9

// coversHalfGlobe reports whether a hole, which has one loop, encloses half of the globe or more.
func coversHalfGlobe(hole ring) bool { return hole.loops[0].Area() > 2*math.Pi-areaTolerance }

// isAmbiguous reports whether a loop has no smaller side: it encloses nothing (an area below the constant smallest), or half of
// the globe.
func isAmbiguous(loop *s2.Loop) bool {
	area := loop.Area()
	return area < smallest || 4*math.Pi-area < smallest || math.Abs(area-2*math.Pi) < areaTolerance
}

// planarLoops interprets a ring on a flat map from longitude -180 to 180, where edges are straight lines. This is the
// intended meaning of a ring that goes around the globe, around half of it, or along the edge of the map to a pole: as
// geodesics, its edges would enclose nothing or two equal halves. The interior is to the left of the loops. The result is
// empty if the ring has no area on the map either.
func (r *reader) planarLoops(ring []Point, where string) ([]*s2.Loop, error) {
	area := 0.0
	for i, p := range ring[1:] {
		area += ring[i].Longitude*p.Latitude - p.Longitude*ring[i].Latitude
	}
	if area == 0 || ring[0] != ring[len(ring)-1] {
		return nil, nil
	}
	if area < 0 {
		ring = slices.Clone(ring)
		slices.Reverse(ring)
	}
	points, err := r.densify(ring, where)
	if err != nil {
		return nil, err
	}
	// The two edges of the map are one line on the globe, so a segment that runs up one and down the other cancels out.
	edges := map[s2.Edge]bool{}
	for i, p := range points[1:] {
		if e := (s2.Edge{V0: points[i], V1: p}); edges[e.Reversed()] {
			delete(edges, e.Reversed())
		} else if e.V0 != e.V1 {
			edges[e] = true
		}
	}
	return loopsOf(points, edges), nil
}

// loopsOf joins edges into loops, in the order of their points. It returns the whole globe if there are no edges, and nil if
// they do not form disjoint loops.
func loopsOf(points []s2.Point, edges map[s2.Edge]bool) (out []*s2.Loop) {
	if len(edges) == 0 {
		return []*s2.Loop{s2.FullLoop()}
	}
	next := map[s2.Point]s2.Point{}
	for e := range edges {
		next[e.V0] = e.V1
	}
	if len(next) < len(edges) {
		return nil
	}
	for _, start := range points {
		var loop []s2.Point
		for at := start; ; {
			to, ok := next[at]
			if !ok {
				break
			}
			delete(next, at)
			loop, at = append(loop, at), to
		}
		if len(loop) > 2 {
			out = append(out, s2.LoopFromPoints(loop))
		}
	}
	return out
}

// densify adds points to a ring so that its edges are straight on the map: one per degree of longitude, and on each edge
// of the map the vertices of the opposite edge, so that the two match.
func (r *reader) densify(ring []Point, where string) ([]s2.Point, error) {
	edgeLatitudes := []float64{0}
	for _, p := range ring {
		if math.Abs(p.Longitude) == 180 {
			edgeLatitudes = append(edgeLatitudes, p.Latitude)
		}
	}
	slices.Sort(edgeLatitudes)
	edgeLatitudes = slices.Compact(edgeLatitudes)
	out := []s2.Point{ring[0].sphere()}
	for i, to := range ring[1:] {
		from := ring[i]
		if from.Longitude == to.Longitude {
			latitudes := edgeLatitudes
			if math.Abs(to.Longitude) != 180 {
				latitudes = []float64{0} // the shortest path between the poles is ambiguous
			}
			if from.Latitude > to.Latitude {
				latitudes = slices.Clone(latitudes)
				slices.Reverse(latitudes)
			}
			for _, latitude := range latitudes {
				if low, high := min(from.Latitude, to.Latitude), max(from.Latitude, to.Latitude); latitude > low && latitude < high {
					out = append(out, Point{to.Longitude, latitude}.sphere())
				}
			}
		}
		steps := math.Ceil(math.Abs(to.Longitude - from.Longitude))
		if r.left -= int(steps) + len(edgeLatitudes); r.left < 0 { // r.left is the remaining budget of vertices
			return nil, wrong(where, "the shape has more than %d positions, counting one per degree of longitude", maxVertices)
		}
		for k := 1.0; k < steps; k++ {
			part := k / steps
			out = append(out, Point{from.Longitude + part*(to.Longitude-from.Longitude), from.Latitude + part*(to.Latitude-from.Latitude)}.sphere())
		}
		out = append(out, to.sphere())
	}
	return out, nil
}

// orientedPolygons builds polygons from rings of which some come from planarLoops. The rings after the first are holes.
func orientedPolygons(rings []ring) []*s2.Polygon {
	// Validation has queried the loops, so inverting them loses their edge index (see reindex). With a large hole, S2 then
	// nests them wrongly. Other polygons keep their loops: with new ones, validation would refuse overlapping MultiPolygons
	// that stored documents may hold.
	renew := slices.ContainsFunc(rings[1:], coversHalfGlobe)
	var loops []*s2.Loop
	for i, ring := range rings {
		for _, loop := range ring.loops {
			if loop.IsFull() {
				continue // a full loop has no boundary
			}
			if renew {
				loop = s2.LoopFromPoints(loop.Vertices())
			}
			if i > 0 {
				loop.Invert()
			}
			loops = append(loops, loop)
		}
	}
	switch len(loops) {
	case 0:
		return hemispheres()
	case 1:
		return []*s2.Polygon{s2.PolygonFromLoops(loops)}
	}
	return []*s2.Polygon{s2.PolygonFromOrientedLoops(loops)}
}

// reindex rebuilds the polygons from new loops. S2 leaves the edge index of a loop empty if the loop is inverted after a
// query, which both orientedPolygons and S2's PolygonFromOrientedLoops do. Comparisons of polygons then miss that loop.
//
// It runs after the shape is validated and has its centroid: both decide stored index entries, which change only with the
// version of the index.
func (s *Shape) reindex() {
	for i, p := range s.polygons {
		loops := make([]*s2.Loop, p.NumLoops())
		for j, loop := range p.Loops() {
			loops[j] = s2.LoopFromPoints(loop.Vertices())
		}
		s.polygons[i] = s2.PolygonFromLoops(loops)
	}
	s.near = newStrip(s.polygons) // the edges with their bounding boxes
}

// hemispheres returns the whole globe as two polygons, because a polygon without edges does not support queries about
// cells.
func hemispheres() []*s2.Polygon {
	equator := spheres([]Point{{0, 0}, {90, 0}, {180, 0}, {-90, 0}})
	north := s2.LoopFromPoints(slices.Clone(equator))
	slices.Reverse(equator)
	return []*s2.Polygon{s2.PolygonFromLoops([]*s2.Loop{north}), s2.PolygonFromLoops([]*s2.Loop{s2.LoopFromPoints(equator)})}
}
