package node

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// A client in Tokyo asks for a row that may be stored only in Europe. The row is in a region: a child fabric that only some locations
// of its parent fabric store, the region's members. Tokyo must therefore send an RPC to a member. This file routes and serves such calls.
//
// A location can have several machines. Its leader talks to other locations, but may have assigned the region to a follower. So a call
// takes up to three hops:
//
//  1. from a follower to its leader (relay, serveRelayedCall);
//  2. to the leader of the member that a locationroute.Router chooses (route, send, serveLocationCall);
//  3. to the machine there that runs the region (run, runOnMachine), which calls the handler (handle).
//
// An attempt that certainly did not execute returns regioncall.Declined, and the next member is tried. A call that was sent but not
// answered may have taken effect, so it fails without another attempt.

const (
	methodRegion = "region" // between locations, and in both directions between machines

	regionCatchUpTimeout = 2 * time.Second // limits the wait for entries that the caller has seen; the caller then tries another member
)

// regionCall is one RPC to a region as it passes through this machine.
type regionCall struct {
	regioncall.Request
	node *Node
}

// Register implements call.Registry.
func (d *regionDirectory) Register(e call.Endpoint) {
	method := e.Declaration().Method
	d.declarations.Store(method, *showPart(d.node, new(e.Declaration())))
	d.handlers.Store(method, d.node.cfg.Fixture.regionHandler(method, e.Serve))
}

// declared returns the declaration of a method, which is zero if there is none.
func (d *regionDirectory) declared(method string) call.Declaration {
	stored, _ := d.declarations.Load(method)
	declaration, _ := stored.(call.Declaration)
	return declaration
}

// Call runs a method at any member of the region.
func (d *regionDirectory) Call(ctx context.Context, ref regional.Ref, method string, body []byte) ([]byte, error) {
	return d.CallAt(ctx, "", ref, method, body)
}

// CallAt is like Call, but asks only the given location, unless that is empty.
func (d *regionDirectory) CallAt(ctx context.Context, location string, ref regional.Ref, method string, body []byte) ([]byte, error) {
	c := d.newCall(ref, method, body)
	c.At = location
	return c.start(ctx)
}

// CallKeyed implements locationroute.KeyedDirectory.
func (d *regionDirectory) CallKeyed(ctx context.Context, location, key string, ref regional.Ref, method string, body []byte) ([]byte, error) {
	c := d.newCall(ref, method, body)
	c.At, c.Key = location, key
	return c.start(ctx)
}

func (d *regionDirectory) newCall(ref regional.Ref, method string, body []byte) regionCall {
	return regionCall{regioncall.Request{
		Tenant: ref.Tenant, Fabric: ref.Fabric, Region: ref.Region, Method: method, From: d.node.cfg.Location.Name, Body: body,
	}, d.node}
}

// start makes a call that begins on this machine.
func (c regionCall) start(ctx context.Context) ([]byte, error) {
	follower := c.node.shared.follower
	if follower == nil { // this machine is the leader, or the only one
		return c.route(ctx)
	}
	// A follower first tries the call itself. Calls that administer regions always go to the leader.
	if cmp.Or(c.At, c.From) == c.From && !c.isAdmin() {
		if reply, err := c.run(ctx); !isDeclined(err) {
			return reply, err
		}
	}
	return c.relay(ctx, follower.Owner) // the connection to the leader
}

// isAdmin reports whether the call is for the leader of a location, and not for a scope.
func (c regionCall) isAdmin() bool { return c.node.regions.declared(c.Method).To&call.Location != 0 }

// isDeclined reports whether the receiver has not run the call, so that it can be tried elsewhere.
func isDeclined(err error) bool { return err != nil && errors.As(err, new(regioncall.Declined)) }

func (c regionCall) ref() regional.Ref {
	return regional.Ref{Tenant: c.Tenant, Fabric: c.Fabric, Region: c.Region}
}

// route runs on the leader, and tries the members in turn.
func (c regionCall) route(ctx context.Context) ([]byte, error) {
	if c.At == c.From || c.Region == "" && c.At != "" { // the region may not exist yet, or the call may be for the parent
		return c.tryEach(ctx, []string{c.At})
	}
	for {
		r, err := c.node.regions.find(c.ref())
		if err != nil {
			return nil, err
		}
		if set := c.routerSet(ctx, r); set != "" {
			if reply, again, err := c.routeAtSet(ctx, set, r); !again {
				return reply, err
			}
			continue
		}
		router := c.node.regions.routers.Of(c.ref())
		reply, err := c.tryMembers(ctx, router, r)
		isMisrouted := err != nil && ctx.Err() == nil && !api.AsError(err).InDoubt && c.hasOtherRouter(ctx)
		if !router.PauseForMembers(ctx, err) && !isMisrouted {
			return reply, err
		}
	}
}

