package api

import (
	"cmp"
	"context"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/api/internal/purgewatch"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/region"
)

// A request that covers several regions runs a handler in each, as the same caller, on the machine that runs the region. A RegionCall
// has one answer, and a RegionFeed a stream of items. Both travel as gob, unless the region runs on this machine.

// regionHandlers has the handlers of a service.
type regionHandlers struct {
	hub       *regionfeed.Hub
	waits     tail.Waits
	purges    *purgewatch.Watch
	local     sync.Map // the typed handlers, by name
	producers sync.Map // a producerFunc for each RegionFeed

	silentUntil sync.Map // a monotonic time by regional.Ref; see silenceMemory
}

func (h *regionHandlers) close() {
	h.purges.Close()
	h.hub.Close()
}

type producerFunc = func(context.Context, regional.Inbound) (regionfeed.Producer, error)

func (h *regionHandlers) openProducer(ctx context.Context, in regional.Inbound) (regionfeed.Producer, error) {
	var head struct{ Name string }
	if err := regionfeed.Decode(in.Body, &head); err != nil {
		return nil, err
	}
	open, known := h.producers.Load(head.Name)
	if !known {
		return nil, Fail(RegionUnreachable, "a member of region %s runs an older version", in.Region)
	}
	return open.(producerFunc)(ctx, in)
}

type regionRequest[R any] struct {
	Name    string
	Caller  call.Caller
	Copies  int
	Request R
}

type regionReply[T any] struct {
	Session, Lost string
	Result        T
}

// RegionCaller is the caller of a request in a parent fabric, for use in its regions. It is safe for concurrent use.
type RegionCaller struct {
	scopes *Scopes
	call   *Call // only names the fabric and the forwarding location
	caller call.Caller
	copies int
	// pinned makes an outsider always ask the same member, for state that members do not share.
	pinned  bool
	members map[string]string // by region, where that state is at another member; it must not change during a call
	// observe, unless nil, gets the session token of each reply.
	observe func(token, lost string)
}

// Caller returns the caller of c.
func (s *Scopes) Caller(c *Call) *RegionCaller {
	rc := &RegionCaller{scopes: s, call: &Call{Tenant: c.Tenant, FabricName: parentName(c.FabricName), via: c.via}, caller: s.callerOf(c), copies: c.copies}
	rc.caller.Idempotency = "" // the key belongs to the whole request
	return rc
}

// Regions lists the regions of a placement, or all for nil. The policies of the hidden ones keep their rows from this location.
func (rc *RegionCaller) Regions(p *region.Placement) (readable, hidden []string, err error) {
	all, err := rc.scopes.list(rc.call.Tenant, rc.call.FabricName)
	for _, info := range all {
		switch {
		case p != nil && !p.Includes(info.Name):
		case rc.mayRead(info):
			readable = append(readable, info.Name)
		default:
			hidden = append(hidden, info.Name)
		}
	}
	return readable, hidden, err
}

func (rc *RegionCaller) mayRead(info regional.Info) bool {
	return info.Releases(region.RowData) || !rc.scopes.leavesRegion(rc.call, info)
}

// Refusal returns the error for a hidden region.
func (rc *RegionCaller) Refusal(name string) error {
	info, err := rc.scopes.Find(rc.call, name)
	if err != nil {
		return err
	}
	return rc.scopes.OutsideError(rc.call, info)
}

// locate returns a visit if this machine runs the region, and else the member to ask, which is empty for any.
func (rc *RegionCaller) locate(ctx context.Context, name string) (_ *regionVisit, member string, _ error) {
	s := rc.scopes
	info, err := s.Find(rc.call, name)
	switch {
	case err != nil:
		return nil, "", err
	case !rc.mayRead(info):
		return nil, "", s.OutsideError(rc.call, info)
	case rc.members[name] != "" && rc.members[name] != s.location:
		return nil, rc.members[name], nil
	case rc.pinned && info.Member:
		member = s.location
	case rc.pinned && len(info.Locations) > 0:
		member = s.keeper(rc.call, info)
	}
	if !info.Member {
		return nil, member, nil
	}
	v, err := s.visit(ctx, regional.Inbound{Ref: s.ref(rc.call, name), From: s.location}, rc.caller)
	if regionfeed.Interrupted(err) && ctx.Err() == nil {
		err = nil
	}
	return v, member, err
}

// regionVisit is a call in a region that this machine runs. A move of the region waits for it to leave.
type regionVisit struct {
	machineroute.Visit
	scopes *Scopes
	call   *Call
	region string
	from   string // the location of the request
}

