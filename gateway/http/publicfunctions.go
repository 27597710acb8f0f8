package http

import (
	"cmp"
	"maps"
	"net/http"
	"regexp"
	"slices"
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
		Idempotency: q.header("Idempotency-Key"), Session: q.header(sessionHeader)}
	if q.mount.function != "" {
		if region != "" {
			return api.Fail(api.WrongScope, "a handler of a site finds its regions by itself: leave out the header Selvedge-Region")
		}
		if q.mount.ownHost != "" { // see serveFile
			q.envelope.Routing.Forwardable, q.envelope.Routing.RegionForwardable = false, false
		}
	}
	q.call.Detach = q.detach // lets an action (a function that runs its own transactions) continue after the client disconnects
	stream, visitor := &publicStream{q: q}, functions.Visitor{OwnHost: q.mount.ownHost, Unframed: !q.hr.ProtoAtLeast(1, 1)}
	if q.canStream() {
		visitor.Stream = stream
	}
	reply, err := q.functions().CallPublic(q.ctx, &q.api, q.path.at(1), q.publicEvent, visitor)
	switch {
	case stream.control != nil:
		stream.end(err)
		return nil
	case err != nil && region == "" && q.mount.ownHost == "": // at another location's address, the path would not be the site's
		return q.redirectToMember(err)
	case functions.NeedsMember(err):
		return api.AsError(err).WithHelp("The region does not forward its rows. Point the site's host name at a location of the region, or give the region the policy outside: forward.")
	case err != nil:
		return err
	}
	q.writePublicHead(reply)
	if q.hr.Method != http.MethodHead {
		_, _ = q.w.Write(reply.Body) // a write fails only if the client has left
	}
	return nil
}

func (q *request) writePublicHead(reply functions.PublicReply) {
	h, own := q.headers(), http.Header{}
	if q.envelope.Session == "" { // only a client of the API has a use for the token, and it has sent one
		delete(h, sessionHeader)
	}
	if q.stream {
		h.Set("Content-Type", "application/octet-stream")
		h.Set("X-Accel-Buffering", "no")
	}
	for _, set := range reply.Headers {
		if strings.EqualFold(set.Name, "Set-Cookie") {
			own.Add(set.Name, set.Value.Str())
		} else {
			own.Set(set.Name, set.Value.Str())
		}
	}
	if q.mount.ownHost != "" {
		// The reply may depend on cookies, so only the handler can open it to other origins and to shared caches.
		delete(h, "Access-Control-Allow-Origin")
		delete(h, "Access-Control-Expose-Headers")
		if own["Cache-Control"] == nil || own["Set-Cookie"] != nil && !strings.Contains(strings.ToLower(own.Get("Cache-Control")), "no-store") {
			own.Set("Cache-Control", "private, no-cache")
		}
	} else {
		// A function's page has this server's origin, and must not reach what the admin console stores in the browser.
		// Browsers enforce this policy in addition to the function's own.
		own.Add("Content-Security-Policy", "sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads")
		if target := own.Get("Location"); target != "" && (q.mount.function != "" || reply.IsResponse && reply.Status/100 == 3 && !q.isProxied()) {
			own.Set("Location", rebaseLocation(target, q.hr.Host, q.handlerBase()))
		}
	}
	maps.Copy(h, own)
	h.Set("X-Content-Type-Options", "nosniff")
	q.status = reply.Status
	q.w.WriteHeader(reply.Status)
}

// isProxied reports whether a reverse proxy has announced itself. It may give the handler another address, and have routes of its own.
func (q *request) isProxied() bool {
	return slices.ContainsFunc([]string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Prefix", "X-Forwarded-Proto", "X-Real-Ip"},
		func(name string) bool { return q.header(name) != "" })
}

// handlerBase returns the beginning of the request's path that the handler does not see.
func (q *request) handlerBase() string {
	sent := cmp.Or(q.hr.URL.RawPath, q.hr.URL.EscapedPath())
	return "/" + strings.TrimLeft(strings.TrimSuffix(sent, q.path.tail), "/") // two slashes would begin a host name
}

// locationPath matches the paths that a handler can only mean as those of the location, such as its own address.
var locationPath = regexp.MustCompile(`^/(_tenant|_fabric|_db|_api|_admin|_open|_site|console|web)([/?#]|$)`)

// rebaseLocation puts base in front of the path of a redirect within the host.
func rebaseLocation(target, host, base string) string {
	origin := ""
	for _, scheme := range []string{"http://", "https://"} {
		if strings.HasPrefix(target, scheme+host+"/") {
			origin = scheme + host
		}
	}
	rest := target[len(origin):]
	if !strings.HasPrefix(rest, "/") || strings.HasPrefix(rest, "//") || locationPath.MatchString(rest) {
		return target
	}
	return origin + base + rest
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
