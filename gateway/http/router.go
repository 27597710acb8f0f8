package http

import (
	"net/url"
	"strings"

	"github.com/selvedge-db/selvedge/api"
)

// path is a request's path, cut: tenant and fabric of the prefix, then the
// segments behind it and behind _api or _admin.
type path struct {
	tenant, fabric string
	database       bool // the fabric was named as drivers of the AQL family do
	seg            [mostSegments]string
	n              int
	tail           string         // for a public function: the path after its name, as it was sent
	gaps           uint16         // bit i is set if an empty segment stood before seg[i], or at the end for i == n
	topicKind      api.StreamKind // what the prefix of a stream's name said
}

// mostSegments is how many a path has behind the prefix.
const mostSegments = 9

// at gives a segment, or nothing.
func (p *path) at(i int) string {
	if i < p.n {
		return p.seg[i]
	}
	return ""
}

// cut reads the path of a URL. Clients send double slashes and one at the end,
// so empty segments are only noted, for routes.lacksName.
func (p *path) cut(u *url.URL) error {
	rest, escaped := u.Path, false
	if u.RawPath != "" {
		rest, escaped = u.RawPath, true
	}
	prefix := ""
	start, slash := true, false
	for rest != "" {
		var s string
		s, rest, slash = strings.Cut(rest, "/")
		if s == "" {
			p.gaps |= 1 << p.n
			continue
		}
		if escaped {
			plain, err := url.PathUnescape(s)
			if err != nil {
				return api.Fail(api.BadParameter, "path: %v", err)
			}
			s = plain
		}
		switch {
		case prefix == "_fabric" || prefix == "_db":
			p.database = prefix == "_db"
			p.fabric, prefix = s, ""
			continue
		case prefix == "_tenant":
			p.tenant, prefix = s, ""
			continue
		case start && (s == "_fabric" || s == "_db" || s == "_tenant"):
			prefix = s
			continue
		case start && (s == "_api" || s == "_admin"):
			start = false
			continue
		}
		start = false
		if p.n == len(p.seg) {
			return api.Fail(api.RouteNotFound, "the path has more than %d segments", len(p.seg))
		}
		p.seg[p.n] = s
		p.n++
		if p.n == 2 && p.seg[0] == publicPrefix {
			if p.tail = "/" + rest; !escaped {
				p.tail = (&url.URL{Path: p.tail}).EscapedPath()
			}
			return nil
		}
	}
	if slash {
		p.gaps |= 1 << p.n
	}
	return nil
}

// route finds the operation and answers the request. It returns the errors that need no credential and no audit entry.
func (q *request) route() error {
	kind := q.async()
	if kind == "" && q.server.pages.at(q.hr.URL.Path) != nil {
		q.run(q.server.routes.byID["showPage"])
		return nil
	}
	if err := q.path.cut(q.hr.URL); err != nil {
		return err
	}
	if kind != "" {
		q.run(q.server.routes.byID["startJob"])
		return nil
	}
	found, allowed, open := q.server.routes.find(&q.path, q.hr.Method, q.query)
	switch {
	case found != nil && q.server.routes.lacksName(&q.path, q.hr.Method, found):
		q.do(&noRoute, func() error {
			return api.Fail(api.BadParameter, "a name or key in the path %s is empty: fill it in, or remove the extra slash", quote(q.hr.URL.Path))
		})
	case found != nil:
		q.run(found)
	case allowed == "":
		q.do(&noRoute, func() error { return api.Fail(api.RouteNotFound, "%s %s", q.hr.Method, quote(q.hr.URL.Path)) })
	case open:
		return q.allow(allowed)
	default:
		q.do(&noRoute, func() error { return q.allow(allowed) })
	}
	return nil
}

// routeStarting answers while the location is not so far that it can serve.
func (q *request) routeStarting() error {
	if err := q.path.cut(q.hr.URL); err != nil {
		return err
	}
	if found, _, _ := q.server.routes.find(&q.path, q.hr.Method, q.query); found != nil && q.path.at(0) == "health" {
		q.run(found)
		return nil
	}
	reason := "it is starting"
	if reasons := q.server.service.Health().Reasons; len(reasons) > 0 {
		reason = reasons[0]
	}
	return api.Fail(api.ReadOnly, "it serves nothing yet: %s", reason)
}

// comesLater answers the parts of the reference that are not there at all.
func (q *request) comesLater() error {
	if q.path.at(0) == "streams" {
		return later("this operation of streams comes later")
	}
	return later(q.path.at(0) + " comes later")
}

// later answers what the reference has and this version has not.
func later(what string) error { return api.Fail(api.NotAvailable, "%s", what) }

// allow refuses a method that the path does not have.
func (q *request) allow(methods string) error {
	q.w.Header()["Allow"] = []string{methods}
	return api.Fail(api.MethodNotAllowed, "%s; there are %s", quote(q.hr.Method), methods)
}