func (s *Scopes) visit(ctx context.Context, in regional.Inbound, caller call.Caller) (_ *regionVisit, err error) {
	v := &regionVisit{scopes: s, region: in.Region, from: in.From}
	defer func() {
		if err != nil {
			v.Leave()
		}
	}()
	if routes := s.service.Routes; routes != nil {
		if routes.Enter(&v.Visit, machineroute.Fabric{Tenant: in.Tenant, Name: in.Ref.FabricName()}, machineroute.NeedWritable) != nil || routes.Sync(ctx) != nil {
			return nil, regionfeed.Interruption(in.Region)
		}
	}
	if in.Fabric, err = s.service.Regions.Open(ctx, in.Ref); err != nil {
		return nil, err
	}
	if v.call, err = s.resume(ctx, in, caller); err == nil {
		err = v.checkPolicy()
	}
	if err != nil {
		return nil, err
	}
	return v, nil
}

// checkPolicy applies the member's own copy of the policy.
func (v *regionVisit) checkPolicy() error {
	in := call.Inbound{Ref: v.scopes.ref(v.call, v.region), From: v.from}
	err := call.CheckPolicy(v.scopes.service.Regions, &in, &call.Caller{Via: v.call.via}, region.RowData)
	if in.Info.Name != "" && !in.Info.Member {
		return regionfeed.Interruption(v.region)
	}
	return err
}

// RegionCall is short for the commonest call.Call: any location may send it to a region, it runs as its caller, and it shows rows. The
// request has the type R, and the answer T.
type RegionCall[R, T any] string

func (q RegionCall[R, T]) declared(shows region.Data) call.Call[regionRequest[R], regionReply[T]] {
	return call.Call[regionRequest[R], regionReply[T]]{Method: string(q), From: call.AnyLocation, To: call.Region, Shows: shows,
		As:      func(r *regionRequest[R]) (*call.Caller, error) { return &r.Caller, nil },
		Request: call.Gob[regionRequest[R]](), Reply: call.Gob[regionReply[T]]()}
}

// Handle registers the handler, which gets the call in the region. It must check the rights to what it uses.
func (q RegionCall[R, T]) Handle(s *Service, handler func(context.Context, *Call, R) (T, error)) {
	q.handle(s, region.RowData, handler)
}

func (q RegionCall[R, T]) handle(s *Service, shows region.Data, handler func(context.Context, *Call, R) (T, error)) {
	if s.Regions == nil {
		return
	}
	s.Scopes.handlers.local.Store(q, handler)
	call.HandleAs(q.declared(shows), s.Regions, s.Scopes.ResumeCaller, func(ctx context.Context, c *Call, in call.Inbound, r regionRequest[R]) (none regionReply[T], _ error) {
		if !in.Info.Member {
			return none, call.ErrNotMember
		}
		return q.run(ctx, &regionVisit{scopes: &s.Scopes, call: c, region: in.Region, from: in.From}, &r) // the directory holds the region on this machine
	})
}

func (q RegionCall[R, T]) run(ctx context.Context, v *regionVisit, r *regionRequest[R]) (out regionReply[T], err error) {
	defer v.Finish(machineroute.RequestWork)
	s, c := v.scopes.service, v.call
	handler, _ := v.scopes.handlers.local.Load(q)
	c.copies = r.Copies
	if out.Result, err = handler.(func(context.Context, *Call, R) (T, error))(ctx, c, r.Request); err == nil && c.needsOtherLocations() {
		err = s.awaitDurability(ctx, c, r.Copies > 1)
	}
	err = c.confirmRefusal(ctx, err)
	out.Session, out.Lost = string(s.AppendSession(nil, c)), strings.Join(c.lost, ", ")
	return out, err
}

// Call runs the handler in a region.
func (q RegionCall[R, T]) Call(ctx context.Context, rc *RegionCaller, name string, request R) (T, error) {
	r := regionRequest[R]{Caller: rc.caller, Copies: rc.copies, Request: request}
	var out regionReply[T]
	v, member, err := rc.locate(ctx, name)
	if v != nil {
		out, err = q.run(v.Enclosing(ctx), v, &r)
	} else if err == nil {
		out, err = q.send(ctx, rc, name, member, &r)
	}
	if err == nil && rc.observe != nil {
		rc.observe(out.Session, out.Lost)
	}
	return out.Result, withRegion(err, name)
}

func (q RegionCall[R, T]) send(ctx context.Context, rc *RegionCaller, name, member string, r *regionRequest[R]) (out regionReply[T], err error) {
	return q.declared(region.RowData).SendAt(ctx, rc.scopes.service.Regions, member, rc.scopes.ref(rc.call, name), *r)
}

// Each is Call for several regions at once.
func (q RegionCall[R, T]) Each(ctx context.Context, rc *RegionCaller, regions []string, request func(region string) R) ([]T, []error) {
	return regionfeed.Each(regions, func(name string) (T, error) { return q.Call(ctx, rc, name, request(name)) })
}

