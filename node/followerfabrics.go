package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// A location can consist of several machines, whose stores a Raft log keeps equal. By default the leader runs every fabric: it orders
// the commits, and replicates with other locations. A follower takes load off the leader in two ways:
//
//   - It follows a fabric: at the first read, it opens the fabric read-only on its own copy of the store (ensureReadable).
//   - The leader delegates a fabric to it (adopt). The follower then runs that fabric until the leader takes it back (release), and
//     sends each write batch to the leader for the Raft log.
//
// Either way, the open fabric is a *hosted, whose field remote is nil only if this machine runs it.

// followerFabrics opens and closes the fabrics on a follower machine.
type followerFabrics struct {
	node           *Node
	owner          *rpc.Conn                     // the connection to the leader
	replica        *replicated.Replica           // this machine's copy of the store
	catchUp        func(context.Context) error   // waits until the store here has caught up with the leader's
	awaitApplied   func(replicated.Commit) error // waits until the commit is applied here
	planetLevel    atomic.Uint32                 // version gate: the newest feature set that all locations support
	catalogVersion atomic.Uint64                 // the version of the leader's mapping of names to fabrics, as of the last read index
	confirmedAt    sync.Map                      // machineroute.Fabric to the catalogVersion at which the leader has last confirmed it
	tokens         sync.Map                      // the id of a delegated fabric to its fencing token (replicated.Token)
	reopening      atomic.Bool                   // reopenParents is running

	mu           waitlock.Mutex // held while a fabric is opened or closed
	closed       bool
	sweptVersion uint64 // the catalogVersion at the last closeDropped
}

var errFollowerClosed = errors.New("the machine has stopped following")

// withLock runs do, which opens or closes a fabric, under the mutex. It fails once the follower is closing.
func (f *followerFabrics) withLock(do func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return errFollowerClosed
	}
	return do()
}

// close refuses further changes. Node.Close closes the fabrics that are open.
func (f *followerFabrics) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
}

// delegated returns a fabric that runs here, or nil.
func (f *followerFabrics) delegated(id string) *hosted {
	if h := f.node.fabricByID(id); h != nil && h.remote == nil {
		return h
	}
	return nil
}

// followSystem opens the system fabric read-only. It holds the users and the list of fabrics, so other fabrics depend on it causally:
// every location applies a commit only after the system changes that the committing location had applied.
func (f *followerFabrics) followSystem(reg registry.Registration) error {
	// To express that dependency, this location's log of the system fabric may need a no-op entry (a mark) that follows
	// everything applied so far. Only the leader can write it, so ask the leader, and wait for the entry to arrive.
	marks := rpc.NewBatcher(f.owner.Context(), func(ctx context.Context) error {
		if _, err := markCall.Call(ctx, f.owner, call.None{}); err != nil {
			return err
		}
		return f.catchUp(ctx)
	})
	// When the system fabric advances, the other fabrics retry the replicated entries that were waiting for it.
	retryWaiting := func() {
		for _, h := range f.node.all() {
			h.runner().Durable()
		}
	}
	_, err := new(remoteRunner).follow(f.node, reg, fabric.Config{Feature: f.planetLevel.Load, Mark: marks.Do, OnDurable: retryWaiting})
	return err
}

// follow opens a read-only instance of the fabric that reg describes, and registers it with n as ready to serve, in place of a closed
// one of the same id. r stands in for its replication, which runs on another machine.
func (r *remoteRunner) follow(n *Node, reg registry.Registration, cfg fabric.Config) (_ *hosted, err error) {
	h := newHosted(reg, nil)
	h.node, h.remote, r.fabric = n, r, reg.ID
	h.beginTenure()
	cfg.Name, cfg.DB, cfg.Env, cfg.OnFailure = reg.Name, n.db, n.agreedEnv(), n.storeFailed
	// A fabric can be a geo-partition (region) of a parent fabric. n.regions keeps track of those relations.
	cfg.Scope, cfg.Peers = n.regions.scope(h), scopePeers{n.regions, h.reg.Ref()}
	cfg.Options = fabric.Options{Number: reg.Number, Limits: n.cfg.Limits.ofFabric(), Compile: local.CompileCheck, SearchCache: n.shared.searchCache}
	if h.fabric, err = n.shared.followed.Open(cfg); err != nil {
		return nil, fmt.Errorf("following fabric %s: %w", reg.ID, err)
	}
	h.lasts, h.end = context.WithCancel(n.ctx)
	h.membership = n.members.NewReplica(setScope{openCopy{h}})
	_, h.members = h.fabric.Known()
	h.serve() // marks it ready, and does not block
	n.regions.opened(h)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosted[reg.ID], n.byName[registry.FabricName{Tenant: reg.Tenant, Name: reg.Name}] = h, h
	return h, nil
}

