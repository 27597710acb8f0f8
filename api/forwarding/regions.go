package forwarding

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Rows that must stay in the EU, say, are kept in a region: a geo-partition of a fabric that only some locations, its members, store.
// When a client asks another location for those rows, that location forwards the request to a member, if the region's policy on access
// from outside allows it.

// The RPC methods that Regions registers with regional.Directory.
const (
	requestMethod = "request" // runs a Request
	locateMethod  = "locate"  // returns the name of the member that answers
)

// nearestTTL is how long requests with new idempotency keys go to the same member before the directory chooses again.
const nearestTTL = 30 * time.Second

// Regions forwards requests to the members of regions. Its directory finds the members and makes the RPCs. Regions is safe for
// concurrent use.
type Regions struct {
	directory regional.Directory
	location  string
	clock     env.Clock

	mu      sync.Mutex
	nearest map[regional.Ref]nearestMember
	// keys maps the hash of each idempotency key to the member that received it. A retry at another member, which may not have the
	// write yet, would run it twice. olderKeys is the previous generation of keys, replaced at rotatedAt.
	keys, olderKeys map[uint64]keyBinding
	rotatedAt       time.Duration
}

type nearestMember struct {
	location string
	expires  time.Duration
}

type keyBinding struct {
	location string
	repeated bool // a second request has come with the key
}

// NewRegions returns a Regions for this location, whose name is location.
func NewRegions(directory regional.Directory, location string, clock env.Clock) *Regions {
	return &Regions{directory: directory, location: location, clock: clock, nearest: map[regional.Ref]nearestMember{}}
}

// Serve answers the requests that arrive for this location's regions. serve must apply the region's policy. It returns nil if it has
// not run the request.
func (r *Regions) Serve(serve func(context.Context, *Request) *Reply) {
	r.directory.Handle(locateMethod, func(context.Context, regional.Inbound) ([]byte, error) { return []byte(r.location), nil })
	r.directory.Handle(requestMethod, func(ctx context.Context, in regional.Inbound) ([]byte, error) {
		var request Request
		if err := decode(in.Body, &request); err != nil {
			return nil, errcode.Fail(errcode.BadParameter, "the forwarded request is malformed")
		}
		request.Region, request.From, request.Outsider = in.Region, in.From, in.Outsider
		reply := serve(ctx, &request)
		if reply == nil {
			return nil, errcode.Fail(errcode.RegionUnreachable, "region %s is stopping at %s, or is moving to another machine there", in.Region, r.location)
		}
		return encode(reply)
	})
}

// Destination says which member gets a request.
type Destination struct {
	regional.Ref
	Location string // the member that holds the request's cursor or transaction; empty for the nearest member
	Key      string // the idempotency key, qualified by its caller, if retries must reach the same member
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
	switch {
	case to.Location != "":
		return r.directory.CallAt(ctx, to.Location, to.Ref, method, body)
	case to.Key != "":
		return r.sendKeyed(ctx, to, method, body)
	}
	return r.directory.Call(ctx, to.Ref, method, body)
}

// sendKeyed binds the key to a member before it sends, so that a concurrent repeat goes there too.
func (r *Regions) sendKeyed(ctx context.Context, to Destination, method string, body []byte) (reply []byte, err error) {
	hash := keyHash(to.Tenant + "/" + to.Fabric + "/" + to.Region + "/" + to.Key)
	for range 2 { // the remembered member may have failed since
		var location string
		if location, err = r.locate(ctx, to.Ref); err != nil {
			return nil, err
		}
		if reply, err = r.directory.CallAt(ctx, r.bind(hash, location), to.Ref, method, body); err == nil {
			break
		}
		if e := errcode.From(err); !r.recordFailure(to.Ref, hash, e.Code == errcode.RegionUnreachable && !e.InDoubt) {
			break
		}
	}
	return reply, err
}

func (r *Regions) locate(ctx context.Context, ref regional.Ref) (string, error) {
	now := r.clock.Monotonic()
	r.mu.Lock()
	known, ok := r.nearest[ref]
	r.mu.Unlock()
	if ok && now < known.expires {
		return known.location, nil
	}
	name, err := r.directory.Call(ctx, ref, locateMethod, nil)
	if err != nil {
		return "", err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nearest[ref] = nearestMember{string(name), now + nearestTTL}
	return string(name), nil
}

// bind returns the member that a key is bound to, and binds a new key to wanted. It remembers at least the last maxPins keys of the last keyTTL.
func (r *Regions) bind(hash uint64, wanted string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := r.clock.Monotonic(); r.keys == nil || len(r.keys) >= maxPins || now-r.rotatedAt > keyTTL {
		r.keys, r.olderKeys, r.rotatedAt = map[uint64]keyBinding{}, r.keys, now
		maps.DeleteFunc(r.nearest, func(_ regional.Ref, m nearestMember) bool { return m.expires < now })
	}
	for _, keys := range [...]map[uint64]keyBinding{r.keys, r.olderKeys} {
		if bound, ok := keys[hash]; ok {
			keys[hash] = keyBinding{bound.location, true}
			return bound.location
		}
	}
	r.keys[hash] = keyBinding{location: wanted}
	return wanted
}

// recordFailure records a failed call. It frees the key, and reports true, if no request with that key can have run.
func (r *Regions) recordFailure(ref regional.Ref, hash uint64, unsent bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.nearest, ref)
	if !unsent || r.keys[hash].repeated || r.olderKeys[hash].repeated {
		return false
	}
	delete(r.keys, hash)
	delete(r.olderKeys, hash)
	return true
}
