package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// hosted is one fabric that lives here: the fabric and what replicates it.
type hosted struct {
	node        *Node
	reg         registry.Named
	registered  atomic.Pointer[registry.Registration] // as the registry has it
	fabric      *fabric.Fabric
	driven      atomic.Pointer[replication.Runner]
	remote      *remoteRunner // set if another machine runs the fabric, and this one follows it
	passive     atomic.Bool   // another replica set serves the fabric, or is about to
	tenure      *sets.Tenure
	mu          waitlock.Mutex
	known       map[string]bool          // locations that take part, beyond the members that the log tells
	sources     []string                 // those that a newcomer takes the data from
	wanted      atomic.Pointer[[]string] // to whom replication wants links, nil as long as it has not said so
	told        map[string]bool          // peers that the runner knows to be up
	ready       chan struct{}            // closed when the fabric can serve
	once        sync.Once
	forwarder   atomic.Pointer[locationroute.Forwarder] // nil unless the fabric was copied here since the start
	creating    atomic.Bool                             // this location creates the fabric, and has not listed it yet
	membership  *membership.Replica
	rejection   atomic.Pointer[replication.Rejected] // of a delegated fabric
	copyStopped atomic.Bool                          // the disk has no room for the rest of the fabric's data
	purger      erasure.Purger                       // zero if another machine runs the fabric
	filterCheck erasure.FilterCheckQueue
	witnessed   witnessed
	watched     watched
	reported    reported
	lasts       context.Context // ends when the fabric is closed here
	end         context.CancelFunc
	members     member.Table // durable ones, as reconciling was last told; of the goroutine that calls durable
	deaf        atomic.Bool  // what peers say of this fabric is lost, in tests
	rooms       atomic.Pointer[presence.Rooms]
	delivery    atomic.Pointer[partition.Coordinator] // consumers, leases and partitions of the subscriptions
	views       atomic.Pointer[matview.Views]         // the materialized queries
	owner       runningServices
	parent      *parentLink // nil unless the fabric is a region
}

func newHosted(reg registry.Registration, known []string) *hosted {
	h := &hosted{reg: reg.Named(), known: map[string]bool{}, sources: known, told: map[string]bool{}, ready: make(chan struct{})}
	h.registered.Store(&reg)
	h.passive.Store(reg.Passive)
	for _, name := range known {
		h.known[name] = true
	}
	return h
}

func (l *LimitsConfig) ofFabric() fabric.Limits {
	limits := fabric.DefaultLimits()
	limits.DocumentBytes = int(l.Document)
	limits.TruncateBytes = int(l.Truncate)
	limits.StateBytes = l.StateSize
	limits.History = fabric.HistoryLimits{AgeMs: l.HistoryAge.Milliseconds(), Bytes: l.HistorySize}
	return limits
}