// servesReads is ensureReadable for clients, who must not read a passive copy.
func (f *followerFabrics) servesReads(name machineroute.Fabric) bool {
	if !f.ensureReadable(name) {
		return false
	}
	h := f.node.named(registry.FabricName{Tenant: name.Tenant, Name: name.Name})
	return h != nil && !h.passive.Load()
}

// mayHaveLeftSet reports whether another replica set may serve the fabric. A follower's directory lags behind a handover, so its
// replica counts only once ensureReadable has confirmed it.
func (h *hosted) mayHaveLeftSet() bool {
	if f := h.node.shared.follower; f != nil && h.remote != nil && len(h.node.regions.setCatalog().Sets) > 1 {
		if at, ok := f.fabrics.confirmedAt.Load(h.reg.Route()); !ok || at.(uint64) < f.fabrics.catalogVersion.Load() {
			return true
		}
	}
	return h.passive.Load()
}

// ensureReadable reports whether this machine can answer reads of a fabric, and opens the fabric if necessary. A name can be dropped
// and reused, so it asks the leader again which fabric the name stands for whenever the catalog has changed.
func (f *followerFabrics) ensureReadable(name machineroute.Fabric) bool {
	if !f.parentReadable(name) { // a geo-partition also needs its parent fabric open here
		return false
	}
	version := f.catalogVersion.Load()
	if at, ok := f.confirmedAt.Load(name); !ok || at.(uint64) < version {
		ctx := f.owner.Context()
		reg, err := rpc.CallJSON[*registry.Registration](ctx, f.owner, callLookUp, name)
		if err != nil || reg == nil || f.catchUp(ctx) != nil || f.withLock(func() error { return f.follow(*reg, version) }) != nil {
			return false
		}
		f.confirmedAt.Store(name, version)
	}
	// Here is false while the data is still being copied from another location.
	h, err := f.node.find(name.Tenant, name.Name)
	return err == nil && h.fabric.Here()
}

// follow opens a fabric for reads unless it is open, and first closes an older fabric of the same name. The caller holds f.mu.
func (f *followerFabrics) follow(reg registry.Registration, version uint64) error {
	if h, _ := f.node.find(reg.Tenant, reg.Name); h != nil {
		if h.reg.Number == reg.Number && h.remote != nil && (reg.Passive || version == f.catalogVersion.Load()) { // a delayed reply must not undo a handover
			h.passive.Store(reg.Passive)
		}
		if h.reg.Number >= reg.Number { // a newer fabric has a higher number, so a delayed reply replaces nothing
			return nil
		}
		if err := h.close(); err != nil {
			return err
		}
	}
	_, err := new(remoteRunner).follow(f.node, reg, fabric.Config{Feature: f.planetLevel.Load})
	return err
}

// closeDropped frees the followed fabrics that have left the location, and starts reopenParents.
func (f *followerFabrics) closeDropped() error {
	version := f.catalogVersion.Load()
	if !f.mu.TryLock() {
		return nil
	}
	defer f.mu.Unlock()
	if f.closed {
		return nil
	}
	f.node.go_(f.reopenParents) // the caller must not wait for the leader
	if version == f.sweptVersion {
		return nil
	}
	f.sweptVersion = version
	for _, h := range f.node.all() {
		if h.remote == nil || h.reg.ID == registry.SystemID || h.fabric.Here() {
			continue
		}
		f.confirmedAt.Delete(h.reg.Route())
		f.node.routes.Forget(h.reg.Route())
		if err := h.close(); err != nil {
			return err
		}
	}
	return nil
}

