package locationroute

import (
	"context"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/errcode"
)

// Rows that must stay in the EU, say, are kept in a region: a geo-partition of a fabric that only some locations, its members, store.
// When a client asks another location for those rows, that location forwards the request to a member, if the region's policy on access
// from outside allows it.

// requestMethod is the RPC that runs a Request. Regions registers it with regional.Directory.
const requestMethod = "request"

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
	r.directory.Handle(requestMethod, func(ctx context.Context, in regional.Inbound) ([]byte, error) {
		var request Request
		if err := decode(in.Body, &request); err != nil {
			return nil, errcode.Fail(errcode.BadParameter, "the forwarded request is malformed")
		}
		request.Region, request.From, request.Outsider = in.Region, in.From, in.Outsider
		reply := serve(ctx, &request)
		if err := reply.Err(); err != nil {
			return nil, err
		}
		return encode(reply)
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
	case d.Commits:
		return commitMark
	}
	return ""
}

// Send runs a request in a region.
func (r *Regions) Send(ctx context.Context, to Destination, request *Request) (_ *Reply, err error) {
	span, request := startSpan(ctx, request)
	defer func() { endSpan(span, err) }()
	body, err := encode(request)
	if err != nil {
		return nil, err
	}
	if body, err = r.Call(ctx, to, requestMethod, body); err != nil {
		return nil, err
	}
	reply := new(Reply)
	return reply, decode(body, reply)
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
