package node

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/node/machine/rpc"
)

// A move closes a fabric on one machine of a location and opens it on another, which already has its data. Requests wait in
// between. The leader machine (the owner) directs the move. A follower that runs a fabric is its delegate. The owner's instance of a
// fabric is a hosted, whose field remote is set while the fabric has a delegate. On the owner the closed fabric stays registered
// until the reopened one replaces it, so that it never appears to be missing.

// drainTimeout is how long a move waits for running requests.
const drainTimeout = 2 * time.Second

func drain(routes *routing.Table, f routing.Fabric, force bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	return routes.Drain(ctx, f, force)
}

// moveRefusedError says why a fabric cannot leave the owner now.
type moveRefusedError string

func (e moveRefusedError) Error() string { return string(e) }

// move lets a follower run a fabric, or the owner if to is nil. Without force, it fails with routing.ErrBusy if it would abort a
// request.
func (d *delegator) move(f routing.Fabric, to *followerLink, force bool) error {
	return d.withMoveLock(f, func(h *hosted, pinned bool) error {
		switch {
		case to == nil:
			return d.recall(h, force)
		case to.isDelegateOf(h):
			return nil
		case !to.acceptsFabrics():
			return moveRefusedError("the machine takes no fabrics")
		case d.node.memories.forFabric(h.reg.ID).generationsExhausted(): // each move uses up generation numbers of the fabric's replication, which are limited
			return moveRefusedError("it has moved too often since the owner started; drain the owner once")
		case pinned: // it is held on the owner for a membership change or its removal
			return moveRefusedError(locationsChanging)
		}
		if reason := d.reasonToStayOnOwner(h); reason != "" {
			return moveRefusedError(reason)
		}
		if err := d.suspend(h, force); err != nil {
			return err
		}
		return d.delegate(h, to)
	})
}

// recall moves a fabric from its delegate back to the owner.
func (d *delegator) recall(h *hosted, force bool) error {
	if h.remote == nil {
		return nil
	}
	if err := d.suspend(h, force); err != nil {
		return err
	}
	return d.reopen(h)
}

// suspend pauses the requests of a fabric, and closes it on whichever machine runs it.
func (d *delegator) suspend(h *hosted, force bool) error {
	n, f := d.node, h.reg.route()
	if err := drain(d.routes, f, force); err != nil {
		return err
	}
	if h.remote != nil {
		carried, released := h.remote.release(force)
		if !released {
			d.routes.Set(f, h.remote.delegate.name)
			return routing.ErrBusy
		}
		carried.Restore(n.web.service)
		return d.revoke(h)
	}
	// The fabric runs on the owner. Decide whether it may leave and cancel its context under the lock for creating and dropping fabrics,
	// so that this location cannot start to rejoin it in between.
	reason := "another fabric is being created or dropped"
	if n.making.TryLock() {
		if reason = d.reasonToStayOnOwner(h); reason == "" {
			h.end()
		}
		n.making.Unlock()
	}
	if reason != "" {
		d.routes.Set(f, "")
		return moveRefusedError(reason)
	}
	// Drop the request forwarder that is left from the initial copy of the fabric, and stop the background services before closing it.
	n.copied.Delete(fabricName{f.Tenant, f.Name})
	h.Demote()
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
	return d.restartOnError(errors.Join(h.remote.grant.Revoke(), h.fabric.Close()))
}

