package locationroute

import (
	"context"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/internal/scope/call"
)

// Rows that must stay in the EU, say, are kept in a region: a geo-partition of a fabric that only some locations, its members, store.
// When a client asks another location for those rows, that location forwards the request to a member, if the region's policy on access
// from outside allows it.

// requestCall carries the request of a client, which the member admits like one of its own.
var requestCall = call.Call[Request, *Reply]{Method: "request", From: call.AnyLocation, To: call.Region, Tunnel: true,
	Request: call.Gob[Request](), Reply: call.Gob[*Reply]()}

// Regions forwards requests to the members of regions. Its directory finds the members and makes the RPCs. Regions is safe for
// concurrent use.
type Regions struct {
	directory regional.Directory
}

// KeyedDirectory is implemented by a directory whose regions can have several members.
type KeyedDirectory interface {
	// CallKeyed is like CallAt, but passes a key to the region's Router: the idempotency key, marked if the call publishes.
	CallKeyed(ctx context.Context, location, key string, ref regional.Ref, method string, body []byte) ([]byte, error)
}

// NewRegions returns a Regions for this location.
func NewRegions(directory regional.Directory) *Regions {
	return &Regions{directory: directory}
}

// Serve answers the requests that arrive for this location's regions. serve must apply the region's policy. It returns nil if it has
// not run the request.
func (r *Regions) Serve(serve func(context.Context, *Request) *Reply) {
	requestCall.Handle(r.directory, func(ctx context.Context, in call.Inbound, request Request) (*Reply, error) {
		request.Region, request.From, request.Outsider = in.Region, in.From, in.Outsider
		reply := serve(ctx, &request)
		return reply, reply.Err()
	})
}

// ErrMoving is how the handler of a call declines it. The location tries again unless it is stopping.
const ErrMoving = Declined("is stopping, or is moving the region to another machine")

// Destination says which member gets a request.
type Destination struct {
	regional.Ref
	Location string // the member that holds the request's cursor or transaction; empty for the nearest member
	Key      string // the idempotency key, qualified by its caller
	// Publishes says that the request must not overtake the messages that this location has sent to the region before.
	Publishes bool
	// MayPublish says that the request runs a user's code, whose messages must keep that order. See MessageGuard.
	MayPublish bool
	// Commits says that the request commits a transaction at Location. That may have messages, which later ones must not overtake.
	Commits bool
}

// publishMark precedes the key, which may be empty, of a call that publishes. No caller's name begins with it.
const publishMark = "\x00"

// commitMark is the key of a call that Commits.
const commitMark = "\x01"

// mayPublishMark is like publishMark, for a call that MayPublish.
const mayPublishMark = "\x02"

// routerKey returns what the Router must know of a call.
func (d *Destination) routerKey() string {
	switch {
	case d.Location == "" && d.Publishes:
		return publishMark + d.Key
	case d.Location == "" && d.MayPublish:
		return mayPublishMark + d.Key
	case d.Location == "":
		return d.Key
	case d.Publishes:
		return publishMark
	case d.MayPublish:
		return mayPublishMark
	case d.Commits:
		return commitMark
	}
	return ""
}

// Send runs a request in a region.
func (r *Regions) Send(ctx context.Context, to Destination, request *Request) (_ *Reply, err error) {
	span, request := startSpan(ctx, request)
	defer func() { endSpan(span, err) }()
	return requestCall.Over(*request, r.Carrier(ctx, to))
}

// Carrier is Call for call.Call.Over.
func (r *Regions) Carrier(ctx context.Context, to Destination) func(string, []byte) ([]byte, error) {
	return func(method string, body []byte) ([]byte, error) { return r.Call(ctx, to, method, body) }
}

// Call invokes a method of the directory at the member that to chooses.
func (r *Regions) Call(ctx context.Context, to Destination, method string, body []byte) ([]byte, error) {
	key := to.routerKey()
	if keyed, ok := r.directory.(KeyedDirectory); ok && key != "" {
		return keyed.CallKeyed(ctx, to.Location, key, to.Ref, method, body)
	}
	if to.Location != "" {
		return r.directory.CallAt(ctx, to.Location, to.Ref, method, body)
	}
	return r.directory.Call(ctx, to.Ref, method, body)
}
