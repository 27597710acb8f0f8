package fabric

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A reference on a large collection applies to new writes at once, and each location builds the rest in rounds of upkeep:
//
//  1. It fills the index. Merges do not wait for that, so they can miss a child: they hide a removed parent that should stay, or leave
//     a child visible that should be hidden.
//  2. It sweeps the documents, and decides the visibility of such ones again, as if the write had only now arrived.
//
// Then the index is ready. Until then the promise is pending here, local removals of parents wait, and the tombstones of parents are
// kept. A build that a crash or a snapshot interrupts begins again.

// referenceSweep is the progress of step 2.
type referenceSweep struct {
	reference int    // the position in Collection.References, of which several can share an index
	next      []byte // the store key of the next document; nil for the first
}

// The costs in a sweep, in units of reading a small record. A round may spend Options.BuildRound of them.
const (
	sweepLookupCost        = 4
	sweepDecisionCost      = 16
	uncontendedSweepFactor = 16 // multiplies the budget if there were no recent commits
)

// buildsInBackground reports whether the index of a reference is left to upkeep.
func (ps *Promises) buildsInBackground(fk *schema.ForeignKey) (bool, error) {
	c := ps.core
	if before, ok := c.schema.Numbered(fk.From.Number); ok && servesReference(before, fk.Index) {
		return true, nil // it was left to upkeep before
	}
	delete(c.filling, fk.Index.Number) // a build that began before the parents' collection was here has left out the orphans
	return exceedsOneRound(c, fk.From)
}

// exceedsOneRound reports whether a collection has too many records to scan under the sequencing lock.
func exceedsOneRound(c *Core, coll *schema.Collection) (bool, error) {
	space := c.keys.DocumentSpace(coll.Number)
	keys, err := c.take(space, layout.End(space), c.buildRound+1)
	return len(keys) > c.buildRound, err
}

func isBuilding(fk *schema.ForeignKey) bool { return !fk.Index.Ready }

// buildsReferences reports whether the visibility of some documents may still be out of date.
func buildsReferences(s *schema.Schema) bool {
	return slices.ContainsFunc(s.WithUpkeep(), func(coll *schema.Collection) bool { return slices.ContainsFunc(coll.References, isBuilding) })
}

// buildStatus caches buildsReferences, which folding needs for each tombstone.
type buildStatus struct {
	of     *schema.Schema
	result bool
}

func (b *buildStatus) building(s *schema.Schema) bool {
	if b.of != s {
		*b = buildStatus{s, buildsReferences(s)}
	}
	return b.result
}

// beginSweep ends step 1 with the last entries of the index. The new schema makes all prepared transactions stale, because they may have
// missed an entry.
func beginSweep(c *Core, coll *schema.Collection, x *schema.Index, at filling, work *sequencer.Prepared) error {
	at.sweep = &referenceSweep{}
	c.filling[x.Number] = at
	c.numbers.setIndex(indexID(coll.Identity(), x.Name), indexNumber{x.Number, index.Filling}) // only a group that writes publishes its schema
	if err := errors.Join(c.quietly(work), c.writeNumbers()); err != nil {
		return err
	}
	return reloadCollection(c, coll)
}

// restartSweeps is called when the references of a collection may have changed.
func restartSweeps(c *Core, coll *schema.Collection) {
	for _, fk := range coll.References {
		if s := c.filling[fk.Index.Number].sweep; s != nil {
			*s = referenceSweep{}
		}
	}
}

// round does one round of the sweep, and makes the index ready after the last.
func (s *referenceSweep) round(c *Core, coll *schema.Collection, x *schema.Index) error {
	if c.schema != c.pub.schema || len(c.overlay) > 0 {
		return nil // the store lacks entries or documents of the open group
	}
	for s.reference < len(coll.References) && coll.References[s.reference].Index.Number != x.Number {
		s.reference++
	}
	if s.reference >= len(coll.References) {
		c.upkeep.stableFresh = true // the tombstones that were kept may go
		return c.filled(coll, x, &sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()})
	}
	v := newVisibility(c, c.current, nil, true)
	if err := s.scan(v, coll.References[s.reference]); err != nil {
		return err
	}
	changes, err := v.store()
	if len(changes) > 0 {
		c.seq.Record(changes)
	}
	return err
}

