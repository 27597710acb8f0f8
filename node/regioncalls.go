package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/internal/env"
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

	regionCatchUpTimeout = 2 * time.Second // limits the wait for entries that the caller has seen; the caller then tries another member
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
