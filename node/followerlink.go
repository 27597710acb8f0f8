package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// A location can consist of several machines that replicate one store with Raft. Their leader is called the owner. To spread the load,
// it delegates fabrics to followers, and can take them back (recall them). A follower executes the requests of its fabrics, but only the
// owner commits to the store and has connections to other locations (the mesh). So the follower sends it both its write batches and
// its outgoing frames. The system fabric, which holds the metadata of the installation, always runs on the owner.
//
// Each delegation has a grant: a revocable permission to write, with a fencing token.

// followerLink is the owner's end of the connection to one follower. It serves the follower's calls, and polls its state.
type followerLink struct {
	node     *Node
	conn     *rpc.Conn
	attached chan struct{} // closed when name and cores are set
	name     string
	cores    int
	grants   sync.Map                   // the number of a delegated fabric to its *replicated.Grant
	load     atomic.Pointer[loadSample] // nil until the follower serves
	resigned atomic.Bool                // the follower has asked the owner to take all its fabrics back
}

// acceptsFabrics reports whether fabrics can be delegated to the follower.
func (l *followerLink) acceptsFabrics() bool {
	return l != nil && l.load.Load() != nil && !l.resigned.Load() && l.conn.Context().Err() == nil
}

func (l *followerLink) registerHandlers() {
	n := l.node
	rpc.HandleJSON(l.conn, callAttach, l.attach)
	rpc.HandleJSON(l.conn, callClock, n.guard.agreed.forFollower)
	rpc.HandleJSON(l.conn, callLookUp, l.readableFabric)
	rpc.HandleJSON(l.conn, callMeshState, func(_ context.Context, f machineroute.Fabric) (api.MeshState, error) {
		return n.MeshState(f.Tenant, f.Name)
	})
	readIndexCall.Handle(l.conn, l.readIndex)
	applyCall.Handle(l.conn, l.apply)
	relayedSwapCall.Handle(l.conn, n.voters.Swap)
	relayedRegionCall.Handle(l.conn, n.regions.serveRelayedCall)
	n.setPurger().HandleFollowerCalls(l.conn)
	// A follower may need an entry in this location's log of the system fabric that is causally after all remote entries applied so far.
	// Only the owner can write that log. Mark appends a no-op entry if necessary.
	markCall.Handle(l.conn, func(ctx context.Context, none call.None) (call.None, error) {
		return none, n.sets.MarkSystem(ctx)
	})
	// The frames that wait for this call pass through send, which checks that the follower still runs their fabric.
	verifyCall.Handle(l.conn, func(ctx context.Context, none call.None) (call.None, error) {
		return none, n.shared.owned.verify(ctx)
	})
	resignCall.Handle(l.conn, func(_ context.Context, none call.None) (call.None, error) {
		l.resigned.Store(true)
		n.delegator.recallAll(l)
		return none, nil
	})
	// Frames for other locations. The sender of a presence update (who is online in a room) must learn whether its frame was queued.
	// Replication frames need no reply, because replication repairs a loss.
	sendRoomsCall.Handle(l.conn, func(_ context.Context, e meshEvent) (call.None, error) {
		return call.None{}, l.send(e, maxQueuedControlBytes)
	})
	l.conn.Listen(topicMesh, func(body []byte) { _ = l.send(decodeMeshEvent(body), math.MaxInt) })
}

// attach handles the follower's handshake.
func (l *followerLink) attach(_ context.Context, r attachRequest) (attachReply, error) {
	n := l.node
	if r.Level != n.cfg.Machine.featureLevel() {
		return attachReply{}, errors.New("the owner runs another version")
	}
	l.name, l.cores = r.Name, r.Cores
	close(l.attached)
	return attachReply{*n.fabricByID(registry.SystemID).registered.Load(), n.tenant, n.transport.Start(), n.level, n.floorLevel()}, nil
}

// readIndex returns the version of the fabric catalog, and the Raft commit that a read on the follower must wait for.
func (l *followerLink) readIndex(context.Context, call.None) (readIndex, error) {
	commit, err := l.node.shared.owned.Store.ReadIndex()
	// Fail once the connection is closed, because the owner may have taken the follower's fabrics back.
	return readIndex{l.node.catalog.Load(), commit}, cmp.Or(err, l.conn.Context().Err())
}

// readableFabric returns this location's catalog entry for a fabric, or nil if the fabric is missing, an old copy, or still being copied here.
func (l *followerLink) readableFabric(_ context.Context, f machineroute.Fabric) (*registry.Registration, error) {
	h, _ := l.node.find(f.Tenant, f.Name)
	if h == nil || h.registered.Load().Joining || h.isCopying() || h.isOldCopy() {
		return nil, nil
	}
	reg := *h.registered.Load()
	reg.Passive = h.passive.Load()
	return &reg, nil
}

