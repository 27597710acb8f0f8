package call

import (
	"context"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/invariant"
	"github.com/selvedge-db/selvedge/region"
)

// Sender says who may send a call.
type Sender uint8

// The senders, from the narrowest to the widest.
const (
	ThisLocation Sender = iota + 1 // another scope, set or machine of the receiving location
	Members                        // also the members of the called scope
	AnyLocation                    // any location that has the parent
)

// Target says what a call addresses. Parent can be added to Region or Machine with |.
type Target uint8

// The targets.
const (
	Region   Target = 1 << iota // a region or shard, which is open when the handler runs
	Parent                      // the global data; the Ref has no region
	Machine                     // the machine that runs a region, which may still be copying it
	Location                    // the leader of a location, about a region that need not exist
)

// Call declares a request of type R to a scope, with a reply of type T.
type Call[R, T any] struct {
	Method string
	From   Sender
	To     Target
	// Shows is the most that the request or the reply shows of the region's data. If the policy keeps that in, outsiders are refused.
	Shows region.Data
	// ShowsFor, unless nil, lowers Shows for one request.
	ShowsFor func(*R) region.Data
	// As returns the caller as whom the request runs, or nil if this request has none. Without As the call runs as the system.
	As func(*R) (*Caller, error)
	// Tunnel replaces Shows for a request that only wraps another, which is admitted by itself: that of a client, or the opening of a feed.
	Tunnel bool
	// Valid, unless nil, reports whether a decoded request has all that As and the handler rely on.
	Valid   func(*R) bool
	Request Codec[R]
	Reply   Codec[T]
}

// Unless returns data, or region.NoData if exempt is true.
func Unless(exempt bool, data region.Data) region.Data {
	if exempt {
		return region.NoData
	}
	return data
}

// Send runs the call at the nearest member.
func (q Call[R, T]) Send(ctx context.Context, t Transport, ref Ref, request R) (T, error) {
	return q.SendAt(ctx, t, "", ref, request)
}

// SendAt runs the call at one location. It is Send if the location is empty.
func (q Call[R, T]) SendAt(ctx context.Context, t Transport, location string, ref Ref, request R) (T, error) {
	return q.Over(request, func(method string, body []byte) ([]byte, error) { return t.CallAt(ctx, location, ref, method, body) })
}

// Over runs the call through a function that carries its bytes.
func (q Call[R, T]) Over(request R, carry func(method string, body []byte) ([]byte, error)) (none T, _ error) {
	body, err := q.Request.Marshal(request)
	if err == nil {
		body, err = carry(q.Method, body)
	}
	if err != nil {
		return none, err
	}
	reply, err := q.Reply.Unmarshal(body)
	if err != nil {
		return none, errcode.Fail(errcode.Internal, "the reply to the call %s is malformed", q.Method)
	}
	return reply, nil
}

// Handle registers the handler of a call that runs as the system.
func (q Call[R, T]) Handle(registry Registry, handler func(context.Context, Inbound, R) (T, error)) {
	invariant.Check(q.As == nil, "the call %s runs as its caller, and needs HandleAs", q.Method)
	register(q, registry, nil, func(ctx context.Context, _ struct{}, in Inbound, r R) (T, error) { return handler(ctx, in, r) })
}

// Resumer rebuilds a caller in the called scope, and waits until that has what the caller's session and consistency level require.
type Resumer[C any] func(context.Context, Inbound, *Caller) (C, error)

// HandleAs registers the handler of a call that runs as its caller. The handler must check the caller's rights to what it uses.
func HandleAs[C, R, T any](q Call[R, T], registry Registry, resume Resumer[C], handler func(context.Context, C, Inbound, R) (T, error)) {
	invariant.Check(q.As != nil, "the call %s runs as the system, and needs Handle", q.Method)
	register(q, registry, resume, handler)
}

func register[C, R, T any](q Call[R, T], registry Registry, resume Resumer[C], handler func(context.Context, C, Inbound, R) (T, error)) {
	d := q.declaration()
	registry.Register(Endpoint{d, func(ctx context.Context, in Inbound) ([]byte, error) {
		c, request, err := admit(ctx, &q, registry, resume, &in)
		if err != nil {
			return nil, err
		}
		reply, err := handler(ctx, c, in, request)
		if err != nil {
			return nil, err
		}
		return q.Reply.Marshal(reply)
	}})
}

// admit takes all steps that precede a handler, and completes in.
func admit[C, R, T any](ctx context.Context, q *Call[R, T], regions Regions, resume Resumer[C], in *Inbound) (c C, request R, err error) {
	if err := checkSender(q.Method, q.From, q.To, in); err != nil {
		return c, request, err
	}
	var caller *Caller
	if request, caller, err = q.decode(in.Body); err != nil {
		return c, request, err
	}
	in.Body = nil
	checkPolicy := func() error {
		if q.To&Region == 0 || q.Tunnel {
			return nil
		}
		return CheckPolicy(regions, in, caller, q.shows(&request))
	}
	if err := checkPolicy(); err != nil || caller == nil {
		return c, request, err
	}
	if c, err = resume(ctx, *in, caller); err != nil {
		return c, request, err
	}
	return c, request, checkPolicy() // it may have changed during the wait
}

func (q *Call[R, T]) decode(body []byte) (request R, caller *Caller, err error) {
	request, err = q.Request.Unmarshal(body)
	valid := err == nil && (q.Valid == nil || q.Valid(&request))
	if valid && q.As != nil {
		caller, err = q.As(&request)
	}
	if !valid || err != nil {
		return request, nil, errcode.Fail(errcode.BadParameter, "the request of the call %s is malformed", q.Method)
	}
	return request, caller, nil
}

func (q *Call[R, T]) shows(request *R) region.Data {
	if q.ShowsFor == nil {
		return q.Shows
	}
	return min(q.Shows, q.ShowsFor(request))
}

func checkSender(method string, from Sender, to Target, in *Inbound) error {
	switch {
	case in.Region == "" && to&Parent == 0, in.Region != "" && to&^Parent == 0:
		return errcode.Fail(errcode.Forbidden, "the call %s is not for the scope %s", method, in.FabricName())
	case from == ThisLocation && !in.Local, from == Members && in.Outsider && !in.Local:
		return errcode.Fail(errcode.Forbidden, "location %s may not send the call %s to %s", in.From, method, in.FabricName())
	}
	return nil
}
