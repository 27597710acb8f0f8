package node

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/routing"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/node/machine/rpc"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// follower runs the services of a machine that is not the Raft leader of its location, while it is connected to that leader
// (the owner). It serves reads from its replica, and runs the fabrics that the owner delegates to it. Its Node has gateways and
// fabrics, but no transport, and takes no part in membership or backups.
type follower struct {
	machine.FollowerConfig
	node      *Node
	readIndex *rpc.Batcher // concurrent callers share one catchUp
	fabrics   *followerFabrics
	events    chan meshEvent  // frames and link changes of other locations, relayed by the owner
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
	n.web, n.db = &web{url: url}, &store{DB: f.Store, writer: followerStore{f.Store}}
	n.registry = newRegistry(n.db)
	n.last = func() { closeFunctions(s.functions) } // runs at the end of Node.Close
	f.node, f.fabrics = n, &followerFabrics{node: n, owner: f.Owner, replica: f.Replica, catchUp: f.readIndex.Do, awaitApplied: f.awaitApplied}
	n.routes = routing.NewTable(routing.Config{Self: cfg.Machine.Name, Clock: n.env.Clock, Sync: f.readIndex.Do, Readable: f.fabrics.ensureReadable, Peers: f.Machine})
	return f
}

func (f *follower) start(ctx context.Context) error {
	n := f.node
	if err := n.openWeb(); err != nil {
		return err
	}
	f.flush = reportAccounts(n, f.Owner)
	followQueryProperties(&n.web.service.Offload.Properties, f.Owner)
	f.registerOwnerHandlers()
	f.Owner.Start()
	reply, err := rpc.CallJSON[attachReply](ctx, f.Owner, callAttach, attachRequest{n.cfg.Machine.Name, n.cfg.Machine.featureLevel(), usableCores()})
	if err == nil {
		err = f.readIndex.Do(ctx)
	}
	if err != nil {
		return err
	}
	n.tenant, n.level, n.streams = reply.Tenant, reply.Level, relayedStreams{f.Owner, reply.Start}
	if err := f.fabrics.followSystem(reply.System); err != nil {
		return err
	}
	// Writes need not wait for the clock check at startup, because followerFabrics.adopt compares the clock with the owner's.
	n.guard.release()
	if err := n.openAccess(ctx); err != nil {
		return err
	}
	n.go_(n.renewal.Run)
	n.go_(func(ctx context.Context) { n.guard.watch(ctx, func() {}) }) // the machine watches its disk
	f.delivery.Go(f.deliverEvents)
	n.web.service.Attach(n.access)
	n.started.Store(true)
	n.web.server.Open()
	close(n.serving)
	if err := spoolFolder(&n.cfg).Clear(); err != nil {
		n.log.Warn("the temporary files of an earlier run cannot be removed", "error", err)
	}
	return nil
}

func (f *follower) registerOwnerHandlers() {
	rpc.HandleJSON(f.Owner, callReport, f.report)
	rpc.HandleJSON(f.Owner, callAdopt, f.fabrics.adopt)
	rpc.HandleJSON(f.Owner, callRelease, f.fabrics.release)
	rpc.HandleJSON(f.Owner, callAwait, func(ctx context.Context, r awaitRequest) (any, error) {
		if h := f.fabrics.delegated(r.ID); h != nil {
			return nil, h.runner().Await(ctx, r.Want)
		}
		return nil, errNotDelegated
	})
	f.Owner.Handle(methodRegion, f.node.regions.serveRelayedCall)
	f.Owner.Listen(topicDismiss, func([]byte) { f.dismiss() })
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
	reply, err := f.Owner.Call(ctx, callReadIndex, nil)
	if err != nil {
		return err
	}
	commit, err := replicated.DecodeCommit(reply[min(8, len(reply)):]) // the first 8 bytes are the catalog version
	if err != nil {
		return err
	}
	f.fabrics.catalogVersion.Store(binary.BigEndian.Uint64(reply))
	return f.awaitApplied(commit)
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
	if e.kind == replicationFrame && len(f.events) >= maxRelayedFrames {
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
		switch h := f.fabrics.delegated(e.fabric); {
		case h == nil:
		case e.kind == peerUp:
			h.up(e.peer, true)
		case e.kind == peerDown:
			h.down(e.peer)
		case e.kind == roomFrame:
			h.heardOfRooms(e.peer, e.payload) // a frame of the presence channels (rooms)
		default:
			h.up(e.peer, true) // a frame proves that the peer is up and holds the fabric
			h.runner().Frame(e.peer, e.payload)
		}
	}
}

// report answers the owner's poll with this machine's fabrics, load and new events. planetLevel is the lowest feature level
// (protocol version) among all locations.
func (f *follower) report(ctx context.Context, planetLevel uint32) (followerReport, error) {
	n := f.node
	select {
	case <-n.serving:
	case <-ctx.Done():
		return followerReport{}, ctx.Err()
	}
	if refusal := n.guard.trust(); refusal != "" { // the clock is unreliable; the machine follows again once it agrees with the owner's
		f.fail(errors.New(refusal))
	}
	f.fabrics.planetLevel.Store(planetLevel)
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

// Gateway implements machine.Follower.
func (f *follower) Gateway() *web_.Server { return f.node.web.server }

// Dismissed implements machine.Follower.
func (f *follower) Dismissed() <-chan struct{} { return f.dismissed.Done() }

// Err implements machine.Follower.
func (f *follower) Err() error { return f.Owner.Context().Err() }

// Resign implements machine.Follower.
func (f *follower) Resign(ctx context.Context) {
	_, _ = f.Owner.Call(ctx, callResign, nil) // otherwise the owner takes the fabrics when the connection ends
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
	return rpc.CallJSON[api.MeshState](p.owner.Context(), p.owner, callMeshState, routing.Fabric{Tenant: tenant, Name: name})
}
