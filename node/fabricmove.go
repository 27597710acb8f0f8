package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// In a location with several machines, each machine stores all the location's fabrics, but only one runs the writes and background
// work of a given fabric. That is their Raft leader, called the owner, unless it delegates the fabric to a follower to spread the load.
// The owner directs each such move, which copies no stored data:
//
//  1. suspend holds new requests and closes the fabric where it runs. If that is a follower (the delegate), it is fenced.
//  2. delegate opens the fabric on a follower, or reopen opens it on the owner.
//  3. finishMove sends the waiting requests there.
//
// Throughout, h is the owner's handle of the fabric, and h.remote is set while a follower runs it. The closed handle stays registered
// until a new one replaces it, so that the fabric never appears to be missing.

// drainTimeout is how long a move waits for running requests.
const drainTimeout = 2 * time.Second

func drain(routes *machineroute.Table, f machineroute.Fabric, force bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	return routes.Drain(ctx, f, force)
}

// move lets a follower run a fabric, or the owner if to is nil. Without force, it fails with machineroute.ErrBusy if it would abort a
// request.
func (d *delegator) move(f machineroute.Fabric, to *followerLink, force bool) error {
	return d.withMoveLock(f, func(h *hosted, pinned bool) error {
		switch {
		case h.passive.Load():
			return sets.MoveRefusedError("another set serves it")
		case to == nil:
			return d.recall(h, force)
		case to.isDelegateOf(h):
			return nil
		case !to.acceptsFabrics():
			return sets.MoveRefusedError("the machine is not accepting fabrics")
		case d.node.memories.forFabric(h.reg.ID).generationsExhausted():
			// Each move restarts the fabric's replication, and the counter that tells those runs apart is close to its limit.
			return sets.MoveRefusedError("it has moved too often since the owner started; drain the owner once")
		case pinned: // it is held on the owner for a membership change or its removal
			return sets.MoveRefusedError(locationsChanging)
		}
		if reason := d.reasonToStayOnOwner(h); reason != "" {
			return sets.MoveRefusedError(reason)
		}
		if err := d.suspend(h, force, d.reasonToStayOnOwner); err != nil {
			return err
		}
		return d.delegate(h, to)
	})
}

// recall moves a fabric from its delegate back to the owner.
func (d *delegator) recall(h *hosted, force bool) error {
	if h.remote == nil || h.passive.Load() {
		return nil
	}
	if err := d.suspend(h, force, d.reasonToStayOnOwner); err != nil {
		return err
	}
	return d.reopen(h)
}

// suspend pauses the requests of a fabric, and closes it on whichever machine runs it.
func (d *delegator) suspend(h *hosted, force bool, reasonToStay func(*hosted) string) error {
	n, f := d.node, h.reg.Route()
	if err := drain(d.routes, f, force); err != nil {
		return err
	}
	if h.remote != nil {
		carried, released := h.remote.release(force)
		if !released {
			d.routes.Set(f, h.remote.delegate.name)
			return machineroute.ErrBusy
		}
		carried.Restore(n.web.service)
		return d.revoke(h)
	}
	// The fabric runs on the owner. n.making is the lock for creating and dropping fabrics. Hold it from the check until h.end has
	// cancelled the fabric's context, so that this location cannot start to rejoin the fabric in between.
	reason := "another fabric is being created or dropped"
	if n.making.TryLock() {
		if reason = reasonToStay(h); reason == "" {
			h.end()
		}
		n.making.Unlock()
	}
	if reason != "" {
		d.routes.Set(f, "")
		return sets.MoveRefusedError(reason)
	}
	// While this location first copied the fabric, it forwarded requests to other locations. Drop what is left of that forwarder.
	n.copied.Delete(registry.FabricName{Tenant: f.Tenant, Name: f.Name})
	h.Demote() // stops the background services
	n.memories.forFabric(h.reg.ID).confirmed.Store(fabric.ReportOf(h.fabric).Confirmed)
	return d.restartOnError(h.fabric.Close())
}

// moveTimeout ends the wait for a follower that answers pings but neither opens nor closes a fabric.
const moveTimeout = 8 * time.Second

