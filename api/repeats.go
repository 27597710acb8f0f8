package api

import (
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
)

// replayReceipt answers an idempotent retry by a caller with row or field rules. The stored receipt, the outcome of the first commit, has
// one result per changed document, in the order of the writes, and unredacted revisions.
func replayReceipt(ctx context.Context, c *Call, writes []fabric.Write, stored fabric.Receipt) (fabric.Receipt, error) {
	remaining, first := stored.Results, map[string]int{}
	stored.Results = make([]fabric.Result, len(writes))
	for i := range writes {
		w := &writes[i]
		name := w.Collection + "/" + w.Key
		if earlier, ok := first[name]; ok && w.Key != "" {
			stored.Results[i] = stored.Results[earlier]
			stored.Results[i].Created = stored.Results[earlier].Created && !w.IgnoreExisting
			continue
		}
		first[name] = i
		r := fabric.Result{Key: w.Key}
		if len(remaining) > 0 && (w.Key == "" || remaining[0].Key == w.Key) {
			r, remaining = remaining[0], remaining[1:]
		}
		if w.Op == fabric.Remove {
			r.Rev = r.OldRev
		}
		redactRevisions(ctx, c, w.Collection, &r)
		stored.Results[i] = r
	}
	if len(remaining) > 0 {
		return fabric.Receipt{}, Fail(IdempotencyReused, "the idempotency key was used for another request: use a new key for each request")
	}
	c.recordCommit(&stored)
	return stored, nil
}

// redactRevisions replaces the revisions of a result with those that the caller sees, because the content hash in a revision could
// reveal hidden fields. A revision that is no longer current gets the hash 0.
func redactRevisions(ctx context.Context, c *Call, collection string, r *fabric.Result) {
	if p := c.Rights.Collection(collection); r.Rev != "" && (!p.HidesFields() || !p.Right().Has(policy.Read)) {
		return
	}
	stamp, _, _ := fabric.ParseRev(r.Rev)
	doc, found, err := c.get(ctx, nil, collection, r.Key)
	if current := doc.Rev(); err == nil && found && (r.Rev == "" || doc.Stamp == stamp) {
		r.Rev = current
	} else if r.Rev != "" {
		r.Rev = fabric.FormatRev(stamp, 0)
	}
	if old, _, ok := fabric.ParseRev(r.OldRev); ok {
		r.OldRev = fabric.FormatRev(old, 0)
	}
}
