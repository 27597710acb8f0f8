package node

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/replication/physical"
)

// A location can be several replica sets, each a Raft group of machines with its own store, whose owner runs a Node. One set serves
// each scope (a fabric, region or shard), and is the location's only member of it. The first set serves the system fabrics.
//
// A set has passive copies of what it needs and does not serve: the system fabric, the parents of its regions, and the scope of a move
// towards it. Package physical keeps them equal to the serving copies.
//
//	setdirectory.go   which sets exist, and which one serves a scope
//	setlinks.go       calls between the owners of sets
//	setjoin.go        the start of a further set
//	setbackup.go      a backup of all sets
//	setclaims.go      the start of a set whose store is older than the others
//	setrecovery.go    the start of a restored set
//	setrelist.go      scopes and sets that an older directory lacks
//	setlost.go        scopes that no set has after a restore
//	setsystem.go      writes of a further set to the system fabric
//	setaccounts.go    its reports of usage and audit entries
//	setrouter.go      its calls to regions at other locations
//	setregions.go     calls to the regions of other sets
//	setrelay.go       calls of other locations
//	setclocks.go      their clocks
//	peersets.go       the sets of other locations
//	tenure.go         frames to and from those
//	setpassive.go     passive copies
//	setsource.go      the serving side of those
//	setpurge.go       the purge of erased data in all sets
//	setdropnotes.go   what dropped regions have left in them
//	setnotecopies.go  the copies of that in each set
//	setmove.go        moves, at their source
//	setoffer.go       moves, at their target
//	setplacement.go   the set of a new scope
//	setjoinsizes.go   the disk that joins will take
//	setadmin.go       the requests of operators
//	setmonitor.go     the state of all sets
//	setbalancer.go    moves that even out the sets
//	setdrain.go       emptying and removing a set
//	setreserve.go     writes to the directory on a nearly full disk
//	sethealth.go      warnings and metrics
//	sethistory.go     the events and metric history of all sets
//	setscopes.go      lists, drops and replica ids across sets
//	setorders.go      changes of the members of a scope
//	setsurvey.go      the location's answer to a survey
//	setleave.go       leaving the planet
//	setreplace.go     replacing a lost set
//	setsurvivors.go   what the other sets have of its scopes
//	setfence.go       keeping it from serving again
//	setsalvage.go     copies that would take newer data with them
//	setlocal.go       the local collections of a replaced first set
//	setpromote.go     passive copies that outlive it

// replicaSet is the state that the owner of a set has about the others. It is nil on a follower, and in a location of one machine.
type replicaSet struct {
	node   *Node
	name   string
	copies *physical.Store
	links  setLinks

	tenures atomic.Uint64 // the number of the last tenure

	notesVersion atomic.Uint64 // see callNotesVersion

	holds    handoverHolds
	recovery setRecovery
	fence    setFence

	accounts setAccounts
	marks    systemMarks

	passives sync.Map       // registry.FabricName to *passiveCopy
	mu       waitlock.Mutex // held while a passive copy is added or removed
	expiring waitlock.Mutex // held by droppedStore.expire

	moves   sync.Map       // registry.FabricName to the *setMove that takes it away, or the last one if that has failed
	moving  waitlock.Mutex // held while a move begins, is cancelled or ends
	monitor setMonitor
	placing waitlock.Mutex // held from the choice of a set for a new scope until it is recorded
	joins   sync.Map       // registry.FabricName to pendingJoin, on the first set

	routerImports sync.Map // regional.Ref to *routerImport

	stranded waitlock.Mutex // held by reportStranded

	initialWarning sync.Once // see awaitsInitialSets
}

// openReplicaSet routes the writes of the owner's store through package physical.
func openReplicaSet(n *Node) (err error) {
	if n.shared.owned == nil {
		return nil // the health page of a single machine already reads n.sets
	}
	s := &replicaSet{node: n, name: n.cfg.Machine.setName()}
	s.links.set, s.monitor.set = s, s
	s.marks.calls = rpc.NewBatcher(n.ctx, s.callMark)
	s.divertAudit()
	s.copies, err = physical.Open(physical.Config{DB: n.db.writer, Set: s.name, Env: n.env, AckTimeout: s.ackTimeout(), Confirm: s.confirmWrite})
	if err == nil {
		n.sets, n.db.writer = s, s.copies
	}
	return err
}

// ackTimeout is how long a commit waits for a passive copy.
func (s *replicaSet) ackTimeout() time.Duration { return 3 * s.node.cfg.Machine.Timeout }

// isFurther reports whether this is the owner of a set other than the first.
func (s *replicaSet) isFurther() bool { return s != nil && s.name != registry.FirstSet }

