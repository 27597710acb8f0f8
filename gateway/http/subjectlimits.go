package http

import (
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/value"
)

// subjectLimitsHandler serves GET and PUT /subject-limits: the rate and concurrency limits that keep one end user of an application from
// overloading a fabric. They apply to each subject, the user that an access token names.
type subjectLimitsHandler struct{ service api.SubjectLimits }

func (h subjectLimitsHandler) get(q *request) error {
	limits, err := h.service.Get(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Object(limits.Members()...))
}

func (h subjectLimitsHandler) put(q *request) error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	// An absent limit is 0, which means unlimited. An invalid one sets f.err.
	limit := func(name string) int { return int(f.integer(name, 0, 0, ratelimit.Max)) }
	limits := ratelimit.Limits{RequestsPerSecond: limit("requestsPerSecond"), QueryMillisPerSecond: limit("queryMillisPerSecond"), Streams: limit("streams")}
	if f.err != nil {
		return f.err
	}
	for _, m := range body.Members() {
		if !slices.Contains(ratelimit.Names[:], m.Name) {
			return api.Fail(api.BadParameter, "%s is not a limit: want %s", quote(m.Name), strings.Join(ratelimit.Names[:], ", "))
		}
	}
	if err := h.service.Put(q.ctx, &q.call, limits); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Object(limits.Members()...))
}
