package geo

import (
	"slices"

	"github.com/golang/geo/s2"
)

// Contains says whether every point of the other shape lies in or on this one. Shapes have their boundaries: what is within
// a centimetre of a point, a line or the side of a polygon lies on it.
func (s *Shape) Contains(o *Shape) bool {
	if len(o.points) > 0 || len(s.points) > 0 {
		return len(o.points) > 0 && !slices.ContainsFunc(o.points, func(p s2.Point) bool { return !s.holds(p) })
	}
	if !slices.ContainsFunc(o.polygons, func(p *s2.Polygon) bool { return !s.holdsWhole(p) }) && len(o.lines) == 0 {
		return true
	}
	if slices.ContainsFunc(o.near.edges, func(e s2.Edge) bool { return !s.holds(e.V0) || !s.holds(e.V1) }) {
		return false
	}
	area := len(o.polygons) > 0
	if !o.near.allPieces(s.near, func(middle, left, _ s2.Point) bool { return s.holds(middle) && (!area || s.holds(left)) }) {
		return false
	}
	// Where a side of this one runs through the inside of the other, it must lie on both sides of it.
	return !area || s.near.allPieces(o.near, func(middle, _, right s2.Point) bool {
		return !o.inside(middle) || o.near.touches(middle) || s.holds(right)
	})
}

// holdsWhole says whether a polygon lies in one of the shape's, boundaries left aside. It is a short way: false says nothing.
func (s *Shape) holdsWhole(p *s2.Polygon) bool {
	return slices.ContainsFunc(s.polygons, func(q *s2.Polygon) bool { return q.Contains(p) })
}

// holds says whether a point lies in or on the shape.
func (s *Shape) holds(p s2.Point) bool {
	if s.inside(p) || s.near != nil && s.near.touches(p) {
		return true
	}
	return s.near == nil && slices.ContainsFunc(s.points, func(q s2.Point) bool { return near(p, q) })
}

// inside says whether a point lies in a polygon of the shape. On a boundary it may or may not.
func (s *Shape) inside(p s2.Point) bool {
	return slices.ContainsFunc(s.polygons, func(q *s2.Polygon) bool { return q.ContainsPoint(p) })
}

// Intersects says whether the shapes have a point in common. One on the boundaries is enough.
func (s *Shape) Intersects(o *Shape) bool {
	if len(o.points) > 0 || len(s.points) > 0 {
		return slices.ContainsFunc(o.points, s.holds) || slices.ContainsFunc(s.points, o.holds)
	}
	return s.near.meets(o.near) || s.surrounds(o) || o.surrounds(s)
}

// surrounds says whether a polygon of the shape has a line or a ring of the other in it, when none of them touch.
func (s *Shape) surrounds(o *Shape) bool {
	return slices.ContainsFunc(o.lines, func(l *s2.Polyline) bool { return s.inside((*l)[0]) }) ||
		slices.ContainsFunc(o.polygons, func(p *s2.Polygon) bool {
			return slices.ContainsFunc(p.Loops(), func(l *s2.Loop) bool { return s.inside(l.Vertex(0)) })
		})
}

// overlap says whether two polygons have more in common than their boundaries, which are given as strips. A boundary that
// comes into the other polygon does so where that one's boundary is, or lies in it as a whole.
func overlap(p, q *s2.Polygon, ofP, ofQ *strip) bool {
	return !ofP.edgesNear(ofQ).allPieces(ofQ, func(_, left, _ s2.Point) bool { return !q.ContainsPoint(left) }) ||
		!ofQ.edgesNear(ofP).allPieces(ofP, func(_, left, _ s2.Point) bool { return !p.ContainsPoint(left) })
}

// Equal says whether two shapes are of one kind and have the same points, lines and rings, in any order; a ring may
// begin anywhere and turn either way, a line runs from its first point to its last.
func (s *Shape) Equal(o *Shape) bool {
	points, others := s.points, o.points
	if len(points) > fewPoints && len(points) == len(others) {
		points, others = alongCurve(points), alongCurve(others)
	}
	return s.kind == o.kind && matched(points, others, near) &&
		matched(s.lines, o.lines, func(a, b *s2.Polyline) bool { return slices.EqualFunc(*a, *b, near) }) &&
		matched(s.polygons, o.polygons, func(a, b *s2.Polygon) bool { return matched(a.Loops(), b.Loops(), sameRing) })
}

// sameRing compares rings that were normalised, so that both turn the same way.
func sameRing(a, b *s2.Loop) bool {
	n := a.NumVertices()
	if n != b.NumVertices() || a.IsHole() != b.IsHole() {
		return false
	}
	for shift := range n {
		if !near(a.Vertex(0), b.Vertex(shift)) {
			continue
		}
		same := true
		for i := 1; i < n && same; i++ {
			same = near(a.Vertex(i), b.Vertex(i+shift))
		}
		if same {
			return true
		}
	}
	return false
}

// matched pairs the elements of two lists.
func matched[T any](a, b []T, same func(x, y T) bool) bool {
	if len(a) != len(b) {
		return false
	}
	taken := make([]bool, len(b))
	for i, x := range a {
		found := false
		for d := range b { // as a rule they are in the same order
			j := (i + d) % len(b)
			if found = !taken[j] && same(x, b[j]); found {
				taken[j] = true
				break
			}
		}
		if !found {
			return false
		}
	}
	return true
}