// delegate opens a suspended fabric on a follower, or on the owner if that fails.
func (d *delegator) delegate(closed *hosted, to *followerLink) error {
	n, reg, status := d.node, *closed.registered.Load(), closed.runner().Status()
	// The owner reopens the fabric read-only, and issues the follower a revocable permission (grant) to write it.
	remote := &remoteRunner{delegate: to, grant: n.shared.owned.Store.Grant()}
	remote.status.Store(&status)
	h, err := remote.follow(n, reg, fabric.Config{Feature: func() uint32 { return remote.Status().Feature }})
	if err != nil {
		return d.restartOnError(err)
	}
	to.grants.Store(reg.Number, remote.grant)
	ctx, cancel := context.WithTimeout(context.Background(), moveTimeout)
	defer cancel()
	// The follower gets the grant's fencing token, and the in-memory state that moves with the fabric (the carryover). If the call
	// fails, the owner takes both back.
	request := adoptRequest{reg, remote.grant.Token(), n.memories.forFabric(reg.ID).reserveGeneration(), n.guard.trusted.WallMs(), n.web.service.TakeCarryover(h.reg.route())}
	if _, err := rpc.CallJSON[any](ctx, to.conn, callAdopt, request); err != nil {
		request.Carryover.Restore(n.web.service)
		to.conn.Close()
		if err := d.revoke(h); err != nil { // fences the follower, which may have opened the fabric after all
			return err
		}
		return errors.Join(err, d.reopen(h))
	}
	// Report every connected peer to the delegate, including those reported before: it has missed the ones that connected before it had
	// opened the fabric.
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
	// If other locations rejected this replica while it was delegated, the owner now refuses its writes and handles the rejection.
	if r := closed.rejection.Load(); r != nil {
		h.mustEnd(*r)
	}
	d.finishMove(h, "")
	return nil
}

// finishMove completes a move: it routes the waiting requests to the named follower, or to the owner if the name is empty.
func (d *delegator) finishMove(h *hosted, follower string) {
	n := d.node
	// Peers do not notice a move and resend nothing, so the reopened fabric gets their saved messages again.
	n.memories.forFabric(h.reg.ID).replay(h)
	d.setRoute(h.reg.route(), follower)
	d.balancer.postpone(h.reg.ID, cooldownAfterMove)
	n.nudge() // triggers a round of reconciliation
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

// reasonToStayOnOwner returns why a fabric must run on the owner, or "". It covers every case in which the owner has to reconcile
// the fabric with the directory, the system fabric's list of fabrics and their locations.
func (d *delegator) reasonToStayOnOwner(h *hosted) string {
	n, status := d.node, h.fabric.Status()
	localName, system := n.cfg.Location.Name, n.fabricByID(systemID)
	if h.reg.Name == systemID {
		return "the owner runs every fabric " + systemID
	}
	if err := cmp.Or(system.fabric.WritesRefused(), h.fabric.WritesRefused()); err != nil {
		return err.Error()
	}
	listings, err := n.directory.get(system, n.listings)
	if err != nil {
		return err.Error()
	}
	l := listings[h.reg.ID]
	unsent, _, err := firstUnsent(n.db, h.reg.ID)
	switch {
	// A join or rejoin is unfinished: data is still arriving, requests are still forwarded to other locations, or unreplicated writes of
	// an earlier membership wait to be committed again.
	case !h.holdsAll() || h.isCopying() || !h.forwarder.Load().Idle() || unsent != nil || err != nil:
		return "it is being copied to this location"
	// The membership is about to change, or the directory does not agree with it yet.
	case !l.Locations[localName],
		h.registered.Load().Founding, // another location may have created the fabric concurrently
		!h.found(l, nil),             // this copy is left over from a dropped fabric with the same id
		h.evicted(), h.rejection.Load() != nil,
		h.departure.inProgress.Load(), h.departure.sent.Load(), // this location is leaving, or has handed over its data
		status.Self == status.Members.Anchor() && l.Anchor != localName: // it coordinates the membership, but is not listed as doing so
		return locationsChanging
	}
	// A region is a child fabric, and the machine that runs it must be able to read its parent.
	if h.parent != nil && !h.parent.isReadableByFollowers(l) {
		return "its parent is being copied to this location, or leaves it"
	}
	// Several locations can create a fabric concurrently, and a drop may cover only some of those creations. The membership is not
	// settled while the location behind a dropped creation is still a member.
	for founder := range l.Dropped {
		if status.Members.StateOf(founder) == member.Joined {
			return locationsChanging
		}
	}
	return ""
}

// listingCache caches the directory until the system fabric changes, because reasonToStayOnOwner reads it for each fabric in each follower's report.
type listingCache struct {
	mu       sync.Mutex
	version  clock.Vector // the system fabric's version vector when listings was read
	listings map[string]listing.Listing
}

func (c *listingCache) get(system *hosted, read func() (map[string]listing.Listing, error)) (map[string]listing.Listing, error) {
	if system == nil || system.node.routes == nil || !system.fabric.Here() { // no caching on a single machine, where readers see commits before the version vector has them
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
