package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// getHome answers with the home of a document in a strongly consistent collection. The home is the owning location, the only
// one that may write the document.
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

// getHomes describes which locations own the documents of a strongly consistent collection. In the reply, "home" is the
// declared rule, and "owner" is the location that owns all documents that were not moved. "locations" counts the documents
// moved to each location, and "waiting" those that each has requested.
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