// release asks the delegate to close the fabric, and returns the in-memory state that moves with it. A delegate that fails to
// answer is disconnected, and so loses all its fabrics. released is false if the delegate keeps the fabric because it is busy.
func (r *remoteRunner) release(force bool) (carried *api.Carryover, released bool) {
	ctx, cancel := context.WithTimeout(context.Background(), moveTimeout)
	defer cancel()
	carried, err := rpc.CallJSON[*api.Carryover](ctx, r.delegate.conn, callRelease, releaseRequest{r.fabric, force})
	if err != nil {
		r.delegate.conn.Close()
	}
	return carried, carried != nil || err != nil
}

// revoke returns when the delegate is fenced: no further batch from it can commit.
func (d *delegator) revoke(h *hosted) error {
	h.remote.delegate.grants.Delete(h.reg.Number)
	h.end()
	return d.restartOnError(errors.Join(h.remote.grant.Revoke(), h.retireReplica()))
}

// delegate opens a suspended fabric on a follower, or on the owner if that fails.
func (d *delegator) delegate(closed *hosted, to *followerLink) error {
	n, reg, status := d.node, *closed.registered.Load(), closed.runner().Status()
	// The owner reopens the fabric read-only, and issues the follower a revocable permission (grant) to write it.
	remote := &remoteRunner{delegate: to, grant: n.shared.owned.Store.Grant()}
	remote.status.Store(&status)
	h, err := remote.follow(n, reg, fabric.Config{Feature: func() uint32 { return n.withinFloor(remote.Status().Feature) }})
	if err != nil {
		return d.restartOnError(err)
	}
	to.grants.Store(reg.Number, remote.grant)
	ctx, cancel := context.WithTimeout(context.Background(), moveTimeout)
	defer cancel()
	// The follower gets the grant's fencing token, and the in-memory state that moves with the fabric (the carryover). If the call
	// fails, the owner takes both back.
	request := adoptRequest{
		Registration: reg,
		Token:        remote.grant.Token(),
		Tenure:       h.tenure.Number(),
		Generation:   n.memories.forFabric(reg.ID).reserveGeneration(),
		Confirmed:    n.memories.isConfirmed(reg.ID),
		WallMs:       n.guard.trusted.WallMs(),
		Carryover:    n.web.service.TakeCarryover(h.reg.Route()),
	}
	if _, err := rpc.CallJSON[any](ctx, to.conn, callAdopt, request); err != nil {
		request.Carryover.Restore(n.web.service)
		to.conn.Close()
		if err := d.revoke(h); err != nil { // fences the follower, which may have opened the fabric after all
			return err
		}
		return errors.Join(err, d.reopen(h))
	}
	// Tell the follower which other locations are connected. Repeat those already in h.told, because the follower has missed any report
	// that came before it had opened the fabric.
	h.introduce()
	h.mu.Lock()
	for peer := range h.told {
		remote.PeerUp(peer)
	}
	h.mu.Unlock()
	d.finishMove(h, to.name)
	return nil
}

// reopen opens a suspended fabric on the owner.
func (d *delegator) reopen(closed *hosted) error {
	n := d.node
	h, err := n.host(*closed.registered.Load(), false, nil)
	if err != nil {
		return d.restartOnError(err)
	}
	// Other locations may have rejected this replica while it was delegated, for example because they had evicted it. The new handle
	// must then refuse writes and act on the rejection.
	if r := closed.rejection.Load(); r != nil {
		h.membership.MustEnd(*r)
	}
	d.finishMove(h, "")
	return nil
}

// finishMove completes a move: it routes the waiting requests to the named follower, or to the owner if the name is empty.
func (d *delegator) finishMove(h *hosted, follower string) {
	n := d.node
	// Other locations do not notice a move and resend nothing, so replay the messages that the owner has saved from them.
	n.memories.forFabric(h.reg.ID).replay(h)
	d.setRoute(h.reg.Route(), follower)
	d.balancer.postpone(h.reg.ID, cooldownAfterMove)
	n.nudge() // wakes the reconciliation loop, which skips a fabric while it moves
	name := cmp.Or(follower, n.cfg.Machine.Name)
	title, tenant := h.titled()
	n.log.Info("a fabric has moved", "fabric", h.reg.ID, "to", name)
	n.note(api.EventInfo, "fabric", tenant, "%s runs on machine %s now", title, name)
}

