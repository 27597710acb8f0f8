package http

import (
	"encoding/base64"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// visits begins the paths of public functions: /_fabric/FABRIC/_api/web/FUNCTION/...
const visits = "web"

// visitFunction answers a request to a public function, which needs no credentials.
func (q *request) visitFunction() error {
	q.visited = true
	ctx, err := q.context()
	if err != nil {
		return err
	}
	if err := api.RouteVisit(ctx, q.server.service, &q.call, &api.Envelope{Tenant: q.path.tenant, Fabric: q.path.fabric, Routing: q.routing()}); err != nil {
		return err
	}
	fn, err := q.functions().Visit(ctx, &q.call, q.path.tenant, q.path.fabric, q.path.at(1))
	if err != nil {
		return err
	}
	if err := api.DurabilityOfVisit(&q.call, q.header(durabilityHeader)); err != nil {
		return err
	}
	if err := q.admit(); err != nil {
		return err
	}
	event, err := q.visit()
	if err != nil {
		return err
	}
	reply, err := q.functions().Answer(ctx, &q.call, &fn, event)
	if err == nil {
		err = q.server.service.Conclude(ctx, &q.call, true) // a function may write whatever the method is
	}
	if err != nil {
		return err
	}
	h := q.headers()
	delete(h, "Selvedge-Session")
	for _, set := range reply.Headers {
		h.Set(set.Name, set.Value.Str())
	}
	// A page of a function has this server's address, and must not get at what the console keeps in the browser.
	h.Set("Content-Security-Policy", "sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads")
	h.Set("X-Content-Type-Options", "nosniff")
	q.status = reply.Status
	q.w.WriteHeader(reply.Status)
	if q.hr.Method != http.MethodHead {
		_, _ = q.w.Write(reply.Body) // a caller that is gone cannot be told
	}
	return nil
}

// unseen are headers that functions do not get: browsers add them by themselves, and they may be credentials for this server.
var unseen = map[string]bool{"Cookie": true, "Proxy-Authorization": true}

// visit is the request as an event.
func (q *request) visit() (value.Value, error) {
	var headers, parameters []value.Member
	for name, list := range q.hr.Header {
		if !unseen[name] && (name != "Authorization" || !q.basic()) {
			headers = append(headers, str(strings.ToLower(name), strings.ToValidUTF8(strings.Join(list, ", "), "\uFFFD")))
		}
	}
	for name, list := range q.hr.URL.Query() {
		parameters = append(parameters, str(strings.ToValidUTF8(name, "\uFFFD"), strings.ToValidUTF8(list[0], "\uFFFD")))
	}
	out := value.Object(str("method", q.hr.Method), str("path", strings.ToValidUTF8("/"+strings.Join(q.path.seg[min(2, q.path.n):q.path.n], "/"), "\uFFFD")),
		member("headers", value.Object(headers...)), member("query", value.Object(parameters...)))
	body, err := q.read()
	if err != nil || len(body) == 0 {
		return out, err
	}
	if !utf8.Valid(body) {
		return out.With("payload", value.String(base64.StdEncoding.EncodeToString(body))), nil
	}
	if v, err := value.Parse(body, value.DefaultLimits); err == nil {
		out = out.With("value", v)
	}
	return out.With("text", value.String(string(body))), nil
}
