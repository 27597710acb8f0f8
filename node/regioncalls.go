package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/machine/rpc"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// A client in Tokyo asks for a row that may be stored only in Europe. The row is in a region: a child fabric that only some locations
// of its parent fabric store, the region's members. Tokyo must therefore send an RPC to a member. This file routes and serves such calls.
//
// A location can have several machines. Its leader talks to other locations, but may have assigned the region to a follower. So a call
// takes up to three hops:
//
//  1. from a follower to its leader (relay, serveRelayedCall);
//  2. to the leader of a member, the nearest first (route, send, serveLocationCall);
//  3. to the machine there that runs the region (run, runOnMachine), which calls the handler (handle).
//
// An attempt that certainly did not execute returns regioncall.Declined, and the next member is tried. A call that was sent but not
// answered may have taken effect, so it fails without another attempt.

const (
	methodRegion = "region" // between locations, and in both directions between machines

	regionCallTimeout    = 10 * time.Minute // for callers without a deadline
	regionCatchUpTimeout = 2 * time.Second  // limits the wait for entries that the caller has seen; the caller then tries another member
)

// regionCall is one RPC to a region as it passes through this machine.
type regionCall struct {
	regioncall.Request
	node *Node
}

// Handle implements regional.Directory: it registers the handler of a method.
func (d *regionDirectory) Handle(method string, h regional.Handler) { d.handlers.Store(method, h) }

// Call runs a method at any member of the region.
func (d *regionDirectory) Call(ctx context.Context, ref regional.Ref, method string, body []byte) ([]byte, error) {
	return d.CallAt(ctx, "", ref, method, body)
}

// CallAt is like Call, but asks only the given location, unless that is empty.
func (d *regionDirectory) CallAt(ctx context.Context, location string, ref regional.Ref, method string, body []byte) ([]byte, error) {
	n, here := d.node, d.node.cfg.Location.Name
	c := regionCall{regioncall.Request{
		Tenant: ref.Tenant, Fabric: ref.Fabric, Region: ref.Region, Method: method, From: here, At: location, Body: body,
	}, n}
	follower := n.shared.follower
	if follower == nil { // this machine is the leader, or the only one
		return c.route(ctx)
	}
	// A follower first tries the call itself. Calls that administer regions always go to the leader.
	if cmp.Or(location, here) == here && c.adminHandler() == nil {
		if reply, err := c.run(ctx); !isDeclined(err) {
			return reply, err
		}
	}
	return c.relay(ctx, follower.Owner) // the connection to the leader
}

// isDeclined reports whether the receiver has not run the call, so that it can be tried elsewhere.
func isDeclined(err error) bool { return err != nil && errors.As(err, new(regioncall.Declined)) }

func (c regionCall) ref() regional.Ref {
	return regional.Ref{Tenant: c.Tenant, Fabric: c.Fabric, Region: c.Region}
}

// route runs on the leader, and tries the members in turn.
func (c regionCall) route(ctx context.Context) ([]byte, error) {
	if c.At != "" {
		return c.tryEach(ctx, []string{c.At})
	}
	r, err := c.node.regions.find(c.ref())
	if err != nil {
		return nil, err
	}
	return c.tryEach(ctx, r.nearest)
}

// tryEach asks the locations until one does not decline. It asks those that seem down last.
func (c regionCall) tryEach(ctx context.Context, locations []string) ([]byte, error) {
	var reasons []string
	if len(locations) > 0 && locations[0] == c.From {
		reply, err := c.run(ctx)
		if !isDeclined(err) {
			return reply, err
		}
		locations, reasons = locations[1:], append(reasons, c.From+" "+err.Error())
	}
	if len(locations) > 1 {
		// Every location replicates the system fabric, so its replication knows which ones are alive.
		isUp := c.node.regions.system.Load().heard()
		up := filterUp(locations, isUp)
		locations = append(up, slices.DeleteFunc(slices.Clone(locations), func(name string) bool { return isUp[name] })...)
	}
	for _, location := range locations {
		reply, err := c.send(ctx, location)
		if !isDeclined(err) {
			return reply, err
		}
		reasons = append(reasons, location+" "+err.Error())
	}
	// methodClaimRegion is part of creating a region. It goes only to the parent's membership coordinator (its anchor).
	if c.Method == methodClaimRegion {
		return nil, api.Fail(api.RegionUnreachable, "creating region %q needs the anchor of fabric %q: %s", c.Region, c.Fabric, strings.Join(reasons, "; ")).
			WithHelp("Repeat the request when it is back, or choose another with `selvedge location anchor`.")
	}
	return nil, api.Fail(api.RegionUnreachable, "no member of region %q answers: %s", c.Region, cmp.Or(strings.Join(reasons, "; "), "all have left the planet"))
}