// withRegion names the region in the error of one that does not answer.
func withRegion(err error, name string) error {
	if !regionfeed.Interrupted(err) {
		return err
	}
	named := *AsError(err)
	named.Region = cmp.Or(named.Region, name)
	return &named
}

// RegionFeed names a stream of items of type T from a region, which a request of type R opens.
type RegionFeed[R, T any] string

// Handle registers the function that opens a source, with the call in the region. Its context covers only the opening.
func (f RegionFeed[R, T]) Handle(s *Service, open func(context.Context, *Call, R) (regionfeed.Source[T], error)) {
	s.Scopes.handlers.local.Store(f, open)
	s.Scopes.handlers.producers.Store(string(f), func(ctx context.Context, in regional.Inbound) (regionfeed.Producer, error) {
		var r regionRequest[R]
		if err := regionfeed.Decode(in.Body, &r); err != nil {
			return nil, err
		}
		v, err := s.Scopes.visit(ctx, in, r.Caller)
		if err != nil {
			return nil, err
		}
		return f.start(ctx, v, r.Request)
	})
}

// Open opens a source in a region. It is a regionfeed.Receiver, which passes messages to the handler's source if that is one.
func (f RegionFeed[R, T]) Open(ctx context.Context, rc *RegionCaller, name string, request R) (regionfeed.Source[T], error) {
	v, member, err := rc.locate(ctx, name)
	if err != nil {
		return nil, withRegion(err, name)
	}
	if v != nil {
		source, err := f.start(ctx, v, request)
		if err != nil {
			return nil, err
		}
		return source, nil
	}
	body, err := regionfeed.Encode(regionRequest[R]{Name: string(f), Caller: rc.caller, Request: request})
	if err != nil {
		return nil, err
	}
	source, err := regionfeed.Dial[T](ctx, rc.scopes.handlers.hub, rc.scopes.ref(rc.call, name), member, body)
	return source, withRegion(err, name)
}

func (f RegionFeed[R, T]) start(ctx context.Context, v *regionVisit, request R) (*regionfeed.Local[T], error) {
	open, _ := v.scopes.handlers.local.Load(f)
	source, err := open.(func(context.Context, *Call, R) (regionfeed.Source[T], error))(ctx, v.call, request)
	if err != nil {
		v.Leave()
		return nil, err
	}
	g := &guardedSource[T]{source: source, visit: v}
	g.ctx, g.cancel = context.WithCancel(v.MarkLongLived())
	checkCopy := v.scopes.service.oldCopies.checker(v.call.Fabric)
	g.unwatch = v.scopes.service.oldCopies.watch(func() {
		if checkCopy() != nil {
			g.cancel() // an idle reader moves to another member too
		}
	})
	purges := purgesOf(v.call.Fabric)
	return regionfeed.NewLocal(g, v.scopes.service.realClock, func() (uint64, error) {
		count, err := purges()
		if g.ctx.Err() != nil || checkCopy() != nil {
			err = regionfeed.Interruption(v.region)
		}
		return count, err
	}), nil
}

// purgesOf returns regionfeed.Producer.Purges for the present copy of a fabric.
func purgesOf(f *fabric.Fabric) func() (uint64, error) {
	core := f.Core()
	return func() (uint64, error) {
		if f.Core() != core || fabric.CodeOf(f.WritesRefused()) == fabric.Closed { // no later erasure would be counted
			return 0, Fail(ShuttingDown, "the fabric was opened again: repeat the request")
		}
		return core.Streams().Purges(), nil
	}
}

// guardedSource ends a source when its region moves or is an old copy, or when the policy or the caller's rights no longer allow it.
type guardedSource[T any] struct {
	source  regionfeed.Source[T]
	visit   *regionVisit
	ctx     context.Context
	cancel  context.CancelFunc
	unwatch func()
}

func (g *guardedSource[T]) Next(ctx context.Context) (none T, _ error) {
	defer context.AfterFunc(ctx, g.cancel)()
	v := g.visit
	item, err := g.source.Next(g.ctx)
	if g.ctx.Err() != nil {
		v.Leave()
		return none, cmp.Or(ctx.Err(), regionfeed.Interruption(v.region))
	}
	if err = cmp.Or(v.checkPolicy(), err); err == nil {
		err = v.scopes.service.CheckRightsUnchanged(v.call)
	}
	if err != nil {
		return none, err
	}
	return item, nil
}

func (g *guardedSource[T]) Close() {
	g.unwatch()
	g.cancel()
	g.source.Close()
	g.visit.Leave()
}

func (g *guardedSource[T]) Receive(message []byte) {
	if r, ok := g.source.(regionfeed.Receiver); ok {
		r.Receive(message)
	}
}
