package http

import (
	"math"
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// getUsage answers GET /usage with a tenant's usage at this location. In the reply, "figures" has the metrics per interval,
// "total" their totals, and "most" is the value of a limit.
func (q *request) getUsage() error {
	span := q.query.get("span")
	if span == "" {
		span = "hour"
	}
	u, err := q.server.service.Usage(&q.call, q.query.get("tenant"), span)
	if err != nil {
		return err
	}
	h := &u.History
	columns, total := make([]value.Member, len(h.Names)), make([]value.Member, len(h.Names))
	for i, name := range h.Names {
		isPeak := strings.HasPrefix(name, "open") || strings.HasPrefix(name, "stored") // the total of a gauge is its maximum
		aggregate := 0.0
		columns[i] = member(name, each(h.Columns[i], func(v *float64) value.Value {
			if math.IsNaN(*v) {
				return value.Null()
			}
			if aggregate += *v; isPeak {
				aggregate = max(aggregate-*v, *v)
			}
			return value.Float(*v)
		}))
		total[i] = member(name, value.Float(aggregate))
	}
	return q.ok(http.StatusOK, str("tenant", u.Tenant), str("plan", u.Plan), member("limits", each(u.Limits, func(l *api.LimitUsage) value.Value {
		return value.Object(str("name", l.Name), str("unit", l.Unit), member("used", value.Int(l.Used)), member("most", value.Int(l.Max)))
	})), str("location", q.server.service.Local().Name), str("span", span), member("stepMs", value.Int(h.StepMs)),
		member("at", each(h.At, func(ms *int64) value.Value { return value.Int(*ms) })), member("figures", value.Object(columns...)), member("total", value.Object(total...)))
}
