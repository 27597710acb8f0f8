package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
)

// publicPrefix begins the paths of public functions: /_fabric/FABRIC/_api/web/FUNCTION/...
const publicPrefix = "web"

// callPublicFunction answers a request to a public function, which needs no credentials.
func (q *request) callPublicFunction() error {
	if err := q.restartDeadline(); err != nil {
		return err
	}
	region, err := q.operation.rows.namedRegion(q)
	if err != nil {
		return err
	}
	q.envelope = api.Envelope{Tenant: q.path.tenant, Fabric: q.path.fabric, Region: region, Durability: q.header(durabilityHeader), Routing: q.routing()}
	q.call.Detach = q.detach
	reply, err := q.functions().CallPublic(q.ctx, &q.api, q.path.at(1), q.publicEvent)
	if err != nil {
		return err
	}
	h := q.headers()
	delete(h, "Selvedge-Session")
	for _, set := range reply.Headers {
		h.Set(set.Name, set.Value.Str())
	}
	// A function's page has this server's origin, and must not reach what the console stores in the browser.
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
