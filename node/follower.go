package node

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// follower puts a Raft follower to work. A location can consist of several machines that replicate one store with Raft. Only the leader,
// called the owner, has connections to other locations (the mesh). A follower takes load off it in two ways:
//   - It serves reads from its own replica of the store; see catchUp.
//   - It executes the writes of the fabrics that the owner delegates to it. The owner relays their traffic with other locations.
//
// For that it runs a reduced Node, which serves clients but takes no part in membership or backups. A follower lasts for one connection
// to the owner, f.Owner. When that ends, the owner takes the delegated fabrics back.
type follower struct {
	machine.FollowerConfig
	node      *Node
	readIndex *rpc.Batcher // concurrent callers share one catchUp
	fabrics   *followerFabrics
	events    chan meshEvent  // messages, connects and disconnects of other locations, relayed by the owner
	dismissed context.Context // ends when the owner asks this follower to stop, or the connection ends
	dismiss   context.CancelFunc
	delivery  sync.WaitGroup        // waits for deliverEvents
	lastEvent uint64                // the number of the last operator event reported to the owner; only one report runs at a time
	flush     func(context.Context) // sends the remaining usage and audit entries to the owner
}

func newFollower(cfg Config, s shared, following machine.FollowerConfig, url string) *follower {
	f := &follower{FollowerConfig: following, events: make(chan meshEvent, 2*maxRelayedFrames)}
	f.dismissed, f.dismiss = context.WithCancel(f.Owner.Context())
	f.readIndex = rpc.NewBatcher(f.Owner.Context(), f.catchUp)
	s.follower, s.notables = f, newNotables(s.env.Clock) // notables buffers the events for operators
	cfg.Mesh.Create = false
	n := newNode(cfg, s)
	n.web = &web{url: url}
	n.useStore(&store{DB: f.Store, writer: followerStore{f.Store}})
	n.last = func() { closeFunctions(s.functions) } // runs at the end of Node.Close
	f.node = n
	f.fabrics = &followerFabrics{node: n, owner: f.Owner, replica: f.Replica, catchUp: f.readIndex.Do, awaitApplied: f.awaitApplied}
	n.voters.owner = f.Owner
	n.routes = machineroute.NewTable(*showPart(n, &machineroute.Config{Self: cfg.Machine.Name, Clock: n.env.Clock, Sync: f.readIndex.Do,
		Readable: f.fabrics.servesReads, Set: cfg.Machine.setName(), OtherSet: n.otherSet}))
	return f
}

// start registers with the owner, catches up with its store, and then begins to serve clients.
func (f *follower) start(ctx context.Context) error {
	n := f.node
	if err := n.openWeb(); err != nil {
		return err
	}
	f.flush = reportAccounting(n, f.Owner)
	followQueryProperties(&n.web.service.Offload.Properties, f.Owner) // keeps the query settings equal to the owner's
	f.registerOwnerHandlers()
	f.Owner.Start()
	reply, err := rpc.CallJSON[attachReply](ctx, f.Owner, callAttach, attachRequest{n.cfg.Machine.Name, n.cfg.Machine.featureLevel(), usableCores()})
	if err == nil {
		err = f.readIndex.Do(ctx)
	}
	if err == nil {
		err = f.copyClock(ctx)
	}
	if err != nil {
		return err
	}
	n.tenant, n.level, n.streams = reply.Tenant, reply.Level, relayedStreams{f.Owner, reply.Start}
	n.floor.Store(reply.Floor)
	// Open the system fabric read-only. It has the users and the list of fabrics.
	if err := f.fabrics.followSystem(reply.System); err != nil {
		return err
	}
	// The guard blocks writes at startup until the wall clock is checked. That is unnecessary here: before this machine accepts a
	// fabric, followerFabrics.adopt compares its clock with the owner's.
	n.guard.release()
	if err := n.openAccess(ctx); err != nil {
		return err
	}
	n.go_(n.renewal.Run) // reloads TLS certificates
	n.go_(n.guard.watch) // the machine watches its disk itself
	n.go_(f.followClock)
	n.warnOfTestDisk()
	f.delivery.Go(f.deliverEvents)
	n.web.service.Attach(n.access)
	n.started.Store(true)
	n.web.backend.Starting.Store(false)
	close(n.serving)
	if err := spoolFolder(&n.cfg).Clear(); err != nil {
		n.log.Warn("the temporary files of an earlier run cannot be removed", "error", err)
	}
	return nil
}

// registerOwnerHandlers serves the owner's calls and notifications. callAdopt delegates a fabric to this machine, callRelease takes it
// back, callAwait waits for its replication to or from other locations, and topicRoute announces which machine runs a fabric.
func (f *follower) registerOwnerHandlers() {
	rpc.HandleJSON(f.Owner, callReport, f.report)
	rpc.HandleJSON(f.Owner, callAdopt, f.fabrics.adopt)
	rpc.HandleJSON(f.Owner, callRelease, f.fabrics.release)
	rpc.HandleJSON(f.Owner, callAwait, func(ctx context.Context, r awaitRequest) (any, error) {
		if local := f.fabrics.delegated(r.ID); local != nil {
			return nil, local.runner().Await(ctx, r.Want)
		}
		return nil, errNotDelegated
	})
	relayedRegionCall.Handle(f.Owner, f.node.regions.serveRelayedCall)
	f.Owner.Listen(topicOwnerStopping, func([]byte) { f.dismiss() })
	f.Owner.Listen(topicMesh, f.queueEvent)
	f.Owner.Listen(topicRoute, func(body []byte) {
		var change routeChange
		if err := json.Unmarshal(body, &change); err != nil {
			f.fail(err)
			return
		}
		f.node.routes.Set(change.Fabric, change.Machine)
	})
}