// send calls another location. Its errors omit internal network addresses, because clients read them.
func (c regionCall) send(ctx context.Context, location string) ([]byte, error) {
	n := c.node
	systemVector, allLocations := n.regions.system.Load().fabric.Known()
	m, joined := allLocations.ByName(location)
	if !joined {
		return nil, regioncall.Declined("is not part of the planet")
	}
	parent, err := n.find(c.Tenant, c.Fabric)
	if err != nil {
		return nil, err
	}
	c.System, c.Parent = systemVector, parent.fabric.Seen() // the version vectors that the receiver must catch up with
	ctx, cancel := context.WithTimeout(ctx, c.timeLeft(ctx))
	defer cancel()
	reply, err := n.transport.CallPooled(ctx, mesh.Peer{Name: location, Address: n.addressOf(m)}, methodRegion, c.Encode())
	switch {
	case err == nil:
		return regioncall.DecodeReply(reply)
	case errors.Is(err, mesh.ErrUnsent) && errors.Is(err, mesh.ErrTooLarge):
		return nil, api.Fail(api.BadParameter, "the request to region %q has more than %d bytes: split it, or send it to a member", c.Region, mesh.MaxCall)
	case errors.Is(err, mesh.ErrUnsent):
		return nil, regioncall.Declined("cannot be reached")
	case hasCode(err, codeUnknownMethod):
		return nil, regioncall.Declined("runs an older version")
	}
	return nil, c.inDoubt("location " + location)
}

func (c regionCall) timeLeft(ctx context.Context) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return max(end.Sub(time.UnixMilli(env.RealClock().WallMs())), time.Millisecond)
	}
	return regionCallTimeout
}

// relay passes the call to another machine of this location.
func (c regionCall) relay(ctx context.Context, to *rpc.Conn) ([]byte, error) {
	c.Timeout = c.timeLeft(ctx)
	reply, err := to.Call(ctx, methodRegion, c.Encode())
	if err != nil {
		return nil, c.inDoubt("another machine")
	}
	return regioncall.DecodeReply(reply)
}

// inDoubt returns the error for a call that was sent but not answered, and so may have taken effect.
func (c regionCall) inDoubt(receiver string) error {
	err := api.Fail(api.RegionUnreachable, "the request for region %q went to %s, which has not answered", c.Region, receiver)
	err.InDoubt = true
	return err
}

// serveRelayedCall serves a call that another machine has relayed.
func (d *regionDirectory) serveRelayedCall(ctx context.Context, message []byte) ([]byte, error) {
	request, err := regioncall.Decode(message)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()
	c := regionCall{request, d.node}
	if d.node.shared.follower == nil {
		return regioncall.EncodeReply(c.route(ctx)), nil
	}
	return regioncall.EncodeReply(c.run(ctx)), nil
}

// serveLocationCall serves the call of another location.
func (d *regionDirectory) serveLocationCall(ctx context.Context, from string, message []byte) ([]byte, error) {
	request, err := regioncall.Decode(message)
	if err != nil || request.Region == "" {
		return nil, &mesh.CallError{Code: "malformed", Message: "the call names no region"}
	}
	c := regionCall{request, d.node}
	c.From = from // the transport has checked this name against the certificate
	if err := c.admit(ctx); err != nil {
		return regioncall.EncodeReply(nil, err), nil
	}
	reply := regioncall.EncodeReply(c.run(ctx))
	if len(reply) > mesh.MaxCall {
		tooLarge := api.Fail(api.BadParameter, "the reply of region %q has more than %d bytes: ask for less, or ask a member", c.Region, mesh.MaxCall)
		tooLarge.InDoubt = true
		return regioncall.EncodeReply(nil, tooLarge), nil
	}
	return reply, nil
}

