package http

import (
	"math"
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// getNearest answers GET /nearest with the locations of a fabric, nearest first.
func (q *request) getNearest() error {
	target, err := q.readCoordinates()
	if err != nil {
		return err
	}
	list, err := api.Nearest(q.server.service, &q.call, q.path.fabric, target)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(list, func(n *api.Near) value.Value {
		return value.Object(str("name", n.Name), str("url", n.URL), member("local", value.Bool(n.Local)), member("copying", value.Bool(n.Copying)),
			str("city", n.City), str("country", n.Country),
			float("latitude", n.Latitude), float("longitude", n.Longitude), float("milliseconds", n.Milliseconds))
	}))
}

// readCoordinates reads the caller's coordinates, or returns nil if the request has none.
func (q *request) readCoordinates() (*api.Point, error) {
	latitude, longitude := q.query.get("latitude"), q.query.get("longitude")
	if latitude == "" && longitude == "" {
		return nil, nil
	}
	var p api.Point
	for _, c := range []struct {
		name, text string
		limit      float64
		target     *float64
	}{{"latitude", latitude, 90, &p.Latitude}, {"longitude", longitude, 180, &p.Longitude}} {
		degrees, err := strconv.ParseFloat(c.text, 64)
		if err != nil || !(math.Abs(degrees) <= c.limit) {
			return nil, api.Fail(api.BadParameter, "%s=%s: want latitude and longitude in degrees, or neither", c.name, quote(c.text))
		}
		*c.target = degrees
	}
	return &p, nil
}
