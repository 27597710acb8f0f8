package http

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/site"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
)

// Besides its files, a site serves the public functions that it has mounted, and on its own host also the API of its fabric.

// mount is set in a request that a site passes to a public function.
type mount struct {
	function string
	ownHost  string // empty below site.Prefix
}

func hostName(hr *http.Request) string {
	name, _, _ := strings.Cut(hr.Host, ":")
	return plainHost(name)
}

// siteOfHost returns the site whose own host a request names.
func (s *Server) siteOfHost(hr *http.Request) (site.Address, bool) {
	if s.sites.domain == "" {
		return site.Address{}, false
	}
	a, ok := site.ParseHost(hostName(hr), s.sites.domain)
	if !ok || s.hostServed(hr.Host) {
		return a, false
	}
	locations, _ := s.own()
	return a, !locations[plainHost(hr.Host)]
}

var siteAPIPath = regexp.MustCompile(`^(?:/_tenant/([^/]+))?/_fabric/([^/]+)(/_(?:api|admin|ws)/.*)$`)

// fromSiteToAPI turns a call of the API on a site's host into the request that a sandboxed page would send to the location. So no
// machine or location can take the page for the console, or for a program on its machine. Any other request is returned as it is.
func (s *Server) fromSiteToAPI(hr *http.Request) *http.Request {
	a, ok := s.siteOfHost(hr)
	if !ok {
		return hr
	}
	m := siteAPIPath.FindStringSubmatch(cmp.Or(hr.URL.RawPath, hr.URL.EscapedPath()))
	if m == nil || a.Fabric == "" {
		return hr
	}
	tenant := cmp.Or(a.Tenant, api.DefaultTenant(s.service))
	isDefault := m[1] == "" && m[2] == api.SystemFabric // clients send this if they were given no names
	if !isDefault && (cmp.Or(m[1], tenant) != tenant || m[2] != a.Fabric) {
		return hr
	}
	target, err := url.ParseRequestURI("/_tenant/" + url.PathEscape(tenant) + "/_fabric/" + url.PathEscape(a.Fabric) + m[3])
	if err != nil {
		return hr
	}
	hr = hr.Clone(hr.Context())
	hr.URL.Path, hr.URL.RawPath, hr.Host = target.Path, target.RawPath, "localhost"
	if own, err := url.Parse(s.service.Local().URL); err == nil && s.hostServed(own.Host) {
		hr.Host = own.Host
	}
	hr.Header.Set("Origin", "null")
	hr.Header.Del("Cookie")
	return hr
}

// unknownHandler is the peer.HandlerHeader of a visit to a site that another replica set has. No function has this name.
const unknownHandler = "/"

// delegatedHandler returns the value of peer.HandlerHeader if the owner has set it.
func (s *Server) delegatedHandler(hr *http.Request) string {
	if routes := s.service.Routes; routes == nil || !routes.Follower() || !api.IsViaOwner(hr.Context()) || hr.Header.Get(peer.HandlerHeader) == unknownHandler {
		return ""
	}
	return hr.Header.Get(peer.HandlerHeader)
}

// ownerServesHost reports whether the owner has forwarded a request for one of its own names. It also forwards those for the hosts of sites,
// on which a machine with another http.site-domain must not serve the console or the API.
func (s *Server) ownerServesHost(hr *http.Request) bool {
	return api.IsViaOwner(hr.Context()) && (hr.Header.Get(peer.HandlerHeader) == "" || strings.HasPrefix(hr.URL.Path, site.Prefix))
}

// visitSite answers with a file of the site, or with the handler that is mounted at the path.
func (q *request) visitSite(a site.Address) {
	s := q.server
	if q.mount.function = s.delegatedHandler(q.hr); q.mount.function == "" {
		if q.run(s.routes.byID["visitSite"]); q.mount.function == "" {
			return
		}
		q.call, q.api = api.Call{}, api.Request{Envelope: &q.envelope, Call: &q.call, Codec: q, Abort: q.api.Abort}
	}
	tail := q.hr.URL.EscapedPath()
	if a.OwnOrigin {
		q.mount.ownHost = hostName(q.hr)
	} else if rest, ok := strings.CutPrefix(tail, site.Prefix+a.Tenant+"/"+a.Fabric); ok {
		tail = rest
	} else {
		tail = (&url.URL{Path: a.Path}).EscapedPath()
	}
	q.path = path{tenant: a.Tenant, fabric: a.Fabric, seg: [mostSegments]string{publicPrefix, q.mount.function}, n: 2, tail: cmp.Or(tail, "/")}
	q.run(s.routes.byID["visitFunction"])
}

// withHandler returns the request to forward to the machine that has the site, or runs the mounted function.
func (q *request) withHandler(hr *http.Request) *http.Request {
	hr = hr.Clone(hr.Context())
	hr.Header.Set(peer.HandlerHeader, cmp.Or(q.mount.function, unknownHandler))
	if q.relay != nil {
		q.relay.request.Header = hr.Header
	}
	return hr
}
