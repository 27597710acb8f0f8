package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/value"
)

// getRights answers GET /rights/COLLECTION/KEY: it reports by how much each
// location can change the bounded counters of a document without asking others.
// These rights are escrow shares, not permissions.
func (q *request) getRights() error {
	collection, key := q.path.at(1), q.path.at(2)
	all, err := q.server.service.Escrow(&q.call, collection, key)
	if err != nil {
		return err
	}
	counters := make([]value.Member, len(all))
	for i := range all {
		r := &all[i]
		locations := make([]value.Member, len(r.By))
		for k, at := range r.By {
			locations[k] = member(at.Location, value.Object(appendUnlessNull("down", at.Down, appendUnlessNull("up", at.Up, nil))...))
		}
		members := appendUnlessNull("min", r.Min, appendUnlessNull("max", r.Max, nil))
		counters[i] = member(r.Field, value.Object(append(members, member("value", r.Value), member("locations", value.Object(locations...)))...))
	}
	return q.ok(http.StatusOK, str("_id", collection+"/"+key), member("counters", value.Object(counters...)))
}

// appendUnlessNull adds a member unless its value is null.
func appendUnlessNull(name string, v value.Value, to []value.Member) []value.Member {
	if v.IsNull() {
		return to
	}
	return append(to, member(name, v))
}
