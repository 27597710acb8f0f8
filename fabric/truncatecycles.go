package fabric

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// selfReferenceKeys returns the foreign keys by which the documents of a collection refer to each other.
func selfReferenceKeys(coll *Collection) []*schema.ForeignKey {
	return slices.DeleteFunc(slices.Clone(coll.References), func(fk *schema.ForeignKey) bool { return fk.To.Number != coll.Number })
}

// removeDetaching removes documents whose cycles no transaction can hold. Like ON DELETE SET NULL in SQL, each transaction clears the
// references to the documents that it removes, so an interruption leaves all references between the remaining ones.
//
// A document with more referrers than a transaction holds waits for a later pass, in which most of them are gone.
func (t *batchedTruncation) removeDetaching(ctx context.Context) error {
	t.detaches = true
	for after, before := "", t.removed; ; {
		candidates, _, err := t.nextRemovals(ctx, after, truncateBatchSize)
		if err != nil || len(candidates) == 0 && t.removed == before {
			return err
		}
		if len(candidates) == 0 {
			after, before = "", t.removed
			continue
		}
		var batch detachingBatch
		_, err = t.pipeline.commit(ctx, commitOptions{}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
			p := core.begin(wall, inOrder)
			next, err := planDetaching(core, p, candidates)
			if err != nil {
				return nil, err
			}
			batch = next
			return p, core.prepareInto(p, Transaction{Writes: next.writes, overwrites: next.cleared})
		})
		if CodeOf(err) == NotFound {
			continue // another writer has removed a referrer
		}
		if err != nil {
			return err
		}
		t.removed, t.commits, after = t.removed+len(batch.removed), t.commits+1, batch.last
	}
}

// detachingBatch is one transaction of removeDetaching.
type detachingBatch struct {
	writes  []Write
	cleared []ConflictRecord
	removed map[string]bool
	last    string // the last key that it has removed or left for a later pass
}

// planDetaching takes as many of the candidate removals as fit a transaction together with the updates of their referrers.
func planDetaching(c *Core, p *Prepared, candidates []Write) (detachingBatch, error) {
	b := detachingBatch{removed: map[string]bool{}}
	coll, ok := p.schema.Collection(candidates[0].Collection)
	if !ok {
		return b, failure(CollectionNotFound, "collection %q was dropped meanwhile", candidates[0].Collection).in(candidates[0].Collection, "")
	}
	v := newVisibility(c, func(dkey []byte) ([]byte, error) { return c.get(p, dkey) }, nil, p.inOrder)
	maxWrites, size := min(c.limits.Writes/2, truncateBatchSize), 0
	for _, removal := range candidates {
		var updates []Write
		var cleared []ConflictRecord
		for _, fk := range selfReferenceKeys(coll) {
			if err := v.eachReferrer(fk, removal.Key, layout.Indexes, func(child *visibilityNode) bool {
				if child.key != removal.Key && !b.removed[child.key] {
					updates = append(updates, NewWrite(Update, coll.Name, child.key, fk.Patch(value.Null())))
					stamp, _ := codec.RecordRev(child.old)
					cleared = append(cleared, clearedReference(fk, Document{Key: child.key, Stamp: stamp, Text: codec.RecordText(child.old)}))
					size += len(codec.RecordText(child.old))
				}
				return len(updates) < maxWrites
			}); err != nil {
				return b, err
			}
		}
		if b.last = removal.Key; len(updates) < maxWrites {
			b.writes, b.removed[removal.Key] = append(append(b.writes, updates...), removal), true
			b.cleared = append(b.cleared, cleared...)
		}
		if len(b.writes) >= maxWrites || size >= c.limits.BatchBytes/removalBatchDivisor {
			break
		}
	}
	return b, nil
}
