package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// Promises enforces the constraints that collections declare (schema.Promises): strong (single-writer) documents, invariants
// such as unique keys and references, and bounded counters.
//
// It belongs to one Core, and installing a snapshot replaces both, so callers do not keep it. The methods that take a context,
// and Declare, HomeLocations and CountHomes, need a running Fabric. The others also work on a Core that the caller drives itself.
type Promises struct {
	core   *Core
	fabric *Fabric // nil for a Core that the caller drives itself
	owners ownershipTable
	checks checkCache

	// The sequencer's lock guards the fields below.

	activations  map[uint32]*activation // by collection number
	orphanCursor []byte                 // the last index entry that OrphanRemovals has examined
	// pendingEscrow lists the new bounded counters whose initial share this location may not spend yet. Each maps to a version vector
	// that covers its declaration; confirmEscrow releases the share once all locations have applied that vector.
	pendingEscrow map[schema.PendingEscrow]clock.Vector
}

// Promises returns the core's constraint enforcement.
func (c *Core) Promises() *Promises { return &c.promises }

// Promises calls Core.Promises on the current core.
func (f *Fabric) Promises() *Promises { return &f.Core().promises }

// load reads the ownership table. The core has loaded its schema before.
func (ps *Promises) load(c *Core, compile func(text string) (*Predicate, error)) error {
	ps.core, ps.checks.compile = c, compile
	ps.activations = map[uint32]*activation{}
	ps.owners.wake = make(chan struct{}, 1)
	return ps.owners.load(c)
}