// admit waits until this location has applied all that the caller had seen of the system fabric (users, the list of regions) and of
// the parent fabric (schemas). It declines the call if that takes too long, or if the calling location is not a replica of the parent.
func (c regionCall) admit(ctx context.Context) error {
	n := c.node
	if !n.started.Load() {
		return regioncall.Declined("is starting")
	}
	ctx, cancel := context.WithTimeout(ctx, regionCatchUpTimeout)
	defer cancel()
	for n.regions.system.Load().fabric.Await(ctx, c.System) == nil {
		if parent, _ := n.find(c.Tenant, c.Fabric); parent != nil && parent.fabric.Here() && parent.fabric.Await(ctx, c.Parent) == nil {
			_, members := parent.fabric.Known()
			if _, joined := members.ByName(c.From); !joined {
				return regioncall.Declined(fmt.Sprintf("does not know %s as a member of the fabric", c.From))
			}
			return nil
		}
		if env.Sleep(ctx, n.env.Clock, copyPollInterval) != nil { // the parent is new, or moves to another machine
			break
		}
	}
	return regioncall.Declined(fmt.Sprintf("lacks changes that %s has seen", c.From))
}

// run executes the call in this location. A follower declines it unless it runs the region.
func (c regionCall) run(ctx context.Context) ([]byte, error) {
	n := c.node
	if n.ctx.Err() != nil {
		return nil, regioncall.Declined("is stopping")
	}
	if administer := c.adminHandler(); administer != nil {
		return c.administer(ctx, administer)
	}
	if n.routes == nil { // the location has a single machine
		return c.handle(ctx)
	}
	name := routing.Fabric{Tenant: c.Tenant, Name: c.ref().FabricName()}
	for n.routes.AwaitMove(ctx, name) == nil {
		if reply, err := c.runOnMachine(ctx, name); !errors.Is(err, errRegionMoving) || n.routes.Follower() {
			return reply, err
		}
		if env.Sleep(ctx, n.env.Clock, copyPollInterval) != nil || n.ctx.Err() != nil {
			break
		}
	}
	return nil, errRegionMoving
}

const errRegionMoving = regioncall.Declined("is moving the region to another machine")

// runOnMachine handles the call here, or relays it to the machine that runs the region. A move of the region waits for a call that runs here.
func (c regionCall) runOnMachine(ctx context.Context, name routing.Fabric) ([]byte, error) {
	n := c.node
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Enter counts the call as in flight until Finish.
	visit := routing.Visit{Abort: cancel}
	if n.routes.Enter(&visit, name, routing.NeedWritable) == nil { // this machine runs the region
		defer visit.Finish(routing.RequestWork)
		if n.routes.Sync(ctx) != nil { // a follower first catches up with the leader
			return nil, errRegionMoving
		}
		return c.handle(ctx)
	}
	h, _ := n.find(name.Tenant, name.Name)
	runsOnFollower := h != nil && h.remote != nil && h.remote.delegate != nil
	if runsOnFollower && h.remote.delegate.conn.Context().Err() == nil { // and that follower is still connected
		return c.relay(ctx, h.remote.delegate.conn)
	}
	return nil, errRegionMoving
}

// handle calls the registered handler on this machine.
func (c regionCall) handle(ctx context.Context) ([]byte, error) {
	d := c.node.regions
	handler, known := d.handlers.Load(c.Method)
	if !known {
		return nil, regioncall.Declined("does not know the method " + c.Method)
	}
	if c.Region == "" { // a region writes to its parent, which runs on another machine
		parent, err := c.node.Fabric(c.Tenant, c.Fabric)
		if err != nil {
			return nil, err
		}
		return handler.(regional.Handler)(ctx, regional.Inbound{Ref: c.ref(), Fabric: parent, From: c.From, Body: c.Body})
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
		return nil, regioncall.Declined("cannot serve it: " + api.AsError(err).Message)
	}
	return handler.(regional.Handler)(ctx, regional.Inbound{Ref: c.ref(), Fabric: f, From: c.From, Outsider: !r.Locations[c.From], Body: c.Body})
}
