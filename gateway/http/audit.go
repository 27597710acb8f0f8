package http

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/value"
)

// Describe implements api.Codec. It fills in the audit entry of the request. Without an authenticated user, it records the
// account that tried to sign in.
func (q *request) Describe(e *api.AuditEntry) {
	e.Address, e.Fabric = q.address(), cmp.Or(q.path.fabric, e.Fabric) // e.Fabric is empty if ReadHeader failed or did not run
	if e.User == "" {
		e.Tenant, e.User = q.signing.tenant, q.signing.user
	}
	if q.operation != nil {
		e.Collection, e.Name = q.auditTarget()
	}
}

// isAuditableParameter reports whether a path parameter may appear in the audit log. The log reaches locations that do not hold the
// fabric, so it must not contain application data: document keys, or the names of subscriptions or broadcast channels ({room}).
func isAuditableParameter(parameter string) bool {
	switch parameter {
	case "{name}", "{id}", "{user}", "{role}", "{attribute}", "{number}", "{tenant}", "{plan}", "{graph}", "{type}", "{kind}", "{thing}",
		"{location}", "{region}", "{from}", "{to}", "{state}":
		return true
	}
	return false
}

// auditTarget returns the collection and the name of the object that a request acted on. It takes them from the URL. The name
// of a newly created object comes from the body fields listed in operation.Names, if the whole body has been read.
func (q *request) auditTarget() (collection, name string) {
	var names []string
	for i, part := range strings.Split(q.operation.Path, "/")[1:] {
		switch {
		case part == "{collection}":
			collection = q.path.at(i)
		case isAuditableParameter(part):
			names = append(names, q.path.at(i))
		}
	}
	if collection == "" && q.operation.Scope == operation.OfCollection {
		collection = q.query.get("collection")
	}
	collection, _, _ = strings.Cut(collection, "/") // a caller may send the id of a document in its place
	if q.operation.Names == "" || !q.whole {
		return collection, strings.Join(names, "/")
	}
	body, err := value.Parse(q.body, value.DefaultLimits)
	if err != nil {
		return collection, ""
	}
	for path := range strings.FieldsSeq(q.operation.Names) {
		field := body
		for member := range strings.SplitSeq(path, ".") {
			field, _ = field.Get(member)
		}
		if list, err := texts(path, field); field.Kind() == value.KindArray && err == nil {
			field = value.String(strings.Join(list, ","))
		}
		if field.Str() != "" {
			names = append(names, field.Str())
			break
		}
	}
	name = strings.Join(names, "/")
	if q.operation.Scope == operation.OfContent { // the request creates a collection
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
