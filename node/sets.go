package node

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/store/kv"
)

// replicaSet is the state that the owner of a set has about the others. It is nil on a follower, and in a location of one machine.
type replicaSet struct {
	cfg  setConfig
	name string
	ctx  context.Context // ends when the owner stops

	location *local.Location
	env      env.Env
	wall     env.Clock // the machine's own, which the deadlines of contexts use
	log      *slog.Logger
	db       Store
	registry registry.Registry
	copies   *physical.Store
	links    setLinks

	owner     Owner
	scopes    Scopes
	directory Directory
	opener    Opener
	mover     Mover
	members   Members
	network   Network

	tenures atomic.Uint64 // the number of the last tenure

	holds    handoverHolds
	recovery setRecovery
	fence    setFence

	marks systemMarks

	passives sync.Map                    // registry.FabricName to *passiveCopy
	mu       waitlock.Mutex              // held while a passive copy is added or removed
	system   atomic.Pointer[passiveCopy] // that of the system fabric, once it has been open

	moves   sync.Map       // registry.FabricName to the *setMove that takes it away, or the last one if that has failed
	moving  waitlock.Mutex // held while a move begins, is cancelled or ends
	monitor setMonitor
	placing waitlock.Mutex // held from the choice of a set for a new scope until it is recorded
	joins   sync.Map       // registry.FabricName to pendingJoin, on the first set

	routerImports sync.Map // regional.Ref to *routerImport

	stranded waitlock.Mutex // held by reportStranded

	initialWarning sync.Once // see awaitsInitialSets
}

// openSet returns the set of a store. All further writes to db must pass through its Copies. ctx ends when the owner stops.
func openSet(ctx context.Context, cfg setConfig, db kv.DB) (s *replicaSet, err error) {
	l := cfg.Location
	s = &replicaSet{cfg: cfg, name: cfg.Name, ctx: ctx, location: l, env: l.Env, wall: env.RealClock(), log: l.Log, db: cfg.Store, registry: l.Registry,
		owner: cfg.Owner, scopes: cfg.Scopes, directory: cfg.Directory, opener: cfg.Opener, mover: cfg.Mover, members: cfg.Members, network: cfg.Network}
	s.monitor.set = s
	s.marks.calls = rpc.NewBatcher(ctx, s.callMark)
	s.copies, err = physical.Open(physical.Config{DB: db, Set: s.name, Env: s.env, AckTimeout: s.ackTimeout(), Confirm: s.confirmWrite})
	return s, err
}

// Name returns that of the set within its location.
func (s *replicaSet) Name() string { return s.name }

// Copies returns the store that keeps the redo logs.
func (s *replicaSet) Copies() *physical.Store { return s.copies }

func (s *replicaSet) catalog() *setCatalog { return s.directory.Catalog() }

// ackTimeout is how long a commit waits for a passive copy.
func (s *replicaSet) ackTimeout() time.Duration { return 3 * s.cfg.Timeout }

// isFurther reports whether this is the owner of a set other than the first.
func (s *replicaSet) isFurther() bool { return s != nil && s.name != registry.FirstSet }

// served returns the open scope if this set serves it, and otherwise nil.
func (s *replicaSet) served(name registry.FabricName) Scope {
	if h := s.scopes.ByName(name); h != nil && !h.IsPassive() {
		return h
	}
	return nil
}

// passive returns this set's passive copy of a scope, or nil.
func (s *replicaSet) passive(name registry.FabricName) *passiveCopy {
	if s == nil {
		return nil
	}
	entry, _ := s.passives.Load(name)
	p, _ := entry.(*passiveCopy)
	return p
}

