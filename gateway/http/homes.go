package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// Normally any location may write a document. In a strongly consistent collection only one at a time may: the document's home. These
// handlers show homes, and move them to another location.

// getHome answers with the home of the document whose collection and key are in the path.
func (q *request) getHome() error {
	collection, key := q.path.at(1), q.path.at(2)
	home, err := q.server.service.Home(q.ctx, &q.call, collection, key)
	if err != nil {
		return err
	}
	out := []value.Member{str("_id", collection+"/"+key)}
	if home != "" {
		out = append(out, str("home", home))
	}
	return q.ok(http.StatusOK, out...)
}

func (q *request) moveHome() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	to, _ := body.Get("location")
	if to.Str() == "" {
		return api.Fail(api.BadParameter, `want {"location": NAME}`)
	}
	if err := q.server.service.MoveHome(q.ctx, &q.call, q.path.at(1), q.path.at(2), to.Str()); err != nil {
		return err
	}
	return q.getHome()
}

// getHomes summarises the homes of a collection. In the reply, "home" says how they are assigned: per "document", per "collection", or by
// the named field. "owner" is the home of all documents that were not moved. "locations" counts the homes moved to each location, and
// "waiting" those that each has requested but not yet received. "more" means that counting stopped at its limit.
func (q *request) getHomes() error {
	h, err := q.server.service.Homes(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}

	counts := func(byLocation map[string]int) value.Value {
		var out []value.Member
		for name, n := range byLocation {
			out = append(out, member(name, value.Int(int64(n))))
		}
		return value.Object(out...)
	}
	return q.ok(http.StatusOK, str("home", h.Home), str("owner", h.Owner), member("locations", counts(h.Locations)), member("waiting", counts(h.Waiting)),
		member("more", value.Bool(h.More)))
}
