package pipeline

import (
	"fmt"
	"math"
	"strings"

	"github.com/selvedge-db/selvedge/geo"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// The geo: functions of the reference system take GeoJSON as a text, often in single quotes, and know the type Circle. The natives here
// accept these forms. They give null for a value that is no shape.

const (
	circleCorners = 64
	maxEdgePairs  = 4_000_000 // that a function may compare for one row
)

var shapeNatives = map[string]evalFunc{
	"SHAPE_WITHIN":     relation(func(a, b *geo.Shape) bool { return b.Contains(a) }),
	"SHAPE_INTERSECTS": relation((*geo.Shape).Intersects),
	"SHAPE_DISJOINT":   relation(func(a, b *geo.Shape) bool { return !a.Intersects(b) }),
	"SHAPE_EQUALS":     relation(func(a, b *geo.Shape) bool { return a.Contains(b) && b.Contains(a) }),
	"SHAPE_TOUCHES":    relation((*geo.Shape).Touches),
	"SHAPE_OVERLAPS":   relation((*geo.Shape).Overlaps),
	"SHAPE_GAP":        ShapeGap,
	"SHAPE_CLOSEST": ofShapes(func(a, b *geo.Shape) value.Value {
		p := b.Closest(a.Centroid())
		return value.Array(value.Float(p.Longitude), value.Float(p.Latitude))
	}),
}

// ShapeGap returns the metres between the nearest points of two shapes, or null.
func ShapeGap(c *fn.Context, args []value.Value) value.Value {
	return ofShapes(func(a, b *geo.Shape) value.Value { return value.Float(a.Gap(b)) })(c, args)
}

func relation(holds func(a, b *geo.Shape) bool) evalFunc {
	return ofShapes(func(a, b *geo.Shape) value.Value { return value.Bool(holds(a, b)) })
}

func ofShapes(compute func(a, b *geo.Shape) value.Value) evalFunc {
	return func(c *fn.Context, args []value.Value) value.Value {
		a, b := parseShape(args[0]), parseShape(args[1])
		switch {
		case a == nil || b == nil:
		case a.Size()*b.Size() <= maxEdgePairs:
			return compute(a, b)
		case c.Fail != nil:
			c.Fail(fmt.Errorf("shapes of %d and %d edges are too large to compare: simplify them", a.Size(), b.Size()))
		}
		return value.Null()
	}
}

func parseShape(v value.Value) *geo.Shape {
	if v.Kind() == value.KindString {
		text := v.Str()
		if !strings.Contains(text, `"`) {
			text = strings.ReplaceAll(text, "'", `"`)
		}
		v, _ = value.Parse([]byte(text), value.DefaultLimits) // an error leaves no shape
	}
	if kind, _ := v.Get("type"); kind.Str() == "Circle" {
		v = circlePolygon(v)
	}
	shape, err := geo.Parse(v)
	if err != nil {
		return nil
	}
	return shape
}

// circlePolygon approximates a circle, whose radius is in metres. It returns null for an invalid one.
func circlePolygon(circle value.Value) value.Value {
	coordinates, _ := circle.Get("coordinates")
	radius, _ := circle.Get("radius")
	centre, err := geo.Parse(coordinates)
	if err != nil || radius.Kind() != value.KindNumber || radius.Float64() <= 0 || radius.Float64() >= geo.Farthest/2 {
		return value.Null()
	}
	const degree = math.Pi / 180
	sinLat, cosLat := math.Sincos(centre.Centroid().Latitude * degree)
	sinRadius, cosRadius := math.Sincos(radius.Float64() / geo.EarthRadius)
	ring := make([]value.Value, circleCorners+1)
	for i := range ring {
		sin, cos := math.Sincos(-2 * math.Pi * float64(i%circleCorners) / circleCorners)
		north := sinLat*cosRadius + cosLat*sinRadius*cos
		east := math.Atan2(sin*sinRadius, cosLat*cosRadius-sinLat*sinRadius*cos)
		ring[i] = value.Array(value.Float(math.Remainder(centre.Centroid().Longitude+east/degree, 360)), value.Float(math.Asin(north)/degree))
	}
	return value.Object(value.Member{Name: "type", Value: value.String("Polygon")}, value.Member{Name: "coordinates", Value: value.Array(value.Array(ring...))})
}
