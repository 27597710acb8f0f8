package http

import (
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
)

// publicPrefix begins the paths of public functions: /_fabric/FABRIC/_api/web/FUNCTION/...
const publicPrefix = "web"

// callPublicFunction runs a user's server-side function that anyone may call without credentials, such as a webhook or a web page.
// The function gets the HTTP request as its argument (publicEvent), and chooses the status, headers and body of the reply.
func (q *request) callPublicFunction() error {
	if err := q.restartDeadline(); err != nil {
		return err
	}
	// The request may name a region: the part of the data that only certain locations may store.
	region, err := q.operation.rows.namedRegion(q)
	if err != nil {
		return err
	}
	q.envelope = api.Envelope{Tenant: q.path.tenant, Fabric: q.path.fabric, Region: region, Durability: q.header(durabilityHeader), Routing: q.routing(),
		Idempotency: q.header("Idempotency-Key")}
	q.call.Detach = q.detach // lets an action (a function that runs its own transactions) continue after the client disconnects
	reply, err := q.functions().CallPublic(q.ctx, &q.api, q.path.at(1), q.publicEvent)
	if err != nil && region == "" {
		return q.redirectToMember(err)
	}
	if err != nil {
		return err
	}
	h := q.headers()
	delete(h, "Selvedge-Session") // the read-your-writes token of API clients
	for _, set := range reply.Headers {
		h.Set(set.Name, set.Value.Str())
	}
	// A function's page has this server's origin, and must not reach what the admin console stores in the browser.
	// Browsers enforce this policy in addition to the function's own.
	h.Add("Content-Security-Policy", "sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads")
	h.Set("X-Content-Type-Options", "nosniff")
	q.status = reply.Status
	q.w.WriteHeader(reply.Status)
	if q.hr.Method != http.MethodHead {
		_, _ = q.w.Write(reply.Body) // a write fails only if the client has left
	}
	return nil
}

// redirectToMember turns the refusal of an outsider into a redirect, because the sender of a webhook knows nothing of regions.
func (q *request) redirectToMember(err error) error {
	e := *api.AsError(err)
	if e.Code != api.OutsideRegion || len(e.URLs) == 0 || !functions.NeedsMember(err) {
		return err
	}
	e.Status = http.StatusTemporaryRedirect
	q.headers().Set("Location", strings.TrimSuffix(e.URLs[0], "/")+q.hr.URL.RequestURI())
	return &e
}
