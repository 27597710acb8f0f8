package fabric

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/value"
)

// truncateBatchSize keeps the transactions of a truncation small, so that other writers are not blocked for long.
const truncateBatchSize = 500

// batchedTruncation removes the documents of a collection in many transactions, in key order. It serves collections whose constraints or
// events apply to each document, and those that are too large for one transaction.
type batchedTruncation struct {
	pipeline *commitPipeline
	name     string
	last     string // the highest key at the start: writers that append keys must not keep the truncation running
	removed  int
	cleared  int // documents whose references were set to null, to break cycles that no transaction can hold
}

// truncateInBatches empties a collection. If it fails partway, the error says how many documents were removed.
func (p *commitPipeline) truncateInBatches(ctx context.Context, coll *Collection) (err error) {
	if p.betweenGroups(func(core *Core) { err = checkTruncatable(core, coll) }); err != nil {
		return p.withCode(err)
	}
	crossings := Crossings{p.core.Load().promises.fabric}
	if child, err := crossings.searchRegistered(ctx, crossings.asker(spanning.Selection{SkipSelf: true}).Find, coll); child != "" || err != nil {
		return cmp.Or(err, truncationRefusal(coll, child))
	}
	t := batchedTruncation{pipeline: p, name: coll.Name}
	v := p.core.Load().NewView(p.wall())
	err = v.Each(t.name, "", true, func(d Document) bool { t.last = d.Key; return false })
	if err = errors.Join(err, v.Close()); err != nil {
		return p.withCode(err)
	}
	err = t.removeAll(ctx)
	if patch := clearSelfReferencesPatch(coll); CodeOf(err) == StillReferenced && patch.Len() > 0 {
		// Documents of a later batch refer to those of this one, perhaps in a cycle.
		err = t.removeReferrersFirst(ctx, coll)
		if CodeOf(err) == TooLarge {
			t.cleared, err = t.writeAll(ctx, Update, patch)
		}
		if err == nil {
			err = t.removeAll(ctx)
		}
	}
	var cause *Error
	if t.removed+t.cleared == 0 || !errors.As(err, &cause) {
		return err
	}
	stopped := *cause
	stopped.Index = -1
	stopped.Message = fmt.Sprintf("the truncation stopped after %d documents; repeat it to remove the rest. Its last batch: %s", t.removed, cause.Message)
	if t.cleared > 0 {
		stopped.Message += ". It has set references between the remaining documents to null"
	}
	return &stopped
}

func (t *batchedTruncation) removeAll(ctx context.Context) error {
	n, err := t.writeAll(ctx, Remove, value.Value{})
	t.removed += n
	return err
}

// writeAll applies one operation to every document up to the last key, and counts the documents that it has committed.
func (t *batchedTruncation) writeAll(ctx context.Context, op WriteOp, doc value.Value) (written int, err error) {
	for after := ""; ; {
		if ctx.Err() != nil {
			return written, timedOut(ctx, "the batch was not started")
		}
		core := t.pipeline.core.Load()
		v := core.NewView(t.pipeline.wall())
		var writes []Write
		size := 0
		err := v.Each(t.name, after, false, func(d Document) bool {
			if d.Key > t.last {
				return false
			}
			w := NewWrite(op, t.name, d.Key, doc)
			w.IgnoreAbsent = true
			writes, size = append(writes, w), size+len(d.Text)
			return len(writes) < truncateBatchSize && size < core.limits.BatchBytes/removalBatchDivisor
		})
		if err = errors.Join(err, v.Close()); err != nil || len(writes) == 0 {
			return written, t.pipeline.withCode(err)
		}
		err = t.commit(ctx, writes)
		if op == Update && CodeOf(err) == NotFound {
			continue // another writer has removed one of them
		}
		if err != nil {
			return written, err
		}
		written, after = written+len(writes), writes[len(writes)-1].Key
	}
}

func (t *batchedTruncation) commit(ctx context.Context, writes []Write) error {
	_, err := t.pipeline.commit(ctx, commitOptions{bulk: len(writes) >= minBulkPuts}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		return core.prepare(Transaction{Writes: writes}, wall, inOrder)
	})
	return err
}

// clearSelfReferencesPatch returns the patch that clears the fields by which the documents of a collection refer to each other.
func clearSelfReferencesPatch(coll *Collection) value.Value {
	patch := value.Object()
	for _, r := range coll.Promises.Reference {
		if path, _, err := schema.FieldPath(r.Field); err == nil && r.Collection == coll.Name {
			patch = withNullAt(patch, path)
		}
	}
	return patch
}

func withNullAt(doc value.Value, path value.Path) value.Value {
	if len(path) == 0 {
		return value.Null()
	}
	if doc.Kind() != value.KindObject {
		doc = value.Object()
	}
	inner, _ := doc.Get(path[0])
	return doc.With(path[0], withNullAt(inner, path[1:]))
}