// OtherSet implements machineroute.Config.OtherSet. A set's own copy knows better than the directory.
func (s *replicaSet) OtherSet(name registry.FabricName) string {
	catalog := s.catalog()
	if len(catalog.sets) == 0 && !s.isFurther() {
		return ""
	}
	p, h := s.passive(name), s.scopes.ByName(name)
	listed := catalog.listed(name)
	switch {
	case h != nil && !h.IsPassive():
		if listed.Set == s.name || !s.isObsolete(h) {
			return ""
		}
	case p != nil && !p.wasDropped(catalog):
		return p.copy.Status().ServingSet(listed)
	case h == nil && (s.withholds(name) || isOrphaned(catalog.listings[name], catalog.location)): // the request waits
	case h == nil && listed.Set == s.name:
		return ""
	}
	return listed.Set
}

// servingSet returns the set that gets the requests for a scope.
func (s *replicaSet) servingSet(tenant, name string) string {
	return cmp.Or(s.cfg.Routes.OtherSet(machineroute.Fabric{Tenant: tenant, Name: name}), s.name)
}

// The redo log of a scope may fill 1/redoShare of the disk for a set that is down, up to maxRedoBytes.
const (
	redoShare    = 32
	maxRedoBytes = 4 << 30
	trimInterval = time.Second
)

// start runs just before other sets can connect.
func (s *replicaSet) start() {
	for _, h := range s.scopes.All() {
		s.expectReaders(h)
	}
	s.location.Go(s.recoverScopes)
	s.location.Go(s.run)
	s.fence.awakeAt.Store(int64(s.env.Clock.Monotonic()))
	s.location.Go(s.watchPauses)
	s.location.Go(s.monitor.run)
}

// run continues interrupted moves, and trims the redo logs.
func (s *replicaSet) run(ctx context.Context) {
	for ; ctx.Err() == nil; _ = env.Sleep(ctx, s.env.Clock, trimInterval) {
		for _, h := range s.scopes.All() {
			c := s.copies.Copy(h.Named().Number)
			if status := c.Status(); status.Target != "" {
				s.moving.Lock()
				s.continueMove(h.Named())
				s.moving.Unlock()
			}
			if err := s.trim(h, c); err != nil {
				s.log.Debug("the redo log was not trimmed", "fabric", h.Named().ID, "error", err)
			}
		}
	}
}

func (s *replicaSet) trim(h Scope, c *physical.Copy) error {
	status := c.Status()
	if !status.Logs() {
		return nil
	}
	sets := s.catalog().names()
	for _, reader := range status.Readers {
		if reader != status.Target && !s.isReadByOtherSets(h) || len(sets) > 0 && !slices.Contains(sets, reader) {
			if err := c.RemoveReader(reader); err != nil {
				return err
			}
		}
	}
	if err := c.ExpireReaders(func(set string) bool { return s.isReadBy(h, set) }); err != nil {
		return err
	}
	usage, err := s.cfg.FS.GetDiskUsage(s.location.Folder)
	if err != nil {
		return err
	}
	return c.Trim(min(usage.TotalBytes/redoShare, maxRedoBytes))
}

// isReadByOtherSets reports whether other sets may need a passive copy of the scope for longer than a move.
func (s *replicaSet) isReadByOtherSets(h Scope) bool {
	return h.Named().ID == registry.SystemID || s.isParent(h)
}

// isParent reports whether a scope may have regions.
func (s *replicaSet) isParent(h Scope) bool {
	regions, err := s.directory.Regions(h.Named().Tenant, h.Named().Name)
	return err != nil || len(regions) > 0
}

// isReadBy reports whether the directory gives another set a reason to keep a passive copy of a scope.
func (s *replicaSet) isReadBy(h Scope, set string) bool {
	return h.Named().ID == registry.SystemID || s.listsRegionIn(h.Named().FabricName(), set)
}

// expectReaders makes the first writes to a scope that has just opened wait for the sets that are about to connect.
func (s *replicaSet) expectReaders(h Scope) {
	c := s.copies.Copy(h.Named().Number)
	for _, reader := range c.Status().Readers {
		if s.isReadBy(h, reader) {
			c.SetSynchronous(reader, true)
		}
	}
}

// close closes the passive copies. The owner's background work has ended.
func (s *replicaSet) close() {
	if s == nil {
		return
	}
	for _, p := range s.passives.Range {
		p.(*passiveCopy).closeFabric()
	}
}
