package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	redisverbs "github.com/selvedge-db/selvedge/api/redis"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// A location can consist of several machines, and several of them can have the same fabric open (as a *hosted). Only one, the
// fabric's owner, may do its background work, such as replicating to other locations and firing triggers. This file starts that work
// when a machine becomes the owner, and stops it when the machine gives up the fabric or shuts down.

// ownerService starts one kind of background work for a fabric. stop returns when that work has ended.
type ownerService func(h *hosted) (stop func())

// ownerServices lists the services in the order in which they start. A service may use those before it.
func ownerServices() []ownerService {
	// This service erases or relocates the rows of a person (a data subject, as in the GDPR).
	startSubjects := func(h *hosted) (stop func()) {
		return h.startRunner(h.purger.Run)
	}
	return []ownerService{startReplication, startDelivery, startViews, startSearchRepair, startTriggers, startPipelines, startPresence, startSubjects, startReservations, startFileReclaimer,
		startPlacing, startWills, startLateRows}
}

// Promote makes this process the owner of the fabric: it starts the owner services in their order, unless they are running.
func (h *hosted) Promote() {
	h.owner.mu.Lock()
	defer h.owner.mu.Unlock()
	if len(h.owner.stops) > 0 {
		return
	}
	for _, start := range ownerServices() {
		h.owner.stops = append(h.owner.stops, start(h))
	}
	// Tell replication which peers are connected, but only once Node.host has registered the fabric: until then their answers would
	// be dropped.
	if h.node.fabricByID(h.reg.ID) == h {
		h.introduce()
	}
}

// Demote stops the owner services in reverse order. The fabric stays open, and the next Promote starts from what it has stored.
func (h *hosted) Demote() { h.owner.stopAllButFirst(0) }

// runningServices are the owner services that a fabric has started.
type runningServices struct {
	mu    waitlock.Mutex
	stops []func() // in the order of ownerServices
}

// stopAllButFirst stops all services but the first n, in reverse order.
func (s *runningServices) stopAllButFirst(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for last := len(s.stops) - 1; last >= n; last-- {
		s.stops[last]()
		s.stops = s.stops[:last]
	}
}

func startReplication(h *hosted) (stop func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	// drive starts a new replication.Runner, which knows no peers, so forget which ones the last was told about.
	clear(h.told)
	h.drive()
	// Look up the Runner only when stopping, because it is replaced if this location rejoins the fabric.
	return func() { h.runner().Close() }
}

// startDelivery starts delivering stream messages to subscriptions.
func startDelivery(h *hosted) (stop func()) {
	coordinator := partition.Start(partition.Config{Clock: h.node.env.Clock, Rand: h.node.env.Rand})
	h.delivery.Store(coordinator)
	stopRecording := h.startRunner(recordDeadLetterSources)
	return func() {
		stopRecording()
		coordinator.Stop()
	}
}

// recordDeadLetterSources records which streams feed each dead-letter stream. It runs once, as soon as the fabric accepts writes.
func recordDeadLetterSources(ctx context.Context, e compute.Env) {
	record := func(ctx context.Context) error { return partition.RecordDeadLetterSources(ctx, e.Fabric) }
	compute.Retry(ctx, e.Clock, backoff.Policy{Min: 100 * time.Millisecond, Max: 5 * time.Second}, record, func(err error) {
		if e.Fabric.WritesRefused() == nil {
			e.Log.Warn("the sources of dead-letter streams are not recorded yet; the location tries again", "error", err)
		}
	})
}

// startViews starts maintaining materialized views. A region, a child fabric for rows that only some locations may store, also
// watches its parent fabric.
func startViews(h *hosted) (stop func()) {
	views := matview.New(matviewConfig(h))
	h.views.Store(views)
	if h.fabric.Scope.Region != "" {
		views.FollowParent(h.notifyViews)
	}
	h.notifyViews()
	return views.Close
}

// startSearchRepair starts making the hidden indexes match the search views. A region gets its indexes from its parent.
func startSearchRepair(h *hosted) (stop func()) {
	if h.fabric.Scope.Region != "" {
		return func() {}
	}
	return h.startRunner(func(ctx context.Context, e compute.Env) {
		catalog := api.SearchCatalog(h.node.web.service, &api.Call{Tenant: e.Tenant, FabricName: e.Name, Fabric: e.Fabric})
		catalog.Maintain(ctx, e.Clock, func(err error) {
			e.Log.Warn("the indexes of search views are not repaired yet; the location tries again", "error", err)
		})
	})
}

// startWills publishes the wills of the MQTT connections that a crash has ended.
func startWills(h *hosted) (stop func()) {
	return h.startRunner(func(ctx context.Context, e compute.Env) {
		h.node.web.mqtt.RecoverWills(ctx, &api.Call{Tenant: e.Tenant, FabricName: e.Name, Fabric: e.Fabric})
	})
}