// host opens a registered fabric and starts to replicate it. joining says that its data is yet to come. first, when
// given, runs before others can hear of the fabric.
func (n *Node) host(reg registry.Registration, joining bool, known []string, first ...func(*hosted) error) (*hosted, error) {
	h := newHosted(reg, known)
	h.node = n
	h.beginTenure()
	var err error
	h.fabric, err = fabric.Open(*showPart(n, &fabric.Config{Name: reg.Name, Scope: n.regions.scope(h), Peers: scopePeers{n.regions, h.reg.Ref()}, DB: n.db.of(reg.Number), ApplyWaits: n.shared.followed != nil, Env: n.agreedEnv(), Trust: n.guard.trust, System: n.systemFor(reg.ID), Feature: h.feature, Fresh: h.fresh, Confirm: h.confirm, QueueLimit: int(n.cfg.Limits.Queue),
		Options: fabric.Options{Number: reg.Number, Limits: n.cfg.Limits.ofFabric(), ReadOnly: n.db.ReadOnly() != nil, Compile: local.CompileCheck, TailBytes: n.shared.tailBytes,
			RecentKeys: n.shared.recentKeys, StateCache: n.shared.stateCache, SearchCache: n.shared.searchCache, Disk: n.db, DeleteUpTo: n.guard.agreed.deleteUpTo,
			StampsAhead: n.guard.agreed.stampsAhead, OnUpkeepError: func(err error) { n.log.Warn("upkeep failed", "fabric", reg.Name, "error", err) }},
		Confirmed: n.memories.isConfirmed(reg.ID), CheckGrowth: n.web.growthCheck(reg.Tenant), OnDurable: h.durable, OnDivergenceRisk: h.warnOfDivergence,
		OnSystemConflict: h.warnOfSystemConflict, OnFailure: n.storeFailed, IsRecommitPending: func() (bool, error) { return h.membership.IsRecommitPending() }}))
	if err != nil {
		return nil, fmt.Errorf("fabric %s: %w", reg.ID, err)
	}
	h.membership = n.members.NewReplica(setScope{openCopy{h}})
	h.purger = n.erasure.NewPurger(h.asCopy())
	for _, do := range first {
		if err := do(h); err != nil {
			return nil, errors.Join(err, h.fabric.Close())
		}
	}
	if joining, err = h.lacksData(joining); err != nil {
		return nil, errors.Join(err, h.fabric.Close())
	}
	if joining {
		h.fabric.RefuseWrites("joining", "the fabric is being copied to this location")
		h.startForwarding()
	} else {
		h.serve()
	}
	if l, listed, err := n.regions.reader().Find(h.reg); listed && !l.Locations[n.cfg.Location.Name] {
		h.fabric.RefuseWrites(membership.DelistedGate, membership.DelistedText) // before the restart it may have asked to be evicted
	} else if err != nil && h.reg.ID != registry.SystemID && len(h.fabric.Status().Members.Counted()) > 1 {
		n.log.Error("a fabric refuses writes until its entry in the directory can be read", "fabric", h.reg.ID, "error", err)
		h.fabric.RefuseWrites(membership.DelistedGate, "this location cannot read whether it still belongs to the fabric; its log says why")
	}
	if h.isOldCopy() {
		h.fabric.RefuseWrites(fabric.RejectedGate, oldCopyText)
	}
	refusals := n.guard.apply(h.fabric, nil)
	h.lasts, h.end = context.WithCancel(n.ctx)
	h.membership.RefuseUntilListed(reg.Directory)
	_, h.members = h.fabric.Known()
	n.regions.opened(h)
	h.Promote()
	n.mu.Lock()
	n.hosted[reg.ID] = h
	if name := (registry.FabricName{Tenant: reg.Tenant, Name: reg.Name}); n.byName[name] == nil || !joining {
		n.byName[name] = h // else one of that name, which was dropped elsewhere, is still to go
	}
	n.mu.Unlock()
	n.catalog.Add(1)
	n.guard.apply(h.fabric, refusals) // the guard could not find the fabric until now
	h.introduce()
	if !joining {
		n.go_(func(context.Context) { h.membership.CommitAgain() })
	}
	return h, nil
}

// lacksData corrects a registration that says that the fabric's data is yet to come, when the location stopped after the last of
// it was on disk and before that was noted: no snapshot will come that ends the waiting.
func (h *hosted) lacksData(joining bool) (bool, error) {
	reg := *h.registered.Load()
	if !joining || reg.Self == 0 || h.fabric.Status().Self != reg.Self {
		return joining, nil
	}
	reg.Joining = false
	h.registered.Store(&reg)
	if h.node.db.ReadOnly() != nil {
		return false, nil
	}
	return false, h.node.registry.Set(reg)
}

// drive starts to replicate the fabric under the identity that is registered.
func (h *hosted) drive() {
	n, reg := h.node, h.registered.Load()
	h.wanted.Store(nil)
	config := replication.RunnerConfig{
		Machine: replication.Config{Fabric: reg.ID, Location: n.cfg.Location.Name, Self: reg.Self, Start: h.tenure.Start(n.streams.Start()), Generation: n.memories.nextGeneration(reg.ID),
			Join: clock.Stamp(reg.Join), Feature: n.level, MaxAhead: n.cfg.Limits.ClockOffset.Milliseconds(),
			Plans: n.shared.plans, OneProcess: n.shared.exchange != nil, Decoded: n.shared.decoded, PromptSnapshot: h.fabric.Scope.Region != ""},
		Fabric: h.fabric, Clock: &n.guard.trusted, Log: n.log, Send: h.send, Load: n.shared.load, Decide: h.membership.Decide,
		OnRejected: h.rejected, OnClock: n.hearClock, OnInstalled: h.installed, OnAlarm: h.alarmed, OnDial: h.dial, Lead: n.guard.lead, Verify: n.machineVerifier()}
	config.Machine.SuspendIdle = reg.ID != registry.SystemID // the heartbeats of that fabric compare the clocks
	config.ReadOnly = n.db.ReadOnly() != nil
	if reg.ID != registry.SystemID { // revoked permissions and dropped fabrics must still arrive
		config.Paused, config.AdmitCopy = n.guard.disk.pausesReplication.Load, h.admitCopy
	}
	config.Founders = h.membership.Founders()
	if system := n.systemFor(reg.ID); system != nil {
		h.witnessed = witnessed{system: system}
		config.System, config.Machine.GateSystem = h.witnessed.of, true
	}
	h.driven.Store(replication.Start(config))
	h.membership.WithdrawProposals()
}