// restartOnError restarts the location after an error that has left a fabric closed.
func (d *delegator) restartOnError(err error) error {
	if err != nil {
		d.node.storeFailed(err)
	}
	return err
}

const locationsChanging = "it is new, or its locations are changing"

// reasonToStayOnOwner returns why a fabric must run on the owner, or "".
//
// The system fabric, which all locations hold, has a directory with a listing for each fabric: the locations that should hold it.
// A reconciliation loop on the owner joins, leaves and drops fabrics to match. The cases below cover every fabric on which that loop
// still has work to do.
func (d *delegator) reasonToStayOnOwner(h *hosted) string {
	if h.reg.Name == registry.SystemID {
		return "the owner runs every fabric " + registry.SystemID
	}
	if err := cmp.Or(d.node.fabricByID(registry.SystemID).fabric.WritesRefused(), h.fabric.WritesRefused()); err != nil {
		return err.Error()
	}
	reason := d.reasonToStay(h)
	if reason == "" && h.registered.Load().Founding { // another location may have created the fabric concurrently
		return locationsChanging
	}
	if reason != "" {
		return reason
	}
	// reasonToStay has reported a failure to read the directory.
	if listings, _ := d.node.directory.get(d.node.fabricByID(registry.SystemID), d.node.listings); h.membership.OwesFailover(listings[h.reg.ID]) {
		return "its failover is changing"
	}
	return ""
}

// reasonToStay is the part of reasonToStayOnOwner that also prevents a move to another replica set.
func (d *delegator) reasonToStay(h *hosted) string {
	n, status := d.node, h.fabric.Status()
	localName, system := n.cfg.Location.Name, n.fabricByID(registry.SystemID)
	listings, err := n.directory.get(system, n.listings)
	if err != nil {
		return err.Error()
	}
	l := listings[h.reg.ID]
	unsent, _, err := registry.FirstUnsent(n.db, h.reg.ID)
	switch {
	// A join or rejoin is unfinished: data is still arriving, requests are still forwarded to other locations, or unreplicated writes of
	// an earlier membership wait to be committed again.
	case !h.holdsAll() || h.isCopying() || unsent != nil || err != nil:
		return "it is being copied to this location"
	case !h.forwarder.Load().Dispensable(): // a follower has no forwarder
		return "writes, cursors or transactions that this location forwarded before it had its copy still need another location"
	// The membership is about to change, or the directory does not agree with it yet.
	case !l.Locations[localName], // this location should no longer hold the fabric
		!directory.FoundedBy(l.LiveFounders(), h.fabric),  // this copy is left over from a dropped fabric with the same id
		h.membership.Evicted(), h.rejection.Load() != nil, // the other locations no longer accept this replica
		h.membership.IsLeaving(), h.membership.HasHandedOver(), // this location is leaving, or has handed over its data
		status.Self == status.Members.Anchor() && l.Anchor != localName: // it coordinates the membership, but is not listed as doing so
		return locationsChanging
	}
	// A geo-partition is a child fabric, and the machine that runs it must be able to read its parent.
	if h.parent != nil && !h.parent.isReadableByFollowers(l) {
		return "its parent is being copied to this location, or leaves it"
	}
	// Two locations can create the same fabric concurrently, and a drop may cover only one of the creations. l.Dropped has the replicas
	// whose creation was dropped. The membership is not settled while one of them is still a member.
	for creator := range l.Dropped {
		if status.Members.StateOf(creator) == member.Joined {
			return locationsChanging
		}
	}
	return ""
}

// listingCache caches the directory until the system fabric changes, because reasonToStayOnOwner reads it for each fabric in each follower's report.
type listingCache struct {
	mu       waitlock.Mutex
	version  clock.Vector // the system fabric's version vector when listings was read
	listings map[string]listing.Listing
}

func (c *listingCache) get(system *hosted, read func() (map[string]listing.Listing, error)) (map[string]listing.Listing, error) {
	// A single machine has no routes. It does not cache, because its readers see commits before the version vector has them.
	if system == nil || system.node.routes == nil || !system.fabric.Here() {
		return read()
	}
	seen := system.fabric.Seen()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !seen.Equal(c.version) {
		listings, err := read()
		if err != nil {
			return nil, err
		}
		c.version, c.listings = seen, listings
	}
	return c.listings, nil
}