// tryMembers offers the call to the members of one listing.
func (c regionCall) tryMembers(ctx context.Context, router *locationroute.Router, r *listedRegion) ([]byte, error) {
	// All attempts ask for the same vectors, or a member with a steady lag would never reach them.
	c.System, c.Parent, _ = c.callerVectors() // send reports the error
	if c.At != "" {
		return router.CallAt(ctx, c, c.At, c.Key)
	}
	if c.Key != "" && r.mayHaveCopy {
		err := c.node.setRouters().Import(ctx, r.Listing)
		if err != nil {
			return nil, err
		}
		if c.Seen, err = c.servingVector(ctx, c.ownCopyVector); err != nil {
			return nil, err
		}
	}
	if c.Key != "" && !c.isAdmin() {
		formerCopy, err := c.node.setRouters().Reclaim(ctx, r.Listing)
		if err != nil {
			return nil, err
		}
		c.Seen = c.Seen.Max(formerCopy)
	}
	return router.Call(ctx, c, r.nearest, c.Key)
}

// tryEach asks the locations until one does not decline. It asks those that seem down last. Unlike a router, it keeps no state.
func (c regionCall) tryEach(ctx context.Context, locations []string) ([]byte, error) {
	var up, down, reasons []string
	for _, location := range locations {
		if location == c.From || c.IsUp(location) {
			up = append(up, location)
		} else {
			down = append(down, location)
		}
	}
	for _, location := range append(up, down...) {
		reply, _, err := c.RunAt(ctx, location, nil)
		if !isDeclined(err) {
			return reply, err
		}
		reasons = append(reasons, location+" "+err.Error())
	}
	// claimRegionCall is part of creating a region. It goes only to the parent's membership coordinator (its anchor).
	if c.Method == claimRegionCall.Method {
		return nil, api.Fail(api.RegionUnreachable, "creating region %q needs the anchor of fabric %q: %s", c.Region, c.Fabric, strings.Join(reasons, "; ")).
			WithHelp("Repeat the request when it is back, or choose another with `selvedge location anchor` and evict the old one.")
	}
	return nil, locationroute.Unreachable(c.Region, reasons)
}

// run executes the call in this location. A follower declines it unless it runs the region.
func (c regionCall) run(ctx context.Context) ([]byte, error) {
	n := c.node
	if n.ctx.Err() != nil {
		return nil, regioncall.Declined("is stopping")
	}
	if n.routes == nil { // the location has a single machine
		return c.handle(ctx)
	}
	name := c.scope()
	if c.isAdmin() && n.routes.OtherSet(name) == "" {
		return c.handle(ctx)
	}
	for n.routes.AwaitMove(ctx, name) == nil {
		if reply, err := c.runOnMachine(ctx, name); !c.retriesMove(ctx, err) {
			return reply, err
		}
		if env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) != nil || n.ctx.Err() != nil {
			break
		}
	}
	return nil, locationroute.ErrMoving
}

// runOnMachine handles the call here, or relays it to the machine that runs the region. A move of the region waits for a call that runs here.
func (c regionCall) runOnMachine(ctx context.Context, name machineroute.Fabric) ([]byte, error) {
	n := c.node
	if set := n.routes.OtherSet(name); set != "" {
		return c.relayToSet(ctx, set)
	}
	if c.isAdmin() {
		return c.handle(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Enter counts the call as in flight until Finish.
	visit := machineroute.Visit{Abort: cancel}
	if n.routes.Enter(&visit, name, machineroute.NeedWritable) == nil { // this machine runs the region
		defer visit.Finish(machineroute.RequestWork)
		if n.routes.Sync(ctx) != nil { // a follower first catches up with the leader
			return nil, locationroute.ErrMoving
		}
		return c.handle(visit.Enclosing(ctx))
	}
	h, _ := n.find(name.Tenant, name.Name)
	runsOnFollower := h != nil && h.remote != nil && h.remote.delegate != nil
	if runsOnFollower && h.remote.delegate.conn.Context().Err() == nil { // and that follower is still connected
		return c.relay(ctx, h.remote.delegate.conn)
	}
	return nil, locationroute.ErrMoving
}

// handle calls the registered handler on this machine.
func (c regionCall) handle(ctx context.Context) ([]byte, error) {
	d := c.node.regions
	handler, known := d.handlers.Load(c.Method)
	if !known {
		return nil, regioncall.Declined("does not know the method " + c.Method)
	}
	in := call.Inbound{Ref: c.ref(), From: c.From, Local: c.From == c.node.cfg.Location.Name, Body: c.Body}
	if c.isAdmin() {
		return handler.(regional.Handler)(ctx, in)
	}
	if c.Region == "" { // a region writes to its parent, which runs on another machine
		parent, err := c.node.Fabric(c.Tenant, c.Fabric)
		if err != nil {
			return nil, err
		}
		in.Fabric = parent
		return handler.(regional.Handler)(ctx, in)
	}
	if d.declared(c.Method).To&call.Machine != 0 { // the region only names the set or machine, and may still be joining
		return handler.(regional.Handler)(ctx, in)
	}
	r, err := d.find(c.ref())
	if err != nil && api.AsError(err).Code != api.RegionNotFound {
		return nil, regioncall.Declined("cannot read its list of regions")
	}
	if err != nil {
		return nil, err
	}
	f, err := d.Open(ctx, c.ref())
	if err != nil {
		return nil, declineUnopened(err)
	}
	in.Fabric, in.Outsider = f, !r.Locations[c.From]
	return handler.(regional.Handler)(ctx, in)
}
