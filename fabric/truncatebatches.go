package fabric

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/value"
)

// truncateBatchSize keeps the many transactions of a truncation small, so that other writers are not blocked for long.
const truncateBatchSize = 500

// batchedTruncation removes the documents of a collection one by one: in one transaction if they fit, else in many, in key order. It
// serves collections whose constraints or events apply to each document, and those that are too large for one log entry.
type batchedTruncation struct {
	pipeline *commitPipeline
	name     string
	last     string // the highest key at the start: writers that append keys must not keep the truncation running
	atomic   bool   // it must fail rather than take several transactions
	removed  int
	commits  int
	detaches bool // it has needed removeDetaching
}

// run empties a collection. If it fails partway, the error says how many documents were removed.
func (t *batchedTruncation) run(ctx context.Context, coll *Collection) (err error) {
	p := t.pipeline
	if p.betweenGroups(func(core *Core) { err = checkTruncatable(core, coll) }); err != nil {
		return p.withCode(err)
	}
	crossings := Crossings{Fabric: p.core.Load().promises.fabric}
	if child, err := crossings.searchRegistered(ctx, crossings.asker(spanning.Selection{SkipSelf: true}).Find, coll); child != "" || err != nil {
		return cmp.Or(err, truncationRefusal(coll, child))
	}
	v := p.core.Load().NewView(p.wall())
	err = v.eachToTruncate(t.name, "", true, func(d Document) bool { t.last = d.Key; return false })
	if err = errors.Join(err, v.Close()); err != nil {
		return p.withCode(err)
	}
	// One transaction can still be too large or too slow for the other scopes that it needs, which batches overcome.
	if done, err := t.removeAtOnce(ctx, coll); done || t.atomic || ctx.Err() != nil && err != nil || coll.Promises.Strong() && CodeOf(err) == HomeUnreachable {
		return err
	}
	err = t.removeAll(ctx)
	if CodeOf(err) == StillReferenced && len(selfReferenceKeys(coll)) > 0 {
		// Documents of a later batch refer to those of this one, perhaps in a cycle.
		if err = t.removeReferrersFirst(ctx, coll); CodeOf(err) == TooLarge {
			err = t.removeDetaching(ctx)
		}
		if err == nil {
			err = t.removeAll(ctx)
		}
	}
	var cause *Error
	if t.removed == 0 || !errors.As(err, &cause) {
		return err
	}
	stopped := *cause
	stopped.Index = -1
	stopped.Message = fmt.Sprintf("the truncation stopped after %d documents; repeat it to remove the rest. Its last batch: %s", t.removed, cause.Message)
	if t.detaches {
		stopped.Message += ". References to the removed documents were set to null, and the conflicts feed has their values"
	}
	return &stopped
}

// nextRemovals returns the removals of up to limit documents after a key, as far as one transaction holds them.
func (t *batchedTruncation) nextRemovals(ctx context.Context, after string, limit int) (writes []Write, more bool, err error) {
	if ctx.Err() != nil {
		return nil, false, timedOut(ctx, "the batch was not started")
	}
	core, size := t.pipeline.core.Load(), 0
	v := core.NewView(t.pipeline.wall())
	err = v.eachToTruncate(t.name, after, false, func(d Document) bool {
		if d.Key > t.last {
			return false
		}
		if more = len(writes) >= min(limit, core.limits.Writes) || size >= core.limits.BatchBytes/removalBatchDivisor; !more {
			writes, size = append(writes, t.removal(d.Key)), size+len(d.Text)
		}
		return !more
	})
	return writes, more, t.pipeline.withCode(errors.Join(err, v.Close()))
}

func (t *batchedTruncation) removal(key string) Write {
	w := NewWrite(Remove, t.name, key, value.Value{})
	w.IgnoreAbsent = true
	return w
}

// removeAtOnce removes all documents in one transaction if they fit, so that no reader sees a part of them. It leaves a collection of
// one batch to removeAll, unless the truncation is atomic.
func (t *batchedTruncation) removeAtOnce(ctx context.Context, coll *Collection) (done bool, err error) {
	writes, more, err := t.nextRemovals(ctx, "", t.pipeline.core.Load().limits.Writes)
	if err == nil && more && t.atomic {
		return false, tooLarge(TruncateLimit, "nothing was removed: %s must be emptied document by document, and exceeds one transaction: "+
			"drop it and create it anew, or truncate it with atomic=false", coll.Name).in(coll.Name, "")
	}
	if err != nil || more || len(writes) == 0 || len(writes) <= truncateBatchSize && !t.atomic {
		return false, err
	}
	if coll.Promises.Strong() {
		if err := t.acquireHomes(ctx, writes); err != nil {
			return false, err
		}
	}
	err = t.commit(ctx, writes)
	return err == nil || errors.Is(err, ErrUnconfirmed), err
}

// acquireHomes makes this location the home of the documents, in batches, because a commit waits only ownershipTimeout for that.
func (t *batchedTruncation) acquireHomes(ctx context.Context, writes []Write) error {
	for batch := range slices.Chunk(writes, truncateBatchSize) {
		_, err := t.pipeline.commit(ctx, commitOptions{}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
			p := core.begin(wall, inOrder)
			coll, ok := p.schema.Collection(t.name)
			for i := 0; ok && coll.Promises.Strong() && i < len(batch); i++ {
				if _, err := (constraintCheck{core, p}).atHome(coll, batch[i].Key); err != nil {
					return nil, err
				}
			}
			return p, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// removeAll removes every document up to the last key, in batches.
func (t *batchedTruncation) removeAll(ctx context.Context) error {
	for after := ""; ; {
		writes, more, err := t.nextRemovals(ctx, after, truncateBatchSize)
		if err != nil || len(writes) == 0 {
			return err
		}
		if err := t.commit(ctx, writes); err != nil {
			return err
		}
		if t.removed, after = t.removed+len(writes), writes[len(writes)-1].Key; !more {
			return nil
		}
	}
}

func (t *batchedTruncation) commit(ctx context.Context, writes []Write) error {
	_, err := t.pipeline.commit(ctx, commitOptions{bulk: len(writes) >= minBulkPuts}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		return core.prepare(Transaction{Writes: writes}, wall, inOrder)
	})
	if err == nil {
		t.commits++
	}
	return err
}
