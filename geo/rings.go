package geo

import (
	"sort"
	"strconv"

	"github.com/golang/geo/s2"

	"github.com/selvedge-db/selvedge/value"
)

// maxRings bounds the rings of one polygon, whose order is found by comparing all of them.
const maxRings = 10_000

// ring is one ring of a polygon: as a rule one loop, several when it goes around the globe.
type ring struct {
	loops []*s2.Loop
	flat  bool // the inside is to the left of the loops; else it is the smaller part of the globe
}

// polygon reads an outer ring and its holes.
func (r *reader) polygon(s *Shape, v value.Value, where string) error {
	if v.Kind() != value.KindArray || v.Len() == 0 {
		return wrong(where, "want an array of rings, the outer one first")
	}
	if v.Len() > maxRings {
		return wrong(where, "the polygon has more than %d rings", maxRings)
	}
	rings := make([]ring, v.Len())
	for i, item := range v.Items() {
		var err error
		at := where + "[" + strconv.Itoa(i) + "]"
		if rings[i], err = r.ring(item, at); err != nil {
			return err
		}
		if i > 0 && len(rings[i].loops) > 1 {
			return wrong(at, "the hole goes all around the globe: want a MultiPolygon of what is on either side of it")
		}
	}
	if err := untangled(rings, where); err != nil {
		return err
	}
	flat := false
	for i, ring := range rings {
		for _, loop := range ring.loops {
			if !ring.flat {
				loop.Normalize()
			}
			if loop.Area() < smallest {
				return wrong(where+"["+strconv.Itoa(i)+"]", "the ring encloses nothing")
			}
		}
		flat = flat || ring.flat
	}
	if err := nested(rings, where); err != nil {
		return err
	}
	if flat {
		r.flat = true
		s.polygons = append(s.polygons, orientedPolygons(rings)...)
		return nil
	}
	loops := make([]*s2.Loop, len(rings))
	for i := range rings {
		loops[i] = rings[i].loops[0]
	}
	s.polygons = append(s.polygons, s2.PolygonFromLoops(loops))
	return nil
}

// smallest is the area of a polygon, on a sphere of radius 1, that still encloses something: less than a square millimetre
// means that all lies on one line.
const smallest = 1e-20

// tooMany says that a shape is not worth the time that it would take.
func tooMany(where string) error {
	return wrong(where, "too many edges lie above each other: want fewer than %d pairs that need to be compared", maxPairs)
}

// untangled refuses rings that cross themselves or each other.
func untangled(rings []ring, where string) (err error) {
	type place struct {
		ring, at int
		edge     s2.Edge
	}
	var places []place
	var boxes []box
	for i, ring := range rings {
		for _, l := range ring.loops {
			for at := range l.NumEdges() {
				places, boxes = append(places, place{i, at, l.Edge(at)}), append(boxes, edgeBox(l.Edge(at)))
			}
		}
	}
	ok := pairs(boxes, func(i, j int) bool {
		p, q := places[min(i, j)], places[max(i, j)]
		if !cross(p.edge, q.edge) {
			return true
		}
		at := where + "[" + strconv.Itoa(q.ring) + "]"
		if err = wrong(at, "the ring crosses ring %d", p.ring); p.ring == q.ring {
			err = wrong(at, "the edges from position %d and from position %d meet: a ring must not cross or touch itself", p.at, q.at)
		}
		return false
	})
	if !ok {
		return tooMany(where)
	}
	return err
}

// nested refuses holes that do not lie in the outer ring, and such that overlap. The rings do not cross.
func nested(rings []ring, where string) (err error) {
	boxes := make([]box, len(rings)-1)
	for i, hole := range rings[1:] {
		for _, outer := range rings[0].loops {
			if !encloses(outer, hole.loops[0]) {
				return wrong(where+"["+strconv.Itoa(i+1)+"]", "the hole does not lie within the outer ring")
			}
		}
		boxes[i] = rectBox(hole.loops[0].RectBound())
	}
	ok := pairs(boxes, func(i, j int) bool {
		i, j = min(i, j)+1, max(i, j)+1
		if one, two := rings[i].loops[0], rings[j].loops[0]; encloses(one, two) || encloses(two, one) {
			err = wrong(where+"["+strconv.Itoa(j)+"]", "the hole overlaps hole %d", i)
		}
		return err == nil
	})
	if !ok {
		return tooMany(where)
	}
	return err
}

// ring reads one ring, which says its first position again at the end.
func (r *reader) ring(v value.Value, where string) (ring, error) {
	places, err := r.places(v, where, 4)
	if err != nil {
		return ring{}, err
	}
	loop, err := shortest(places, where)
	if spansHalfMap(places) && (err != nil || isAmbiguous(loop)) {
		loops, flatErr := r.planarLoops(places, where)
		if flatErr != nil || loops != nil {
			return ring{loops, true}, flatErr
		}
	}
	return ring{loops: []*s2.Loop{loop}}, err
}

// shortest makes a loop whose edges are the shortest ways between positions.
func shortest(places []Point, where string) (*s2.Loop, error) {
	points := spheres(places)
	if points[0] != points[len(points)-1] {
		return nil, wrong(where, "the ring is not closed: want its last position to equal the first")
	}
	points = withoutRepeats(points)
	points = points[:len(points)-1]
	if len(points) < 3 {
		return nil, wrong(where, "the ring has %d positions that differ: want at least 3", len(points))
	}
	if i := opposite(points, true); i >= 0 {
		return nil, wrong(where+"["+strconv.Itoa(i)+"]", "the next position lies opposite on the globe: put one between them")
	}
	if i, j := repeated(points); i >= 0 {
		return nil, wrong(where, "the ring meets itself at positions %d and %d: it must not cross or touch itself", i, j)
	}
	return s2.LoopFromPoints(points), nil
}

// repeated finds a vertex that comes twice.
func repeated(points []s2.Point) (int, int) {
	order := make([]int, len(points))
	for i := range order {
		order[i] = i
	}
	sort.Slice(order, func(a, b int) bool { return points[order[a]].Cmp(points[order[b]].Vector) < 0 })
	for i := 1; i < len(order); i++ {
		if points[order[i]] == points[order[i-1]] {
			return min(order[i], order[i-1]), max(order[i], order[i-1])
		}
	}
	return -1, -1
}

// encloses says whether a ring lies in another, when they do not cross. They may touch at vertices.
func encloses(outer, inner *s2.Loop) bool { return outer.Contains(inner) }

// apart refuses polygons that overlap.
func apart(polygons []*s2.Polygon) (err error) {
	boxes, strips := make([]box, len(polygons)), make([]*strip, len(polygons))
	boundary := func(i int) *strip {
		if strips[i] == nil {
			strips[i] = newStrip(polygons[i : i+1])
		}
		return strips[i]
	}
	for i, p := range polygons {
		boxes[i] = rectBox(p.RectBound())
	}
	ok := pairs(boxes, func(i, j int) bool {
		i, j = min(i, j), max(i, j)
		if p, q := polygons[i], polygons[j]; p.RectBound().Intersects(q.RectBound()) && p.Intersects(q) && overlap(p, q, boundary(i), boundary(j)) {
			err = wrong("coordinates["+strconv.Itoa(j)+"]", "the polygon overlaps polygon %d", i)
		}
		return err == nil
	})
	if !ok {
		return tooMany("coordinates")
	}
	return err
}
