package geo

import (
	"slices"

	"github.com/golang/geo/s2"
)

// Touches reports whether the shapes have points in common, but none that is in the interior of both. The boundary of a polygon is its
// rings, that of a line its two ends, and a point has none.
func (s *Shape) Touches(o *Shape) bool { return s.Intersects(o) && !s.interiorsMeet(o) }

// Overlaps reports whether two shapes of one dimension share a part of that dimension, and neither contains the other.
func (s *Shape) Overlaps(o *Shape) bool {
	switch {
	case s.dimension() != o.dimension() || s.Contains(o) || o.Contains(s):
		return false
	case len(s.lines) > 0:
		return s.runsAlong(o)
	}
	return s.interiorsMeet(o)
}

func (s *Shape) dimension() int {
	switch {
	case len(s.points) > 0:
		return 0
	case len(s.lines) > 0:
		return 1
	}
	return 2
}

func (s *Shape) interiorsMeet(o *Shape) bool {
	switch {
	case s.dimension() > o.dimension():
		return o.interiorsMeet(s)
	case len(s.points) > 0:
		return slices.ContainsFunc(s.points, o.inInterior)
	case len(s.polygons) > 0: // a polygon lies to the left of its rings
		return !s.near.allPieces(o.near, func(_, left, _ s2.Point) bool { return !o.inside(left) }) ||
			!o.near.allPieces(s.near, func(_, left, _ s2.Point) bool { return !s.inside(left) })
	case len(o.polygons) > 0:
		return !s.near.allPieces(o.near, func(middle, _, _ s2.Point) bool { return !o.inInterior(middle) })
	}
	inBoth := func(p s2.Point) bool { return o.inInterior(p) && s.inInterior(p) }
	crosses := func(a s2.Edge) bool {
		return slices.ContainsFunc(o.near.edges, func(b s2.Edge) bool {
			return s2.CrossingSign(a.V0, a.V1, b.V0, b.V1) == s2.Cross && inBoth(s2.Intersection(a.V0, a.V1, b.V0, b.V1))
		})
	}
	return s.runsAlong(o) || slices.ContainsFunc(s.vertices(), inBoth) || slices.ContainsFunc(o.vertices(), inBoth) || slices.ContainsFunc(s.near.edges, crosses)
}

// runsAlong reports whether two shapes of lines share a stretch.
func (s *Shape) runsAlong(o *Shape) bool {
	return slices.ContainsFunc(s.near.edges, func(a s2.Edge) bool {
		return slices.ContainsFunc(o.near.edges, func(b s2.Edge) bool {
			shared := slices.DeleteFunc([]s2.Point{a.V0, a.V1, b.V0, b.V1}, func(p s2.Point) bool { return !near(p, project(p, a)) || !near(p, project(p, b)) })
			return slices.ContainsFunc(shared, func(p s2.Point) bool { return !near(p, shared[0]) })
		})
	})
}

func project(p s2.Point, e s2.Edge) s2.Point {
	if e.V0 == e.V1 {
		return e.V0
	}
	return s2.Project(p, e.V0, e.V1)
}

func (s *Shape) inInterior(p s2.Point) bool {
	if len(s.polygons) > 0 {
		return s.inside(p) && !s.near.touches(p)
	}
	isEnd := false // where two ends meet, the line goes on
	for _, l := range s.lines {
		isEnd = isEnd != (near(p, (*l)[0]) != near(p, (*l)[len(*l)-1]))
	}
	return !isEnd && s.holds(p)
}

// edges returns the edges of the shape. A point is an edge without length.
func (s *Shape) edges() (edges []s2.Edge) {
	if len(s.points) == 0 {
		return s.near.edges
	}
	for _, p := range s.points {
		edges = append(edges, s2.Edge{V0: p, V1: p})
	}
	return edges
}

func (s *Shape) vertices() (vertices []s2.Point) {
	for _, e := range s.edges() {
		vertices = append(vertices, e.V0, e.V1)
	}
	return vertices
}

// Size is the number of points or edges. Touches, Overlaps and Gap take time in proportion to the product of the two sizes.
func (s *Shape) Size() int { return len(s.edges()) }

// Closest returns the point in or on the shape that is nearest to p.
func (s *Shape) Closest(p Point) Point {
	if s.holds(p.sphere()) {
		return p
	}
	return pointOf(closestOn(s.edges(), p.sphere()))
}

func closestOn(edges []s2.Edge, p s2.Point) s2.Point {
	best := edges[0].V0
	for _, e := range edges {
		if q := project(p, e); p.Sub(q.Vector).Norm2() < p.Sub(best.Vector).Norm2() {
			best = q
		}
	}
	return best
}

// Gap is the distance in metres between the nearest points of two shapes.
func (s *Shape) Gap(o *Shape) float64 {
	if s.Intersects(o) {
		return 0
	}
	gap := Farthest
	for _, pair := range [][2]*Shape{{s, o}, {o, s}} {
		edges := pair[1].edges()
		for _, p := range pair[0].vertices() {
			gap = min(gap, p.Distance(closestOn(edges, p)).Radians()*EarthRadius)
		}
	}
	return gap
}
