package http

import (
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/value"
)

// audited leaves an entry in the audit log for a request that has ended, when its operation wants one or when it was refused.
// Nothing else writes there.
func (q *request) audited() {
	o := q.operation
	refused := !q.visited && (q.status == http.StatusUnauthorized || q.status == http.StatusForbidden)
	if q.forwarded || !refused && (o == nil || o.Audit != openapi.Noted) {
		return
	}
	e := api.AuditEntry{Tenant: q.signing.tenant, User: q.signing.user, Status: q.status, Fabric: q.path.fabric, Address: q.address()}
	if o != nil {
		e.Operation, e.Together = o.ID, o.Right == openapi.Open
		if e.Fabric == "" && o.Fabric {
			e.Fabric = api.SystemFabric
		}
		e.Collection, e.Name = q.touched()
	}
	q.server.service.Audited(&q.call, e)
}

// namesDefinition tells whether a parameter of a path may stand in the audit log. The log reaches locations that do not hold the
// fabric, so it has no document keys, rooms or subscriptions, and no parameter that is missing from this list.
func namesDefinition(parameter string) bool {
	switch parameter {
	case "{name}", "{id}", "{user}", "{role}", "{attribute}", "{number}", "{tenant}", "{plan}", "{graph}", "{type}", "{kind}", "{thing}",
		"{location}", "{from}", "{to}", "{state}":
		return true
	}
	return false
}

// touched names what a request was about: from its path, else from the member of the body that has the name.
func (q *request) touched() (collection, name string) {
	var names []string
	for i, part := range strings.Split(q.operation.Path, "/")[1:] {
		switch {
		case part == "{collection}":
			collection = q.path.at(i)
		case namesDefinition(part):
			names = append(names, q.path.at(i))
		}
	}
	if collection == "" && q.operation.Scope == openapi.OfCollection {
		collection = q.query.get("collection")
	}
	collection, _, _ = strings.Cut(collection, "/") // a caller may send the id of a document in its place
	if q.operation.Names == "" || !q.whole {
		return collection, strings.Join(names, "/")
	}
	made, err := value.Parse(q.body, value.DefaultLimits)
	if err != nil {
		return collection, ""
	}
	for path := range strings.FieldsSeq(q.operation.Names) {
		of := made
		for member := range strings.SplitSeq(path, ".") {
			of, _ = of.Get(member)
		}
		if of.Str() != "" {
			names = append(names, of.Str())
			break
		}
	}
	name = strings.Join(names, "/")
	if q.operation.Scope == openapi.OfContent { // a collection is made
		return name, ""
	}
	return collection, name
}

// listAudit answers GET /audit.
func (q *request) listAudit() error {
	limit, err := q.query.number("limit", 100, 1, 1<<30)
	if err != nil {
		return err
	}
	list, err := q.server.service.AuditLog(q.ctx, &q.call, api.AuditQuery{Since: q.query.get("since"), Until: q.query.get("until"),
		User: q.query.get("user"), Operation: q.query.get("operation"), Limit: limit})
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Array(list...))
}
