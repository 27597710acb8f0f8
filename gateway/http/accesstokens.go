package http

import (
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// accessTokenMembers returns the JSON fields of an access token, in the form that the drivers of other AQL databases expect.
// The fingerprint helps people tell tokens apart.
func accessTokenMembers(t *api.AccessToken) []value.Member {
	return []value.Member{member("id", value.Int(t.Number)), str("name", t.Label), member("valid_until", value.Int(t.Until)),
		member("created_at", value.Int(t.CreatedAt/1000)), str("fingerprint", "v1."+t.Tenant+"."+t.ID+"..."), member("active", value.Bool(t.Active))}
}

// createAccessToken answers POST /token/USER.
func (q *request) createAccessToken() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	f.refuse("roles", "an access token has the rights of its user; create an API key with roles instead")
	name, until := f.want("name"), f.integer("valid_until", 0, 1, 1<<40)
	if f.err != nil {
		return f.err
	}
	t, err := q.server.service.CreateAccessToken(q.ctx, &q.call, q.path.at(1), name, until)
	if err != nil {
		return err
	}
	q.w.Header()["Cache-Control"] = []string{"no-store"}
	return q.ok(http.StatusOK, append(accessTokenMembers(&t), str("token", t.Text))...)
}

// listAccessTokens answers GET /token/USER.
func (q *request) listAccessTokens() error {
	all, err := q.server.service.AccessTokens(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("tokens", each(all, func(t *api.AccessToken) value.Value { return value.Object(accessTokenMembers(t)...) })))
}

// removeAccessToken answers DELETE /token/USER/NUMBER.
func (q *request) removeAccessToken() error {
	number, err := strconv.ParseInt(q.path.at(2), 10, 64)
	if err != nil {
		return api.Fail(api.BadParameter, "%s is not the number of an access token", quote(q.path.at(2)))
	}
	if err := q.server.service.DropAccessToken(q.ctx, &q.call, q.path.at(1), number); err != nil {
		return err
	}
	return q.ok(http.StatusOK)
}