// feature returns the level that the fabric may use.
func (h *hosted) feature() uint32 { return h.node.withinFloor(h.heardLevel()) }

// heardLevel returns the lowest level of the members, or 0 while one has not been heard.
func (h *hosted) heardLevel() uint32 {
	if r := h.runner(); r != nil {
		return r.FeatureLevel()
	}
	return 0
}

// fresh returns when everything is applied here that the other members had on disk when it was called; else it names them.
func (h *hosted) fresh(ctx context.Context) (behind []string, err error) {
	r := h.runner()
	if r == nil {
		return nil, errors.New("the fabric has not begun to replicate")
	}
	err = r.Await(ctx, replication.Want{Fresh: true, Now: true})
	if unmet := (*replication.Unmet)(nil); errors.As(err, &unmet) {
		behind = unmet.Locations
	}
	return behind, err
}

// confirm returns when a deputy has confirmed; see fabric.Config.Confirm.
func (h *hosted) confirm(ctx context.Context, self clock.Origin, held clock.Vector) error {
	r := h.runner()
	if r == nil {
		return errors.New("the fabric has not begun to replicate")
	}
	return r.Await(ctx, replication.Want{DeputyOf: self, Held: held})
}

// serve marks the fabric as able to serve.
func (h *hosted) serve() { h.once.Do(func() { close(h.ready) }) }

// durable is called when something became durable in the fabric.
func (h *hosted) durable() {
	h.node.noteWritten()
	if r := h.runner(); r != nil {
		r.Durable()
		h.notifyViews()
		if _, members := h.fabric.Known(); !members.Same(h.members) {
			h.members = members
			h.node.changed.Add(1)
			h.mu.Lock()
			h.reachRooms()
			h.mu.Unlock()
		}
	}
	if h.reg.ID != registry.SystemID {
		return
	}
	for _, other := range h.node.all() {
		if other != h && !other.fabric.IdleAlone() {
			other.runner().Durable() // entries there may wait for this
		}
	}
}

// runner is what replicates the fabric, nil only while it is being opened.
func (h *hosted) runner() replicator {
	if r := h.driven.Load(); r != nil {
		return r
	}
	if h.remote != nil {
		return h.remote
	}
	return nil
}

// takesPart says whether a location has to do with the fabric.
func (h *hosted) takesPart(name string) bool {
	if h.known[name] {
		return true
	}
	for _, m := range h.fabric.Status().Members.Counted() {
		if m.Name == name {
			return true
		}
	}
	return false
}

// introduce tells the runner of peers that are up and take part.
func (h *hosted) introduce() {
	endpoints := h.node.regions.endpointsOf(h.reg.FabricName())
	for _, p := range h.node.streams.Peers() {
		h.notePeer(&endpoints, p.Name, p.State == "up")
	}
}

// up tells the runner that a peer is up; certain when it has spoken of this fabric.
func (h *hosted) up(peer string, certain bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.told[peer] || !certain && !h.takesPart(peer) {
		return
	}
	h.told[peer] = true
	h.runner().PeerUp(peer)
	h.reachRooms()
}

func (h *hosted) down(peer string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.told[peer] {
		delete(h.told, peer)
		h.runner().PeerDown(peer)
		h.reachRooms()
	}
}

