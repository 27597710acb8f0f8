package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// getCosts answers GET /cost/COLLECTION/KEY. For each constraint ("promise" in the API), it reports the coordination with other
// locations that a write of the document needs at this location.
func (q *request) getCosts() error {
	costs, err := q.server.service.Costs(q.ctx, &q.call, q.path.at(1), q.path.at(2))
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, costsValue(costs))
}

// costsValue encodes costs. For a bounded counter, "down" and "up" are the amounts that this location may subtract and add without coordination.
func costsValue(costs []api.Cost) value.Value {
	return each(costs, func(c *api.Cost) value.Value {
		out := []value.Member{str("promise", c.Promise), str("cost", c.Text)}
		if c.Collection != "" {
			out = append(out, str("collection", c.Collection))
		}
		if c.Location != "" {
			out = append(out, str("location", c.Location))
		}
		if c.Milliseconds > 0 {
			out = append(out, member("milliseconds", value.Float(c.Milliseconds)))
		}
		if c.Counter && !c.Down.IsNull() {
			out = append(out, member("down", c.Down))
		}
		if c.Counter && !c.Up.IsNull() {
			out = append(out, member("up", c.Up))
		}
		return value.Object(out...)
	})
}