// apply commits a write batch of a delegated fabric, if the follower still holds the grant.
func (l *followerLink) apply(_ context.Context, b fabricBatch) (replicated.Commit, error) {
	grant, ok := l.grants.Load(b.number)
	if !ok {
		return replicated.Commit{}, errNotDelegated
	}
	return grant.(*replicated.Grant).Apply(l.node.db, b.batch)
}

// send passes a frame on to another location, if its fabric still runs on this follower. It fails if more than maxWaiting bytes are
// already queued for that location.
func (l *followerLink) send(e meshEvent, maxWaiting int) error {
	h := l.node.fabricByID(e.fabric)
	if !l.isDelegateOf(h) || l.conn.Context().Err() != nil {
		return errNotDelegated
	}
	return h.sendBehind(e.peer, e.frame(), maxWaiting)
}

// isDelegateOf reports whether this follower runs h, an open fabric or nil.
func (l *followerLink) isDelegateOf(h *hosted) bool {
	return h != nil && h.remote != nil && h.remote.delegate == l
}

// announceRoute tells the follower which machine now runs a fabric.
func (l *followerLink) announceRoute(change routeChange) {
	if change.Machine == l.name { // a follower learns of its own fabrics only through the call that delegates them, callAdopt
		return
	}
	body, _ := json.Marshal(change)     // strings cannot fail
	_ = l.conn.Notify(topicRoute, body) // the next connection gets all routes
}

// reportInterval is the pause between two polls of a follower, and so how old the owner's view of a delegated fabric's replication may be.
// The pause grows by that much for every fabricsPerInterval fabrics, so that polling many fabrics costs no more than polling a few.
const (
	reportInterval     = 250 * time.Millisecond
	fabricsPerInterval = 25
)

// poll takes the follower's reports until the connection ends, and recalls the fabrics that must run on the owner, such as
// one that this location is about to leave.
func (l *followerLink) poll() {
	n, ctx := l.node, l.conn.Context()
	var recalls sync.WaitGroup
	defer recalls.Wait()
	defer l.conn.Close()
	for pause := time.Duration(0); ; _ = env.Sleep(ctx, n.env.Clock, pause) {
		limited, cancel := context.WithTimeout(ctx, 2*maxFollowerLag)
		report, err := rpc.CallJSON[followerReport](limited, l.conn, callReport, n.fabricByID(registry.SystemID).feature())
		if cancel(); err != nil {
			return
		}
		pause = min(reportInterval*time.Duration(1+len(report.Fabrics)/fabricsPerInterval), balanceInterval/2)
		l.load.Store(&report.Load)
		for _, e := range report.Events {
			n.shared.notables.add(e)
		}
		for id, r := range report.Fabrics {
			// Ignore a report that is left from an earlier delegation of the fabric.
			h := n.fabricByID(id)
			if !l.isDelegateOf(h) || h.remote.grant.Token() != r.Token {
				continue
			}
			r.mirrorInto(h)
			// Start at most one recall, and none if the fabric has been closed since.
			if reason := n.delegator.reasonToStayOnOwner(h); reason != "" && h.lasts.Err() == nil && !h.remote.recalled.Swap(true) {
				n.log.Info("a fabric returns to the owner", "fabric", id, "because", reason)
				recalls.Go(func() { n.delegator.recallIf(h.reg.Route(), func(now *hosted) bool { return now == h }) })
			}
		}
	}
}

// mirrorInto copies the reported state into h, the owner's read-only instance of the fabric.
func (r *fabricReport) mirrorInto(h *hosted) {
	fabric.Mirror(h.fabric, r.Fabric)
	h.node.memories.forFabric(h.reg.ID).confirmed.Store(r.Fabric.Confirmed && r.Rejection == nil)
	h.remote.status.Store(&r.Replication)
	h.rejection.CompareAndSwap(nil, r.Rejection) // non-nil if the other locations no longer accept this replica
	// The follower's replication chooses the locations that it needs links to (Neighbours), but only the owner can dial them.
	if wanted := h.wanted.Load(); wanted == nil || !slices.Equal(*wanted, r.Neighbours) {
		h.dial(r.Neighbours)
	}
	if _, members := h.fabric.Known(); !members.Same(h.members) {
		h.members = members
		h.node.changed.Add(1) // makes the owner compare the actual members with the desired ones again
	}
}
