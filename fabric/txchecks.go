package fabric

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/value"
)

// Constraints (promises, in the code) are normally checked at the commit. A caller that wants to skip a bad write and continue needs the
// error at the write itself, which this file provides.
//
// Bounded counters, such as a stock that must not fall below 0, need extra care. Each location may spend its own share (escrow) of the
// counter without coordination; a change beyond that share is a shortage. The local value may be stale, so a refusal based on it is
// provisional: another location may have restocked.

// txChecks is the state of a transaction's immediate constraint checks, which run at each write instead of at the commit.
type txChecks struct {
	immediate bool
	only      *Refusals // selects the writes that fail at once; nil for all
	// outOfBounds is the first change of a replicated bounded counter that was refused by its local value, which may be stale.
	outOfBounds *escrowShortage
	references  spanning.ReferenceCheck // what other scopes have answered so far
	probeFailed bool                    // another scope has not said whether it has a unique value or a key
}

// CheckEachWrite makes the following writes of a transaction fail at once when they break a constraint, as if
// each were committed alone. Without it constraints are checked at the commit only. The checks count as reads, so the commit fails
// with Conflict when their result may have changed. A caller that continues after a refusal calls ConfirmRefusals before the
// commit.
func (t *Tx) CheckEachWrite() { t.checks.immediate = true }

// ConfirmRefusals does nothing unless a bounded counter has refused a write. It then waits until the commits of other locations are applied
// here. If one of them has made room in the counter, this transaction's commit fails with Conflict.
// The error is RightsUnreachable when a location does not answer.
func (t *Tx) ConfirmRefusals(ctx context.Context) error {
	s := t.checks.outOfBounds
	if s == nil || t.fabric == nil || t.fabric.pipeline.cfg.Fresh == nil { // Fresh waits for remote commits; nil if no other location writes
		return nil
	}
	t.lock.ReleaseHold()
	// Treat the refused change as a commit would: for a change beyond the bounds, requireEscrow waits for the other locations.
	refused := &Prepared{needs: ownershipNeeds{shortages: []escrowShortage{*s}}}
	return t.fabric.pipeline.requireEscrow(refused, &commitOptions{})(ctx)
}

// Constrained reports whether a collection can refuse a write because of other documents, earlier values or other locations.
func Constrained(c *Collection) bool {
	return !c.Promises.Empty() || c.Linked() || !c.CRDT.Empty() || c.SharesBareKeys()
}

// checkWrite refuses a write that violates a constraint. d is the document after the write; before is its earlier state.
func checkWrite(t *Tx, d *writing, before *inTx) error {
	// A shortage fails the write here only if it also crosses the counter's bounds. The list is cleared, because the commit computes it again.
	shortages := t.state.needs.shortages
	t.state.needs.shortages = nil
	if !t.checks.immediate || d.exists && before.visible && value.Identical(before.value, d.value) {
		return nil
	}
	for i := range shortages {
		if s := &shortages[i]; s.outOfBounds() {
			if t.checks.outOfBounds == nil && !d.collection.Local {
				t.checks.outOfBounds = s
			}
			return s.boundsError()
		}
	}
	if !d.exists {
		if err := checkUnreferenced(t, d); err != nil || !d.existed {
			return err
		}
		return probeCrossings(t, d)
	}
	change := *d
	change.oldValue, change.existed = before.value, before.visible
	if before.visible && len(d.collection.Promises.Increasing) > 0 {
		// The difference cannot be encoded as CRDT operations if the write lowers a field that may only increase.
		if _, err := crdt.Difference(before.value, true, d.value, true, d.collection.CRDT); err != nil {
			return change.inexpressible(err)
		}
	}
	// Evaluate the check constraints, then the unique keys.
	if err := t.core.promises.checks.enforce(d, t.state.writer); err != nil {
		return err
	}
	if err := checkUnique(t, &change); err != nil {
		return err
	}
	if err := probeCrossings(t, &change); err != nil || len(d.collection.References) == 0 {
		return err
	}
	// Check that each new or changed foreign key refers to a visible document. v.open[0] is the document that is written.
	v := newVisibility(t.core, func(dkey []byte) ([]byte, error) { return t.core.get(&t.state, dkey) }, nil, false)
	v.add(&change, nil)
	return v.checkParents(v.open[0])
}

// checkUnique refuses a new value of a unique key that another document has.
func checkUnique(t *Tx, d *writing) error {
	for _, fields := range d.collection.Promises.Unique {
		encoded, complete := uniqueValue(fields, d.value)
		if before, wasComplete := uniqueValue(fields, d.oldValue); !complete || wasComplete && d.existed && slices.Equal(before, encoded) {
			continue
		}
		x, ok := d.collection.IndexNamed(schema.UniqueName(fields))
		if !ok || !x.Ready {
			continue // the commit reports it
		}
		holder := ""
		err := eachIndexed(t, &x, encoded, func(key string) (bool, error) {
			if key != d.key {
				holder = key
			}
			return holder == "", nil
		})
		if err != nil {
			return err
		}
		if holder != "" {
			return uniqueViolated(d, x.Name, holder)
		}
		if err := probeOtherScopes(t, d, fields, encoded); err != nil {
			return err
		}
	}
	return nil
}

// checkUnreferenced refuses the removal of a document that others refer to.
func checkUnreferenced(t *Tx, d *writing) error {
	for _, f := range d.collection.ReferencedBy {
		if f.Unindexed {
			return unindexedReferenceError(f).in(d.collection.Name, d.key)
		}
		first, count := "", 0
		for _, form := range f.ReferenceValues(d.key) {
			err := eachIndexed(t, f.Index, value.AppendKey(nil, form), func(key string) (bool, error) {
				if f.From.Number == d.collection.Number && key == d.key {
					return true, nil
				}
				_, found, err := t.view.Get(f.From.Name, key) // an expired document keeps its index entry
				if found && count < maxCountedReferences {
					if count++; first == "" {
						first = key
					}
				}
				return count < maxCountedReferences, err
			})
			if err != nil {
				return err
			}
		}
		if count > 0 {
			return stillReferencedError(f, first, count).in(d.collection.Name, d.key)
		}
	}
	return nil
}

// eachIndexed visits the keys of the documents whose index entries begin with a prefix, as the transaction sees them.
func eachIndexed(t *Tx, x *schema.Index, prefix []byte, visit func(key string) (more bool, err error)) error {
	space := t.core.keys.IndexSpace(nil, x.Number)
	lower := append(slices.Clone(space), prefix...)
	it, err := t.reader.Scan(lower, layout.End(lower))
	if err != nil {
		return err
	}
	for more := true; more && err == nil && it.Next(); {
		var key string
		if key, err = index.Key(x, it.Key()[len(space):]); err == nil {
			more, err = visit(key)
		}
	}
	if closeErr := it.Close(); err == nil {
		err = closeErr
	}
	return err
}
