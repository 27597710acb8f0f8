// Package sets has the protocols between the replica sets of a location: passive copies, moves, backups, and the start of a set that is
// new, restored or replaced.
//
// A location can be several replica sets, each a Raft group of machines with its own store, whose owner runs a Set. One set serves each scope
// (a fabric, region or shard), and is the location's only member of it. The first set serves the system fabrics. A set has passive copies of
// what it needs and does not serve: the system fabric, the parents of its regions, and the scope of a move towards it. Package physical
// keeps them equal to the serving copies.
//
// Guaranteed: a move continues after a crash of either set, and at most one of them takes writes. Not guaranteed: that a set which is cut
// off hears of its replacement before it acknowledges a write. It salvages such writes later.
//
// A follower, and a location of one machine, have a nil *Set. The methods that they call do nothing on it.
//
//	parts.go       what a Set needs of its location
//	directory.go   which sets exist, and which one serves a scope
//	links.go       calls between the owners of sets
//	join.go        the start of a further set
//	backup.go      a backup of all sets
//	claims.go      the start of a set whose store is older than the others
//	recovery.go    the start of a restored set
//	relist.go      scopes and sets that an older directory lacks
//	lost.go        scopes that no set has after a restore
//	system.go      writes of a further set to the system fabric
//	router.go      the routers of regions, which follow those from set to set
//	relay.go       calls of other locations
//	meshcalls.go   their questions about sets
//	clocks.go      their clocks
//	peers.go       their sets
//	tenure.go      frames to and from those
//	passive.go     passive copies
//	source.go      the serving side of those
//	purge.go       the purge of erased data in all sets
//	dropnotes.go   what dropped regions have left in them
//	notecopies.go  the copies of that in each set
//	move.go        moves, at their source
//	offer.go       moves, at their target
//	placement.go   the set of a new scope
//	joinsizes.go   the disk that joins will take
//	admin.go       the requests of operators
//	monitor.go     the state of all sets
//	balancer.go    moves that even out the sets
//	drain.go       emptying and removing a set
//	reserve.go     writes to the directory on a nearly full disk
//	health.go      warnings and figures
//	history.go     the metric history of all sets
//	scopes.go      drops and replica ids across sets
//	orders.go      changes of the members of a scope
//	survey.go      the location's answer to a survey
//	leave.go       leaving the planet
//	replace.go     replacing a lost set
//	survivors.go   what the other sets have of its scopes
//	fence.go       keeping it from serving again
//	salvage.go     copies that would take newer data with them
//	local.go       the local collections of a replaced first set
//	promote.go     passive copies that outlive it
package sets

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

// Set is the state that the owner of a set has about the others. It is nil on a follower, and in a location of one machine.
type Set struct {
	cfg  Config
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

	notesVersion atomic.Uint64  // see callNotesVersion
	expiring     waitlock.Mutex // held by ExpireNotes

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

	initialWarning sync.Once // see AwaitsInitialSets
}

// Open returns the set of a store. All further writes to db must pass through its Copies. ctx ends when the owner stops.
func Open(ctx context.Context, cfg Config, db kv.DB) (s *Set, err error) {
	l := cfg.Location
	s = &Set{cfg: cfg, name: cfg.Name, ctx: ctx, location: l, env: l.Env, wall: env.RealClock(), log: l.Log, db: cfg.Store, registry: l.Registry,
		owner: cfg.Owner, scopes: cfg.Scopes, directory: cfg.Directory, opener: cfg.Opener, mover: cfg.Mover, members: cfg.Members, network: cfg.Network}
	s.monitor.set = s
	s.marks.calls = rpc.NewBatcher(ctx, s.callMark)
	s.copies, err = physical.Open(physical.Config{DB: db, Set: s.name, Env: s.env, AckTimeout: s.ackTimeout(), Confirm: s.confirmWrite})
	return s, err
}

// Name returns that of the set within its location.
func (s *Set) Name() string { return s.name }

// Copies returns the store that keeps the redo logs.
func (s *Set) Copies() *physical.Store { return s.copies }

func (s *Set) catalog() *Catalog { return s.directory.Catalog() }

// ackTimeout is how long a commit waits for a passive copy.
func (s *Set) ackTimeout() time.Duration { return 3 * s.cfg.Timeout }