// rejected is called when this incarnation must not go on.
func (h *hosted) rejected(r replication.Rejected) {
	if h.remote != nil || h.node.shared.follower != nil { // the owner recalls the fabric, and then acts on it
		h.rejection.Store(&r)
		return
	}
	h.membership.Reject(r)
}

// close stops the owner services and closes the fabric.
func (h *hosted) close() error {
	n := h.node
	h.end()
	n.copied.CompareAndDelete(registry.FabricName{Tenant: h.reg.Tenant, Name: h.reg.Name}, h)
	n.mu.Lock()
	if n.hosted[h.reg.ID] == h {
		delete(n.hosted, h.reg.ID)
		name := registry.FabricName{Tenant: h.reg.Tenant, Name: h.reg.Name}
		if n.byName[name] == h {
			delete(n.byName, name)
		}
		for _, other := range n.hosted {
			if n.byName[name] == nil && (registry.FabricName{Tenant: other.reg.Tenant, Name: other.reg.Name}) == name {
				n.byName[name] = other
			}
		}
	}
	n.mu.Unlock()
	n.catalog.Add(1)
	h.Demote()
	return h.fabric.Close()
}

// awaitReady waits until the fabric can serve.
func (h *hosted) awaitReady(ctx context.Context) error {
	select {
	case <-h.ready:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("fabric %s is still being copied to this location: %w", h.reg.ID, ctx.Err())
	}
}

// OnUp, OnFrame and OnDown make the node the transport's handler.

// OnUp tells that a stream to a peer is up.
func (n *Node) OnUp(peer mesh.PeerInfo) {
	for _, h := range n.all() {
		endpoints := n.regions.endpointsOf(h.reg.FabricName())
		h.notePeer(&endpoints, peer.Name, true)
	}
	if n.shared.links == nil { // where links are emulated their changes are told
		n.note(api.EventInfo, "heal", "", "the stream to %s is up", describePeer(peer.Name))
	}
}

// OnFrame takes a frame of a peer.
func (n *Node) OnFrame(peer string, frame mesh.Frame) {
	if !n.members.Founder.Contact(mesh.LocationOf(peer)) {
		return
	}
	id, tag := mesh.CutTag(strings.TrimPrefix(frame.Fabric, roomsPrefix))
	n.mu.Lock()
	h := n.hosted[id]
	n.mu.Unlock()
	if h == nil || h.passive.Load() || h.deaf.Load() || n.cfg.Fixture.dropsFrame(h) {
		return // the fabric is not here, or not here yet
	}
	h.tenure.Receive(frameReceiver{h}, peer, tag, frame)
}

// OnDown tells that the stream to a peer is gone.
func (n *Node) OnDown(peer string, err error) {
	n.members.Founder.Wake()
	needed := peer == mesh.LocationOf(peer) && !n.sets.IsFurther() // other streams end when their last scope has moved
	for _, h := range n.all() {
		needed = h.lose(peer) || needed
	}
	if needed && n.shared.links == nil && n.ctx.Err() == nil {
		n.note(api.EventWarn, "cut", "", "the stream to %s is gone: %v", describePeer(peer), err)
	}
}

// all lists the open fabrics. On the owner of a replica set it omits the passive copies.
func (n *Node) all() []*hosted {
	n.mu.Lock()
	defer n.mu.Unlock()
	out := make([]*hosted, 0, len(n.hosted))
	for _, h := range n.hosted {
		if !h.passive.Load() || n.shared.follower != nil {
			out = append(out, h)
		}
	}
	return out
}

// installed is called when the fabric's data has come in whole.
func (h *hosted) installed() {
	reg := *h.registered.Load()
	reg.Joining = false
	if err := h.node.registry.Set(reg); err != nil {
		h.node.storeFailed(err)
		return
	}
	h.registered.Store(&reg)
	h.membership.Installed()
	h.warnOfUnseenCollisions()
	h.copyStopped.Store(false)
	h.node.changed.Add(1)
	h.serve()
	if f := h.forwarder.Load(); f != nil {
		f.Installed()
	}
	h.node.go_(func(context.Context) { h.membership.CommitAgain() })
}

// holdsAll says that the fabric's data is here, and not being copied to this location.
func (h *hosted) holdsAll() bool {
	p := h.fabric.Progress()
	return !h.registered.Load().Joining && !p.Members.IsZero() && p.Partial.ID == ""
}