// maxTransitTime is how old the leader's clock reading in a request may be.
const maxTransitTime = time.Second

// adopt handles the leader's order to run a fabric here. The leader has already closed it. adopt catches up with the leader's store,
// drains the fabric's requests, and replaces the read-only instance, if any, with a writable one.
func (f *followerFabrics) adopt(ctx context.Context, r adoptRequest) (any, error) {
	n, reg := f.node, r.Registration
	if offset := time.Duration(n.env.Clock.WallMs()-r.WallMs) * time.Millisecond; offset.Abs() > n.cfg.Limits.ClockOffset+maxTransitTime {
		return nil, errors.New("its clock differs from the owner's")
	}
	name := machineroute.Fabric{Tenant: reg.Tenant, Name: reg.Name}
	if err := cmp.Or(f.catchUp(ctx), drain(n.routes, name, true)); err != nil {
		return nil, err
	}
	if !f.parentReadable(name) {
		return nil, errors.New("it cannot read the parent of the region")
	}
	return nil, f.withLock(func() error {
		if h, _ := n.find(reg.Tenant, reg.Name); h != nil {
			retire := h.retireReplica
			if h.reg.Number != reg.Number { // a dropped fabric of the same name
				retire = h.close
			}
			if err := retire(); err != nil {
				return err
			}
		}
		// Continue where the leader stopped: take over the counter that tells restarts of replication apart, and the state that is
		// only in memory, such as the outcomes of recent transactions.
		n.memories.forFabric(reg.ID).generation.Store(r.Generation)
		n.memories.forFabric(reg.ID).tenure.Store(r.Tenure)
		n.memories.forFabric(reg.ID).confirmed.Store(r.Confirmed)
		r.Carryover.Restore(n.web.service)
		// Open the fabric for writes, on a store that commits each batch through the leader under the fencing token.
		db := f.replica.Delegate(f.owner.Context(), r.Token, f.commitFunc(reg.Number))
		n.db.delegated.Store(reg.Number, db)
		if _, err := n.host(reg, false, nil); err != nil {
			return err
		}
		f.tokens.Store(reg.ID, r.Token)
		n.routes.Set(name, n.cfg.Machine.Name)
		return nil
	})
}

// commitFunc returns the function that commits a fabric's batch through the leader, and waits until it is applied here.
func (f *followerFabrics) commitFunc(number uint32) func(context.Context, []byte) (replicated.Commit, error) {
	return func(ctx context.Context, batch []byte) (replicated.Commit, error) {
		commit, err := applyCall.Call(ctx, f.owner, fabricBatch{number, batch})
		if err != nil {
			return commit, err
		}
		return commit, f.awaitApplied(commit)
	}
}

// release closes a delegated fabric, and returns the in-memory state for the machine that runs it next. If the fabric is in use and
// the request is not forced, it stays open, and release returns nil, nil.
func (f *followerFabrics) release(_ context.Context, r releaseRequest) (carried *api.Carryover, err error) {
	n, h := f.node, f.delegated(r.ID)
	if h == nil {
		return nil, errNotDelegated
	}
	name := h.reg.Route()
	if err := drain(n.routes, name, r.Force); errors.Is(err, machineroute.ErrBusy) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	err = f.withLock(func() error {
		defer n.routes.Set(name, "")
		defer n.db.delegated.Delete(h.reg.Number)
		f.tokens.Delete(r.ID)
		// Demote stops the background services before the close, because they still look the fabric up while they stop.
		h.Demote()
		carried = n.web.service.TakeCarryover(name)
		return errors.Join(f.closeReleased(h), n.db.of(h.reg.Number).Close())
	})
	return carried, err
}

// reports returns the status of each delegated fabric by id, for the leader.
func (f *followerFabrics) reports() map[string]fabricReport {
	reports := map[string]fabricReport{}
	for id, token := range f.tokens.Range {
		if h := f.delegated(id.(string)); h != nil {
			reports[h.reg.ID] = fabricReport{
				token.(replicated.Token), fabric.ReportOf(h.fabric), h.runner().Status(), h.neighbours(), h.rejection.Load(),
			}
		}
	}
	return reports
}