// startFileReclaimer starts deleting the bytes of files that no document has.
func startFileReclaimer(h *hosted) (stop func()) {
	return h.startRunner(func(ctx context.Context, e compute.Env) {
		reclaimer := files.Reclaimer{Fabric: e.Fabric}
		reclaimer.Run(ctx, func(err error) {
			e.Log.Warn("unused files are not deleted yet; the location tries again", "error", err)
		})
	})
}

// startTriggers starts running the user-defined functions that have triggers.
func startTriggers(h *hosted) (stop func()) {
	service := h.node.web.service
	return h.startRunner(func(ctx context.Context, e compute.Env) {
		e.Alarm = h.warnOfDivergence
		functions.Of(service).RunTriggers(ctx, *showPart(h.node, &e))
	})
}

// startLateRows starts migrating the rows that earlier versions of the application write, and restoring the writes that lose to migrations.
func startLateRows(h *hosted) (stop func()) {
	verbs := functions.Of(h.node.web.service)
	return h.startRunner(func(ctx context.Context, e compute.Env) {
		var restoring sync.WaitGroup
		defer restoring.Wait()
		restoring.Go(func() { verbs.RunLostWrites(ctx, e) })
		verbs.RunLateRows(ctx, e)
	})
}

// startPipelines starts the stream processing jobs. In a region it also starts the outbox, through which jobs
// and functions write to the parent fabric.
func startPipelines(h *hosted) (stop func()) {
	service := h.node.web.service
	return h.startRunner(func(ctx context.Context, e compute.Env) {
		var outbox sync.WaitGroup
		defer outbox.Wait()
		if e.Fabric.Scope.Region != "" {
			outbox.Go(func() { service.Exports.Run(ctx, e, h.reg.ID) })
		}
		pipelines.Of(service).Run(ctx, *showPart(h.node, &e))
	})
}

// startPresence starts tracking which clients are online in which channel (room).
func startPresence(h *hosted) (stop func()) {
	rooms := presence.New(h.node.cfg.Location.Name, h.node.env, h.sendRoomFrame)
	rooms.OnShared = h.node.nudge // wakes the node's reconciliation loop
	redisverbs.ConnectEvents(h.fabric, rooms)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rooms.Store(rooms)
	h.reachRooms() // tells the presence rooms which peers are reachable
	return rooms.Close
}

// startRunner calls run on a goroutine, once the location accepts requests and has the fabric's data. run is also cancelled when the
// location begins to stop, because it needs the access rights, which are stored in another fabric (_system).
func (h *hosted) startRunner(run func(context.Context, compute.Env)) (stop func()) {
	ctx, cancel := context.WithCancel(h.node.ctx)
	done := make(chan struct{})
	h.node.go_(func(context.Context) {
		defer close(done)
		runWhenReady(ctx, h, run)
	})
	return func() {
		cancel()
		<-done
	}
}

func runWhenReady(ctx context.Context, h *hosted, run func(context.Context, compute.Env)) {
	select {
	case <-h.node.serving:
		// A node that only serves a backup (IsolatedCopy) runs nothing. A region also waits until this machine has its parent
		// fabric.
		servesBackup := h.node.shared.isolatedTenant != ""
		if !servesBackup && h.awaitReady(ctx) == nil && h.parent.await(ctx) == nil {
			run(ctx, functions.RunnerEnv(h.node.web.service, h.reg.Tenant, h.reg.Name, h.fabric, h.delivery.Load()))
		}
	case <-ctx.Done():
	}
}

// handOver prepares a shutdown, while the network is still open. Other locations will take over the subscriptions that they share
// with this one, and would deliver acknowledged messages again if they lacked its last offsets. So handOver stops all services but
// replication, and gives that some time to send them.
func (s *runningServices) handOver(ctx context.Context, f *fabric.Fabric, r *replication.Runner) {
	s.stopAllButFirst(1) // replication is the first service
	// If the fabric has such subscriptions, wait until another location has this location's whole log.
	if _, shared := f.Collection(fabric.PartitionsCollection); shared && r != nil {
		self, _ := f.Membership()
		ownLogEnd := clock.VectorOf(clock.Row{Origin: self, Time: f.Seen().At(self)})
		awaitReplicated(ctx, r, ownLogEnd)
	}
}

const (
	handOverTimeout = 2 * time.Second
	// peerCheckInterval is how soon a handover notices that its peers have stopped too.
	peerCheckInterval = 50 * time.Millisecond
)

// awaitReplicated waits up to handOverTimeout until another location has the given entries, as long as one is connected.
func awaitReplicated(ctx context.Context, r *replication.Runner, entries clock.Vector) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	for ctx.Err() == nil && hasConnectedPeer(r.Status()) {
		attempt, cancel := context.WithTimeout(ctx, peerCheckInterval)
		err := r.Await(attempt, replication.Want{Held: entries, Copies: 2})
		if cancel(); !errors.Is(err, context.DeadlineExceeded) {
			return
		}
	}
}

// hasConnectedPeer reports whether another location can currently receive this location's log entries.
func hasConnectedPeer(s replication.Status) bool {
	return s.Rejected == 0 && slices.ContainsFunc(s.Peers, func(p replication.PeerStatus) bool { return p.Connected && !p.Joining && p.Refused == 0 })
}
