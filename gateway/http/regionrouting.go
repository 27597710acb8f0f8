package http

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/region"
)

// For data residency, a fabric can have regions: geo-partitions, each a child database that only some locations store. The key of a row
// there begins with the region and the person whom it concerns, as in "eu:alice:order1". Other locations forward a request for that row
// only if the region's policy allows it. This file extracts from an HTTP request what is needed to choose the region, relays requests to
// it, and keeps such keys out of the logs.

// rowAddress holds the indexes of a route's path segments that name a collection, a key and a region.
// A segment that the route lacks has the index mostSegments, which is beyond every path.
type rowAddress struct{ collection, key, region int }

func rowAddressOf(o *openapi.Operation) rowAddress {
	segment := func(parameter string, applies bool) int {
		if at := slices.Index(strings.Split(o.Path, "/"), parameter); at > 0 && applies {
			return at - 1
		}
		return mostSegments
	}
	return rowAddress{
		collection: segment("{collection}", true),
		key:        segment("{key}", o.Regional == operation.ByKey),
		region:     segment("{region}", o.Regional == operation.ByPath),
	}
}

// target returns the parts of the request from which api.Service.Do chooses a region.
func (a rowAddress) target(q *request) api.Target {
	o := q.operation
	t := api.Target{Collection: q.path.at(a.collection), Key: q.path.at(a.key), Region: q.query.choice("region")}
	takesCollection := o.Scope == operation.OfCollection || o.FeedTicket == operation.TicketOfCollection || o.FiltersByCollection
	if t.Collection == "" && takesCollection {
		t.Collection = q.query.get("collection")
	}
	if o.ListsEdges && q.query.get("direction") == "out" {
		t.From = q.query.get("vertex")
	}
	// A request that continues a cursor or a transaction is routed by its id, the Lease.
	if o.leaseSegment >= 0 && o.forwardable {
		t.Lease = q.path.at(o.leaseSegment)
	} else if o.Transaction == operation.TxJoined {
		t.Lease = q.api.Transaction
	}
	return t
}

// namedRegion returns the region that the header or the path names, or "".
func (a rowAddress) namedRegion(q *request) (string, error) {
	if q.relay != nil && q.relay.request.Region != "" { // another location has forwarded the request to a region
		return q.relay.request.Region, nil
	}
	name := q.path.at(a.region)
	for _, other := range q.hr.Header[region.Header] {
		if name = cmp.Or(name, other); name != other {
			return "", api.Fail(api.WrongScope, "the request names two regions, %s and %s", quote(name), quote(other))
		}
	}
	return name, nil
}

// movedLocation returns the Location header that redirects a request after a person's rows have moved to another region. movedTo replaces
// the key's prefix, such as "eu:alice". It returns "" if the client cannot be redirected.
func (a rowAddress) movedLocation(q *request, movedTo string) string {
	key := q.path.at(a.key)
	oldPrefix, ok := region.SubjectOf(key)
	// A client that is in a transaction, or that names a region, would follow the redirect into the old region.
	if !ok || q.api.Transaction != "" || q.header(region.Header) != "" || q.api.Target.Region != "" {
		return ""
	}
	segments := slices.Clone(q.path.seg[:q.path.n])
	segments[a.key] = movedTo + key[len(oldPrefix):]
	tenant, _ := q.caller()
	prefix := "/_tenant/" + tenant + "/_fabric/" + cmp.Or(q.path.fabric, api.SystemFabric) + "/_api/"
	for i := range segments { // the name of a file may have a slash
		segments[i] = strings.ReplaceAll((&url.URL{Path: segments[i]}).EscapedPath(), "/", "%2F")
	}
	return (&url.URL{Path: prefix}).EscapedPath() + strings.Join(segments, "/") + (&url.URL{RawQuery: q.hr.URL.RawQuery}).String()
}

// regionRelay carries requests to and from the locations that hold a region.
type regionRelay struct {
	server *Server
	scopes *api.Scopes // moves calls between a parent fabric and its regions
}

// serve answers a forwarded request on the machine that runs the region.
func (r regionRelay) serve(ctx context.Context, request *peer.Request) *peer.Reply {
	prechecked := api.ViaOwner(ctx) // the sender has already checked the host and throttled password attempts
	return r.server.ServeForwarded(prechecked, request)
}

// checkDiskAllowed returns an error if this location may not store the request's rows, even in a temporary file.
func (r regionRelay) checkDiskAllowed(q *request) error {
	if !q.api.Splits() {
		return nil
	}
	rows := r.scopes.Placed(&q.call, q.api.Target.Collection)
	if rows == nil || rows.MayStore() {
		return nil
	}
	if _, err := rows.Regions(); err != nil {
		return err
	}
	return api.Fail(api.WrongScope, "this file needs a temporary copy on disk, and this location is outside a region of the collection").
		WithHelp("Use JSON Lines, or the commands `selvedge import` and `selvedge export`, or send a request with the header `Selvedge-Region` to a member of each region.")
}

// redacted replaces, in logs, the path and the client address of a request that may concern regional rows.
const redacted = "(regional)"

// logged returns the path and the client address of a request as they may appear in a log.
func (r regionRelay) logged(q *request) (path, client string) {
	p := q.path
	if p.n == 0 { // the request was answered before its path was parsed
		_ = p.cut(q.hr.URL) // a malformed path still yields its tenant and fabric
	}
	if r.scopes.NeedsRedaction(&q.api, p.tenant, p.fabric) {
		return redacted, redacted
	}
	return q.hr.URL.Path, q.hr.RemoteAddr
}

// loggedPath returns the path for a log when only the http.Request is left, as after a panic.
func (r regionRelay) loggedPath(hr *http.Request) string {
	path, _ := r.logged(&request{hr: hr, api: api.Request{Call: new(api.Call)}})
	return path
}