// served returns the open scope if this set serves it, and otherwise nil.
func (s *replicaSet) served(name registry.FabricName) *hosted {
	if h := s.node.named(name); h != nil && !h.passive.Load() {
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

// otherSet implements machineroute.Config.OtherSet. A set's own copy knows better than the directory.
func (n *Node) otherSet(f machineroute.Fabric) string {
	name, own := registry.FabricName{Tenant: f.Tenant, Name: f.Name}, n.cfg.Machine.setName()
	catalog := n.regions.setCatalog()
	if len(catalog.sets) == 0 && own == registry.FirstSet {
		return ""
	}
	p, h := n.sets.passive(name), n.named(name)
	listed := catalog.listed(name)
	if h != nil && !h.passive.Load() && (h.remote == nil || n.sets != nil) {
		if listed.Set != own && n.sets.isObsolete(h) {
			return listed.Set
		}
		return ""
	}
	switch {
	case p != nil && !p.wasDropped(catalog):
		return p.copy.Status().ServingSet(listed)
	case h == nil && (n.sets.withholds(name) || n.sets != nil && isOrphaned(catalog.listings[name], catalog.location)): // the request waits
	case listed.Set == own && (h == nil || n.sets == nil):
		return ""
	}
	return listed.Set
}

// The redo log of a scope may fill 1/redoShare of the disk for a set that is down, up to maxRedoBytes.
const (
	redoShare    = 32
	maxRedoBytes = 4 << 30
	trimInterval = time.Second
)

// start runs just before other sets can connect.
func (s *replicaSet) start() {
	for _, h := range s.node.all() {
		s.expectReaders(h)
	}
	s.node.go_(s.recoverScopes)
	s.node.go_(s.run)
	s.fence.awakeAt.Store(int64(s.node.env.Clock.Monotonic()))
	s.node.go_(s.watchPauses)
	s.node.go_(droppedStore{s.node}.replicate)
	s.node.go_(s.monitor.run)
	s.startReports()
}

// run continues interrupted moves, and trims the redo logs.
func (s *replicaSet) run(ctx context.Context) {
	n := s.node
	for ; ctx.Err() == nil; _ = env.Sleep(ctx, n.env.Clock, trimInterval) {
		if err := (droppedStore{n}).expire(); err != nil {
			n.log.Debug("the notes of dropped fabrics were not deleted", "error", err)
		}
		for _, h := range n.all() {
			c := s.copies.Copy(h.reg.Number)
			if status := c.Status(); status.Target != "" {
				s.moving.Lock()
				s.continueMove(h.reg)
				s.moving.Unlock()
			}
			if err := s.trim(h, c); err != nil {
				n.log.Debug("the redo log was not trimmed", "fabric", h.reg.ID, "error", err)
			}
		}
	}
}

func (s *replicaSet) trim(h *hosted, c *physical.Copy) error {
	status := c.Status()
	if !status.Logs() {
		return nil
	}
	sets := s.node.regions.setCatalog().names()
	for _, reader := range status.Readers {
		if reader != status.Target && !h.isReadByOtherSets() || len(sets) > 0 && !slices.Contains(sets, reader) {
			if err := c.RemoveReader(reader); err != nil {
				return err
			}
		}
	}
	if err := c.ExpireReaders(func(set string) bool { return s.isReadBy(h, set) }); err != nil {
		return err
	}
	usage, err := s.node.shared.fs.GetDiskUsage(s.node.cfg.Data)
	if err != nil {
		return err
	}
	return c.Trim(min(usage.TotalBytes/redoShare, maxRedoBytes))
}

// isReadByOtherSets reports whether other sets may need a passive copy of the scope for longer than a move.
func (h *hosted) isReadByOtherSets() bool { return h.reg.ID == registry.SystemID || h.isParent() }

// isReadBy reports whether the directory gives another set a reason to keep a passive copy of a scope.
func (s *replicaSet) isReadBy(h *hosted, set string) bool {
	return h.reg.ID == registry.SystemID || s.node.regions.listsRegionIn(h.reg.FabricName(), set)
}

// expectReaders makes the first writes to a scope that has just opened wait for the sets that are about to connect.
func (s *replicaSet) expectReaders(h *hosted) {
	c := s.copies.Copy(h.reg.Number)
	for _, reader := range c.Status().Readers {
		if s.isReadBy(h, reader) {
			c.SetSynchronous(reader, true)
		}
	}
}

// close closes the passive copies. The Node's background work has ended.
func (s *replicaSet) close() {
	if s == nil {
		return
	}
	for _, p := range s.passives.Range {
		p.(*passiveCopy).closeFabric()
	}
}
