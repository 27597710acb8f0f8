package geo

import (
	"math"
	"slices"

	"github.com/golang/geo/r1"
	"github.com/golang/geo/s1"
	"github.com/golang/geo/s2"
)

// Rectangle is the area between two parallels and two meridians, including its boundary. Unlike the edges of a polygon,
// its parallels are straight lines on a flat map.
type Rectangle struct {
	south, north float64
	west, width  float64 // degrees; width extends eastwards
}

// NewRectangle returns the rectangle with south-western corner a and north-eastern corner b. Reversed corners are swapped,
// unless the rectangle is narrower across the 180th meridian.
func NewRectangle(a, b Point) (Rectangle, error) {
	for _, p := range []Point{a, b} {
		if !p.Valid() {
			return Rectangle{}, outside(p, "") // the error for coordinates out of range
		}
	}
	r := Rectangle{south: min(a.Latitude, b.Latitude), north: max(a.Latitude, b.Latitude), west: a.Longitude, width: b.Longitude - a.Longitude}
	switch {
	case r.width <= -180:
		r.width += 360
	case r.width < 0:
		r.west, r.width = b.Longitude, -r.width
	}
	return r, nil
}

// rectangleSlack is the tolerance at the boundary: one centimetre on the Earth, in degrees. touchAngle is the same in radians.
const rectangleSlack = touchAngle * 180 / math.Pi

// Contains reports whether all vertices of a shape lie in the rectangle.
func (r Rectangle) Contains(s *Shape) bool {
	switch {
	case s.kind == KindPoint:
		return r.containsPoint(s.centroid)
	case len(s.points) > 0:
		return !slices.ContainsFunc(s.points, func(p s2.Point) bool { return !r.containsPoint(pointOf(p)) })
	}
	// s.near holds the edges of a line or polygon.
	return !slices.ContainsFunc(s.near.edges, func(e s2.Edge) bool { return !r.containsPoint(pointOf(e.V0)) || !r.containsPoint(pointOf(e.V1)) })
}

func (r Rectangle) containsPoint(p Point) bool {
	if p.Latitude < r.south-rectangleSlack || p.Latitude > r.north+rectangleSlack {
		return false
	}
	east := math.Mod(p.Longitude-r.west+720, 360)
	return east <= r.width+rectangleSlack || east >= 360-rectangleSlack || math.Abs(p.Latitude) >= 90-rectangleSlack // a pole has all longitudes
}

// Intervals returns the ranges of S2 cell IDs to scan in a geospatial index: every shape inside the rectangle has an entry in one of them.
// points is true for an index that holds only points.
func (r Rectangle) Intervals(points bool) []Interval {
	const radians = math.Pi / 180
	lat := r1.Interval{Lo: r.south * radians, Hi: r.north * radians}.Expanded(2 * touchAngle).Intersection(r1.Interval{Lo: -math.Pi / 2, Hi: math.Pi / 2})
	lng := s1.FullInterval()
	if r.width < 360 {
		lng = s1.IntervalFromEndpoints(math.Remainder(r.west*radians, 2*math.Pi), math.Remainder((r.west+r.width)*radians, 2*math.Pi)).Expanded(2 * touchAngle)
	}
	cells := coverer(2 * MaxCells).Covering(s2.Rect{Lat: lat, Lng: lng})
	for _, pole := range []Point{{0, -90}, {0, 90}} {
		if r.containsPoint(pole) {
			cells = append(cells, surroundings([]s2.Point{pole.sphere()})...)
		}
	}
	if points {
		return intervals(cells)
	}
	return related(cells) // also covers the ancestors of the cells
}
