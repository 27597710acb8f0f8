package geo

import (
	"cmp"
	"slices"

	"github.com/golang/geo/s1"
	"github.com/golang/geo/s2"
)

// Points and edges touch if they are within one centimetre. touchAngle is that distance in radians, and touch is its squared chord.
const (
	touchAngle = 0.01 / EarthRadius
	touch      = s1.ChordAngle(touchAngle * touchAngle)
)

func near(p, q s2.Point) bool { return p == q || s2.ChordAngleBetweenPoints(p, q) <= touch }

func onEdge(p s2.Point, e s2.Edge) bool {
	d, ok := s2.UpdateMinDistance(p, e.V0, e.V1, s1.StraightChordAngle)
	return ok && d <= touch
}

func cross(e, f s2.Edge) bool { return s2.CrossingSign(e.V0, e.V1, f.V0, f.V1) == s2.Cross }

// edgesTouch reports whether two edges touch. Edges that do not cross are closest at an endpoint.
func edgesTouch(e, f s2.Edge) bool {
	return cross(e, f) || onEdge(e.V0, f) || onEdge(e.V1, f) || onEdge(f.V0, e) || onEdge(f.V1, e)
}

// eachCandidate visits the edges of t that may touch e, until visit returns false. bounds is the bounding box of e. A strip is
// a list of edges, with a bounding box for each edge and for each group of groupEdges edges. box.meets tests for overlap.
func (t *strip) eachCandidate(e s2.Edge, bounds box, visit func(f s2.Edge) bool) bool {
	const margin = 2 * touchAngle
	reach, normal := bounds.expanded(), e.V0.PointCross(e.V1).Normalize()
	for g := range t.groups {
		if !t.groups[g].meets(&reach) {
			continue
		}
		for i := g * groupEdges; i < min((g+1)*groupEdges, len(t.edges)); i++ {
			if !t.boxes[i].meets(&reach) {
				continue
			}
			f := t.edges[i]
			// The box of a long edge is a weak filter. An edge with both ends on one side of a great circle lies
			// entirely on that side.
			from, to := normal.Dot(f.V0.Vector), normal.Dot(f.V1.Vector)
			if min(from, to) <= margin && max(from, to) >= -margin && !visit(f) {
				return false
			}
		}
	}
	return true
}

// meets reports whether edges of two strips touch.
func (t *strip) meets(o *strip) bool {
	if len(t.edges) > len(o.edges) {
		t, o = o, t
	}
	for i, e := range t.edges {
		if !o.eachCandidate(e, t.boxes[i], func(f s2.Edge) bool { return !edgesTouch(e, f) }) {
			return true
		}
	}
	return false
}

// edgesNear returns the edges within the bounding box of o, or an arbitrary edge if there are none. The result is valid
// only for allPieces.
func (t *strip) edgesNear(o *strip) *strip {
	all := o.groups[0]
	for i := range o.groups {
		all.add(&o.groups[i])
	}
	all = all.expanded()
	out := &strip{}
	for g := range t.groups {
		if !t.groups[g].meets(&all) {
			continue
		}
		for i := g * groupEdges; i < min((g+1)*groupEdges, len(t.edges)); i++ {
			if t.boxes[i].meets(&all) {
				out.edges, out.boxes = append(out.edges, t.edges[i]), append(out.boxes, t.boxes[i])
			}
		}
	}
	if len(out.edges) == 0 {
		out.edges, out.boxes = t.edges[:1], t.boxes[:1]
	}
	return out
}

// expanded returns the box with a margin for the touching distance.
func (b box) expanded() box {
	for k := range 3 {
		b.low[k], b.high[k] = b.low[k]-2*touchAngle, b.high[k]+2*touchAngle
	}
	return b
}

// cutPoints returns the ends of e and the points at which it touches the edges of the strip.
func (t *strip) cutPoints(e s2.Edge, bounds box) []s2.Point {
	cuts := []s2.Point{e.V0, e.V1}
	t.eachCandidate(e, bounds, func(f s2.Edge) bool {
		if cross(e, f) {
			cuts = append(cuts, s2.Intersection(e.V0, e.V1, f.V0, f.V1))
		}
		for _, p := range [...]s2.Point{f.V0, f.V1} {
			if onEdge(p, e) {
				cuts = append(cuts, s2.Project(p, e.V0, e.V1))
			}
		}
		return true
	})
	return cuts
}

// allPieces reports whether test holds for every piece into which o cuts the edges of t. test gets the midpoint of a piece and
// a point on each side of it, beyond the touching distance. A piece lies entirely on one side of o, so one point represents it.
// Edges are cut one at a time, because two strips can intersect once per pair of edges.
func (t *strip) allPieces(o *strip, test func(middle, left, right s2.Point) bool) bool {
	for i, e := range t.edges {
		cuts := o.cutPoints(e, t.boxes[i])
		slices.SortFunc(cuts, func(p, q s2.Point) int {
			return cmp.Compare(s2.ChordAngleBetweenPoints(e.V0, p), s2.ChordAngleBetweenPoints(e.V0, q))
		})
		offset := e.V0.PointCross(e.V1).Normalize().Mul(2 * touchAngle)
		for k, p := range cuts[1:] {
			if near(cuts[k], p) {
				continue
			}
			middle := s2.Interpolate(0.5, cuts[k], p)
			left := s2.Point{Vector: middle.Add(offset).Normalize()}
			right := s2.Point{Vector: middle.Sub(offset).Normalize()}
			if !test(middle, left, right) {
				return false
			}
		}
	}
	return true
}