// IsFurther reports whether this is the owner of a set other than the first.
func (s *Set) IsFurther() bool { return s != nil && s.name != registry.FirstSet }

// served returns the open scope if this set serves it, and otherwise nil.
func (s *Set) served(name registry.FabricName) Scope {
	if h := s.scopes.ByName(name); h != nil && !h.IsPassive() {
		return h
	}
	return nil
}

// passive returns this set's passive copy of a scope, or nil.
func (s *Set) passive(name registry.FabricName) *passiveCopy {
	if s == nil {
		return nil
	}
	entry, _ := s.passives.Load(name)
	p, _ := entry.(*passiveCopy)
	return p
}

// OtherSet implements machineroute.Config.OtherSet. A set's own copy knows better than the directory.
func (s *Set) OtherSet(name registry.FabricName) string {
	catalog := s.catalog()
	if len(catalog.Sets) == 0 && !s.IsFurther() {
		return ""
	}
	p, h := s.passive(name), s.scopes.ByName(name)
	listed := catalog.Listed(name)
	switch {
	case h != nil && !h.IsPassive():
		if listed.Set == s.name || !s.IsObsolete(h) {
			return ""
		}
	case p != nil && !p.wasDropped(catalog):
		return p.copy.Status().ServingSet(listed)
	case h == nil && (s.withholds(name) || IsOrphaned(catalog.Listings[name], catalog.Location)): // the request waits
	case h == nil && listed.Set == s.name:
		return ""
	}
	return listed.Set
}

// servingSet returns the set that gets the requests for a scope.
func (s *Set) servingSet(tenant, name string) string {
	return cmp.Or(s.cfg.Routes.OtherSet(machineroute.Fabric{Tenant: tenant, Name: name}), s.name)
}

// The redo log of a scope may fill 1/redoShare of the disk for a set that is down, up to maxRedoBytes.
const (
	redoShare    = 32
	maxRedoBytes = 4 << 30
	trimInterval = time.Second
)

// Start runs just before other sets can connect.
func (s *Set) Start() {
	for _, h := range s.scopes.All() {
		s.expectReaders(h)
	}
	s.location.Go(s.recoverScopes)
	s.location.Go(s.run)
	s.fence.awakeAt.Store(int64(s.env.Clock.Monotonic()))
	s.location.Go(s.watchPauses)
	s.location.Go(s.replicateNotes)
	s.location.Go(s.monitor.run)
}

// run continues interrupted moves, and trims the redo logs.
func (s *Set) run(ctx context.Context) {
	for ; ctx.Err() == nil; _ = env.Sleep(ctx, s.env.Clock, trimInterval) {
		if err := s.ExpireNotes(); err != nil {
			s.log.Debug("the notes of dropped fabrics were not deleted", "error", err)
		}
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

func (s *Set) trim(h Scope, c *physical.Copy) error {
	status := c.Status()
	if !status.Logs() {
		return nil
	}
	sets := s.catalog().Names()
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
func (s *Set) isReadByOtherSets(h Scope) bool {
	return h.Named().ID == registry.SystemID || s.isParent(h)
}

// isParent reports whether a scope may have regions.
func (s *Set) isParent(h Scope) bool {
	regions, err := s.directory.Regions(h.Named().Tenant, h.Named().Name)
	return err != nil || len(regions) > 0
}

// isReadBy reports whether the directory gives another set a reason to keep a passive copy of a scope.
func (s *Set) isReadBy(h Scope, set string) bool {
	return h.Named().ID == registry.SystemID || s.listsRegionIn(h.Named().FabricName(), set)
}

// expectReaders makes the first writes to a scope that has just opened wait for the sets that are about to connect.
func (s *Set) expectReaders(h Scope) {
	c := s.copies.Copy(h.Named().Number)
	for _, reader := range c.Status().Readers {
		if s.isReadBy(h, reader) {
			c.SetSynchronous(reader, true)
		}
	}
}

// Close closes the passive copies. The owner's background work has ended.
func (s *Set) Close() {
	if s == nil {
		return
	}
	for _, p := range s.passives.Range {
		p.(*passiveCopy).closeFabric()
	}
}