// scan adds to v.open those of the next documents whose visibility fk can change: removed parents or, if it hides children, the orphans
// and the children of a parent that is not visible.
func (s *referenceSweep) scan(v *visibility, fk *schema.ForeignKey) error {
	c, coll := v.core, fk.To
	if fk.HideChild {
		coll = fk.From
	}
	space := c.keys.DocumentSpace(coll.Number)
	if s.next == nil {
		s.next = space
	}
	budget := uncontendedSweepFactor * c.buildRound
	if c.upkeep.contended {
		budget = c.buildRound
	}
	err := each(c.db, s.next, layout.End(space), func(dkey, record []byte) (err error) {
		if budget <= 0 {
			s.next = bytes.Clone(dkey)
			return errScanEnded
		}
		budget -= 1 + len(record)>>10
		affected := codec.RecordHidden(record)
		if fk.HideChild {
			budget -= sweepLookupCost
			affected, err = v.mayBeOrphan(fk, record)
		}
		if !affected || err != nil {
			return err
		}
		budget -= sweepDecisionCost
		n, err := v.node(coll, string(dkey[documentKeyOffset:]))
		if err == nil {
			v.openNode(n)
		}
		return err
	})
	if errors.Is(err, errScanEnded) {
		return nil
	}
	s.reference, s.next = s.reference+1, nil
	return err
}

// mayBeOrphan reports whether a child is an orphan or has no visible parent.
func (v *visibility) mayBeOrphan(fk *schema.ForeignKey, record []byte) (bool, error) {
	if codec.RecordHidden(record) {
		return codec.RecordOrphaned(record), nil
	}
	key, refers := fk.Target(value.Lazy(codec.RecordText(record)))
	if !refers {
		return false, nil
	}
	parent, err := v.get(v.core.keys.Document(nil, fk.To.Number, key))
	if err != nil || parent != nil && !codec.RecordHidden(parent) {
		return false, err
	}
	_, err = v.node(fk.To, strings.Clone(key)) // parentsShown takes a parent without a node for visible
	return true, err
}

// errReferenceBuilding is the cause of a refusal that ends with awaitReferences.
var errReferenceBuilding = errors.New("a reference is being built")

func referenceBuildingError(fk *schema.ForeignKey) *Error {
	return failure(Overloaded, "documents of %s cannot be removed until this location has built the index of the new reference %s: try again in a moment",
		fk.To.Name, fk.Name()).from(errReferenceBuilding)
}

// awaitReferences reports whether all references were built before ctx ended. It runs rounds itself, because upkeep may be the caller.
func (f *Fabric) awaitReferences(ctx context.Context) bool {
	for buildsReferences(f.Schema()) {
		if ctx.Err() != nil || f.Failure() != nil || f.pipeline.gate.closed() != nil {
			return false
		}
		if !f.upkeepRound(false) {
			_ = env.Sleep(ctx, f.cfg.Env.Clock, activationPollInterval) // another machine builds them
		}
	}
	return true
}

// awaitReferencesTo calls awaitReferences if a reference to the collection is being built.
func (f *Fabric) awaitReferencesTo(ctx context.Context, collection string) {
	if coll, ok := f.Collection(collection); ok && slices.ContainsFunc(coll.ReferencedBy, isBuilding) {
		f.awaitReferences(ctx)
	}
}

// prepareAfterBuilds prepares a transaction against the current core. It waits if the transaction needs a reference that is being built.
func (p *commitPipeline) prepareAfterBuilds(ctx context.Context, turn rows.Turn, prepare prepareFunc) (*Core, *Prepared, error) {
	for {
		core, built := p.core.Load(), false
		t, err := prepare(core, p.wall(), false)
		if errors.Is(err, errReferenceBuilding) {
			_ = waitWithoutTurn(ctx, turn, func(ctx context.Context) error {
				built = core.promises.fabric.awaitReferences(ctx)
				return nil
			})
		}
		if errors.Is(err, errNoRedisMarker) {
			err = core.promises.fabric.keys.enable(ctx)
			built = err == nil
		}
		if !built {
			return core, t, err
		}
	}
}
