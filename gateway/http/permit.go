package http

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/openapi"
)

// permitted refuses callers that have not the right which the operation needs. It is asked once the credential is known
// to be good, before anything else happens. What an operation needs is in package openapi.
func (q *request) permitted() error {
	o := q.operation
	if o == nil || o.Right == openapi.Open {
		return nil
	}
	if err := q.reauthenticate(); err != nil {
		return err
	}
	id := &q.call.Identity
	switch {
	case o.Scope == openapi.OfOwn: // the verb knows whose it is
	case o.Right == openapi.Root && !id.Root():
		return api.Fail(api.Forbidden, "only the user root may do this")
	case o.Right == openapi.Planet && !id.Admin():
		return api.Fail(api.Forbidden, "only the user root of the planet's own tenant may do this")
	}
	if q.call.Fabric != nil && q.call.Rights == nil && o.Scope != openapi.OfFabric {
		return nil
	}
	need := api.Need{Operation: o.ID, Right: string(o.Right), Scope: string(o.Scope), Name: q.about(), Partial: o.Partial}
	if o.Tag == "streams" && o.Right == openapi.Write {
		need.Partial = api.Publishes(&q.call, need.Name)
	}
	return q.server.service.Permit(&q.call, &need)
}

// about names what the right to the operation is of.
func (q *request) about() string {
	o := q.operation
	switch {
	case o.about < q.path.n:
		return q.path.seg[o.about]
	case o.Scope == openapi.OfCollection:
		return q.query.get("collection")
	case o.Scope == openapi.OfFabric && q.path.fabric != "":
		return q.path.fabric
	case o.Scope == openapi.OfFabric:
		return api.SystemFabric
	}
	return ""
}
