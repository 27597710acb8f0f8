package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// getCosts answers GET /cost/COLLECTION/KEY: would a write of this document here have to wait for another location? Most writes
// commit locally, but a constraint such as a unique key can need a round trip. The reply lists this cost by constraint
// ("promise" in the API).
func (q *request) getCosts() error {
	costs, err := q.server.service.Costs(q.ctx, &q.call, q.path.at(1), q.path.at(2))
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, costsValue(costs))
}

// costsValue encodes costs. A bounded counter, such as stock that must not fall below zero, splits its headroom among the
// locations (escrow). "down" and "up" are the amounts that this location may subtract and add without asking another.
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
