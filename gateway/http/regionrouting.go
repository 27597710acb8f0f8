package http

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/forwarding"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/region"
)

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
	return rowAddress{segment("{collection}", true), segment("{key}", o.Regional == operation.ByKey), segment("{region}", o.Regional == operation.ByPath)}
}

// target reads the parts of the request from which api.Service.Do chooses a region: a child database for rows that only some
// locations may store. Lease is the id of a cursor or transaction. Spreads means that the request can be split over several
// regions.
func (a rowAddress) target(q *request) api.Target {
	o := q.operation
	t := api.Target{Collection: q.path.at(a.collection), Key: q.path.at(a.key), Region: q.query.choice("region"), Spreads: o.spread != nil}
	if t.Collection == "" && (o.Scope == operation.OfCollection || o.FeedTicket == operation.TicketOfCollection || o.ID == "listConflicts") {
		t.Collection = q.query.get("collection")
	}
	if o.ID == "listEdges" && q.query.get("direction") == "out" {
		t.From = q.query.get("vertex")
	}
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

// movedLocation returns the URL of the request's row after its data subject (the person whom it concerns) has moved to another region.
// It returns "" if the client cannot be redirected.
func (a rowAddress) movedLocation(q *request, movedTo string) string {
	key := q.path.at(a.key)
	subject, ok := region.SubjectOf(key)
	if !ok || q.api.Transaction != "" || q.header(region.Header) != "" || q.api.Target.Region != "" { // the client would follow it with the old region
		return ""
	}
	segments := slices.Clone(q.path.seg[:q.path.n])
	segments[a.key] = movedTo + key[len(subject):]
	prefix := "/_tenant/" + q.call.Tenant + "/_fabric/" + cmp.Or(q.path.fabric, api.SystemFabric) + "/_api/"
	return (&url.URL{Path: prefix + strings.Join(segments, "/"), RawQuery: q.hr.URL.RawQuery}).String()
}

// regionRelay carries requests to and from the locations that hold a region.
type regionRelay struct {
	server *Server
	scopes *api.Scopes // moves calls between a parent fabric and its regions
}

// serve answers a forwarded request on the machine that runs the region. ViaOwner marks that the sender has already checked the
// host and throttled password attempts.
func (r regionRelay) serve(ctx context.Context, request *forwarding.Request) *forwarding.Reply {
	return r.server.ServeForwarded(routing.ViaOwner(ctx), request)
}

// sendPart runs part, a subrequest, in a region, and adds its session token to that of the request. It may be called
// concurrently. Call it within api.WaitForClient, which frees the request's processor slot, because the subrequest needs one of
// its own.
func (r regionRelay) sendPart(ctx context.Context, q *request, name string, part *forwarding.Request) (*forwarding.Reply, error) {
	if q.redeemed != "" { // the client sent a ticket; the part gets the credential that it was exchanged for
		signed := *part
		signed.Header = http.Header(part.Header).Clone()
		signed.Header["Authorization"], part = []string{q.redeemed}, &signed
	}
	reply, err := r.scopes.Send(ctx, &q.api, name, part)
	if err != nil {
		return nil, err
	}
	h := http.Header(reply.Header)
	q.partsMu.Lock()
	defer q.partsMu.Unlock()
	r.scopes.MergeSession(&q.call, h.Get(sessionHeader), h.Get(sessionLostHeader))
	return reply, nil
}

// redacted replaces, in logs, the path and the client address of a request that may concern regional rows.
const redacted = "(regional)"

// logged returns the path and the client address of a request as they may appear in a log.
func (r regionRelay) logged(q *request) (path, client string) {
	p := q.path
	if p.n == 0 { // it was answered before routing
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
