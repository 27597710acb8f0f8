package http

import (
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/value"
)

// subjectLimitsHandler reads and sets the limits of a fabric's end users. A subject is the name of such a user in a token.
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
