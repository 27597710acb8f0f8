package node

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// This file carries a region's calls over one hop. regioncalls.go chooses the hops.

var realClock = sync.OnceValue(env.RealClock)

// send calls another location. Its errors omit internal network addresses, because clients read them.
func (c *regionCall) send(ctx context.Context, location string) (body []byte, seen clock.Vector, err error) {
	n := c.node
	systemVector, allLocations := n.regions.system.Load().fabric.Known()
	m, joined := allLocations.ByName(location)
	if !joined {
		return nil, nil, regioncall.Declined("is not part of the planet")
	}
	if len(c.System) == 0 {
		if c.System, c.Parent, err = c.callerVectors(); err != nil {
			return nil, nil, err
		}
	}
	reply, err := c.callLocation(ctx, c.servingPeer(mesh.Peer{Name: location, Address: n.regions.addressOf(m, systemVector)}))
	switch {
	case err == nil:
		return regioncall.DecodeReplySeen(regioncall.CutGuardReport(ctx, reply))
	case errors.Is(err, mesh.ErrUnsent) && errors.Is(err, mesh.ErrTooLarge):
		return nil, nil, api.Fail(api.BadParameter, "the request to region %q has more than %d bytes: split it, or send it to a member", c.Region, mesh.MaxCall)
	case errors.Is(err, mesh.ErrUnsent):
		return nil, nil, regioncall.Declined("cannot be reached")
	}
	return nil, nil, c.inDoubt("location " + location)
}

// servingPeer replaces a location by the replica set that runs the call there.
func (c *regionCall) servingPeer(location mesh.Peer) mesh.Peer {
	if len(c.node.regions.endpointAddresses()) == 0 {
		return location
	}
	return c.node.regions.servingPeer(registry.FabricName{Tenant: c.Tenant, Name: c.scope().Name}, location)
}

// callerVectors returns the version vectors that the receiver must catch up with.
func (c *regionCall) callerVectors() (system, parent clock.Vector, err error) {
	h, err := c.node.find(c.Tenant, c.Fabric)
	if c.Parent != nil && (err != nil || h.passive.Load()) && c.node.sets.HasOthers() { // see routeAtFirstSet
		return c.node.regions.system.Load().fabric.Seen(), c.Parent, nil
	}
	if err != nil {
		return nil, nil, err
	}
	return c.node.regions.system.Load().fabric.Seen(), h.fabric.Seen(), nil
}

func (c *regionCall) callLocation(ctx context.Context, to mesh.Peer) ([]byte, error) {
	var room [regioncall.HeadBytes]byte
	return c.node.transport.CallPooled(ctx, to, methodRegion, c.AppendHead(room[:0]), c.Body)
}

// relayedRegionCall passes a call to another machine or set. Its reply is a message of package regioncall.
var relayedRegionCall = rpc.Method[regioncall.Request, []byte]{Name: methodRegion, Request: regioncall.RequestCodec(), Reply: rpc.Opaque()}

// cachedAddress is the address of a location at one version of the system fabric.
type cachedAddress struct {
	system  clock.Vector
	address string
}

// addressOf is Node.addressOf, which reads a document, with a cache. system is the current version vector of the system fabric.
func (d *regionDirectory) addressOf(m member.Member, system clock.Vector) string {
	if address := d.node.address(m.Name, ""); address != "" {
		return address
	}
	entry, _ := d.addresses.Load(m.Name)
	if cached, ok := entry.(cachedAddress); ok && cached.system.Equal(system) {
		return cached.address
	}
	address := d.node.addressOf(m)
	d.addresses.Store(m.Name, cachedAddress{system, address})
	return address
}

// relay passes the call to another machine of this location. Only machines of one level are connected.
func (c regionCall) relay(ctx context.Context, to *rpc.Conn) ([]byte, error) {
	return c.relayTo(ctx, to, "another machine")
}

// relayTo is relay with the name of the receiver for errors.
func (c regionCall) relayTo(ctx context.Context, to *rpc.Conn, receiver string) ([]byte, error) {
	c.Timeout = mesh.TimeLeft(ctx, realClock())
	reply, err := relayedRegionCall.Call(ctx, to, c.Request)
	if err != nil {
		return nil, c.inDoubt(receiver)
	}
	return regioncall.DecodeReply(regioncall.CutGuardReport(ctx, reply))
}

// inDoubt returns the error for a call that was sent but not answered, and so may have taken effect.
func (c regionCall) inDoubt(receiver string) error {
	err := locationroute.RegionError(c.Region, "the request for region %q went to %s, which has not answered", c.Region, receiver)
	err.InDoubt = true
	return err
}

// serveRelayedCall serves a call that another machine has relayed.
func (d *regionDirectory) serveRelayedCall(ctx context.Context, request regioncall.Request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()
	c := regionCall{request, d.node}
	if d.node.shared.follower == nil {
		return regioncall.EncodeReply(c.route(ctx)), nil
	}
	ctx, guard := locationroute.WithGuard(ctx, c.Key)
	return regioncall.WithGuardReport(regioncall.EncodeReply(c.run(ctx)), guard), nil
}

// serveLocationCall serves the call of another location.
func (d *regionDirectory) serveLocationCall(ctx context.Context, from string, request regioncall.Request) ([]byte, error) {
	if request.Region == "" && d.declared(request.Method).To&call.Parent == 0 {
		return nil, &mesh.CallError{Code: meshcall.CodeMalformed, Message: "the call names no region"}
	}
	c := regionCall{request, d.node}
	c.From = from // the transport has checked this name against the certificate
	if err := c.admit(ctx); err != nil {
		return regioncall.EncodeReply(nil, err), nil
	}
	if err := c.awaitRegion(ctx); err != nil {
		return regioncall.EncodeReply(nil, err), nil
	}
	ctx, guard := locationroute.WithGuard(ctx, c.Key)
	body, err := c.run(ctx)
	seen, unknown := c.servingVector(ctx, c.regionVector)
	if unknown != nil && !isDeclined(err) {
		err = c.inDoubt("another set")
	}
	reply := regioncall.WithGuardReport(c.EncodeReplySeen(body, seen, err), guard)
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
	if n.regions.system.Load().fabric.Seen().Dominates(c.System) { // the usual case needs no timer
		if parent, _ := n.find(c.Tenant, c.Fabric); parent != nil && parent.fabric.Here() && parent.fabric.Seen().Dominates(c.Parent) {
			return c.checkSender(parent)
		}
	}
	// The refusal must arrive before the deadline, or the call would be in doubt.
	ctx, cancel := context.WithTimeout(ctx, min(regionCatchUpTimeout, mesh.TimeLeft(ctx, realClock())/2))
	defer cancel()
	for n.regions.system.Load().fabric.Await(ctx, c.System) == nil {
		if parent, _ := n.find(c.Tenant, c.Fabric); parent != nil && parent.fabric.Here() && parent.fabric.Await(ctx, c.Parent) == nil {
			return c.checkSender(parent)
		}
		if env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) != nil { // the parent is new, or moves to another machine
			break
		}
	}
	return locationroute.Lagging(c.From)
}

func (c *regionCall) checkSender(parent *hosted) error {
	_, members := parent.fabric.Known()
	if _, joined := members.ByName(c.From); !joined {
		return regioncall.Declined(fmt.Sprintf("does not know %s as a member of the fabric", c.From))
	}
	return nil
}
