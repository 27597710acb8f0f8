package fabric

import (
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// Promises enforces the constraints that collections declare (schema.Promises), which concurrent writes at different locations could
// otherwise break: single-writer documents, invariants such as unique keys and foreign keys, and counters with bounds.
//
// It is part of a Core, the fabric's state machine, which has no goroutines and is normally driven by a Fabric. Installing a snapshot
// replaces the Core, so callers must not keep a Promises. The methods that take a context, and Declare, HomeLocations and CountHomes, need a
// running Fabric. The others also work on a Core that the caller drives itself.
type Promises struct {
	core   *Core
	fabric *Fabric        // nil for a Core that the caller drives itself
	owners ownershipTable // the in-memory part of the records of which location owns a document or unique value
	checks checkCache     // compiled CHECK constraints
	mixed  bool           // Options.Mixed

	watches   childWatches
	upgraded  atomic.Pointer[[]byte] // the value of layout.StateUpgraded
	overruled overruledKeys

	mayHaveDiverged    atomic.Bool
	divergenceWarnings sync.Map // the texts that Config.OnDivergenceRisk has got

	// The lock that serializes commits guards the fields below.

	// activations tracks, by collection number, new constraints that still wait for other locations or for a scan of existing documents.
	activations map[uint32]*activation
	// checked has, by collection number, how many documents the running scan of an activation has checked.
	checked map[uint32]int64
	// orphanChecks are those of the declarations that have not committed yet.
	orphanChecks []*orphanCheck
	fieldChecks  []*fieldCheck // likewise
	// endedExpiry has the numbers of the collections that have lost their ttl indexes while a member may have run an older version.
	endedExpiry []uint32
	// orphanCursor is the last index entry that OrphanRemovals has examined in its search for documents with dangling references.
	orphanCursor []byte
	// A location may change a bounded counter without coordination only within its share of the allowed range. pendingEscrow lists the new
	// counters whose initial share this location may not spend yet. Each maps to a version vector that covers its declaration; confirmEscrow
	// releases the share once all locations have applied that vector.
	pendingEscrow map[schema.PendingEscrow]clock.Vector
}

// Promises returns the core's constraint enforcement.
func (c *Core) Promises() *Promises { return &c.promises }

// Promises calls Core.Promises on the current core.
func (f *Fabric) Promises() *Promises { return &f.Core().promises }

// load reads the ownership table. The core has loaded its schema before.
func (ps *Promises) load(c *Core, o *Options) error {
	ps.core, ps.checks.compile, ps.mixed = c, o.Compile, o.Mixed
	ps.activations, ps.checked = map[uint32]*activation{}, map[uint32]int64{}
	ps.owners.wake = make(chan struct{}, 1)
	upgraded, _, err := c.db.Get(c.keys.State(layout.StateUpgraded))
	if err != nil {
		return err
	}
	ps.upgraded.Store(&upgraded)
	return ps.owners.load(c)
}