// catchUp is a read-index barrier: it waits until this machine has applied every write acknowledged before the call. It fails if the
// owner has dropped the connection, and so may have taken this machine's fabrics back.
func (f *follower) catchUp(ctx context.Context) error {
	index, err := readIndexCall.Call(ctx, f.Owner, call.None{})
	if err != nil {
		return err
	}
	f.fabrics.catalogVersion.Store(index.catalogVersion)
	return f.awaitApplied(index.commit)
}

// maxFollowerLag is how long a follower waits for the shared (Raft) log. Beyond that, the owner serves its clients better.
const maxFollowerLag = 10 * time.Second

// awaitApplied waits until a commit is applied here, and ends the follower after maxFollowerLag. The timeout acts from another goroutine,
// because a disk that hangs can block the wait beyond its deadline.
func (f *follower) awaitApplied(commit replicated.Commit) error {
	ctx, cancel := context.WithTimeout(f.Owner.Context(), maxFollowerLag)
	defer cancel()
	defer context.AfterFunc(ctx, func() { f.fail(errors.New("it is too far behind the shared log; check its disk")) })()
	if err := f.Replica.Await(ctx, commit); err != nil {
		f.fail(err)
	}
	return f.Err()
}

// queueEvent runs on the connection's reader, which must not wait for a fabric.
func (f *follower) queueEvent(body []byte) {
	e := decodeMeshEvent(body)
	if e.mayBeDropped() && len(f.events) >= maxRelayedFrames {
		return
	}
	select {
	case f.events <- e:
	default:
		f.fail(errors.New("frames of other locations arrive faster than this machine handles them"))
	}
}

// deliverEvents passes relayed frames and link changes to the delegated fabrics. It outlasts the Node's other work, because a
// closing fabric still waits for its peers.
func (f *follower) deliverEvents() {
	for {
		var e meshEvent
		select {
		case e = <-f.events:
		case <-f.Owner.Context().Done():
			return
		}
		switch local := f.fabrics.delegated(e.fabric); {
		case local == nil:
		case e.kind == peerUp:
			local.up(e.peer, true)
		case e.kind == peerDown:
			local.down(e.peer)
		case e.kind == roomFrame:
			local.heardOfRooms(e.peer, e.payload) // rooms are the clients' presence channels
		default:
			local.up(e.peer, true) // a frame proves that the peer is up and holds the fabric
			replication := local.runner()
			replication.Frame(e.peer, e.payload)
		}
	}
}

// report answers the owner's poll with this machine's fabrics, load and new events for operators. clusterVersion is the lowest protocol
// version among all locations.
func (f *follower) report(ctx context.Context, clusterVersion uint32) (followerReport, error) {
	n := f.node
	select {
	case <-n.serving:
	case <-ctx.Done():
		return followerReport{}, ctx.Err()
	}
	// Stop if the wall clock is unreliable. The machine follows again once its clock agrees with the owner's.
	if clockProblem := n.guard.trust(); clockProblem != "" {
		f.fail(errors.New(clockProblem))
	}
	f.fabrics.planetLevel.Store(clusterVersion)
	n.floor.Store(max(n.floor.Load(), clusterVersion)) // the owner reports no level above the floor
	r := followerReport{Fabrics: f.fabrics.reports(), Load: n.cfg.Machine.sampleLoad(n.env.Clock, n.routes, n.all())}
	for _, e := range n.Notable(&f.lastEvent, api.NotableMost) {
		if f.lastEvent = e.Number; e.Kind != "stop" { // a follower's stop is not a stop of the location
			r.Events = append(r.Events, e)
		}
	}
	return r, f.fabrics.closeDropped()
}

// fail ends the services, and with that returns the delegated fabrics to the owner.
func (f *follower) fail(err error) {
	if f.Err() == nil {
		f.node.log.Warn("this machine leaves its requests and fabrics to the owner for now", "error", err)
	}
	f.Owner.Close()
}

// Backend implements machine.Follower.
func (f *follower) Backend() *dispatch.Backend { return f.node.web.backend }

// Dismissed implements machine.Follower.
func (f *follower) Dismissed() <-chan struct{} { return f.dismissed.Done() }

// Err implements machine.Follower.
func (f *follower) Err() error { return f.Owner.Context().Err() }

// Resign implements machine.Follower.
func (f *follower) Resign(ctx context.Context) {
	_, _ = resignCall.Call(ctx, f.Owner, call.None{}) // otherwise the owner takes the fabrics when the connection ends
}

// Close implements machine.Follower.
func (f *follower) Close(ctx context.Context) error {
	f.dismiss()
	f.fabrics.close()
	err := f.node.Close(ctx)
	if f.flush != nil {
		f.flush(ctx)
	}
	f.Owner.Close()
	f.Owner.Wait()
	f.delivery.Wait()
	return err
}

// followerPlanet is a follower's api.Planet, its view of the whole installation. It asks the owner for the state of the links to other locations.
type followerPlanet struct {
	api.Planet
	owner *rpc.Conn
}

// MeshState implements api.Mesh.
func (p followerPlanet) MeshState(tenant, name string) (api.MeshState, error) {
	return rpc.CallJSON[api.MeshState](p.owner.Context(), p.owner, callMeshState, machineroute.Fabric{Tenant: tenant, Name: name})
}
