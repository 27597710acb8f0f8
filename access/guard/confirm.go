package guard

import (
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/rows"
)

// In a strongly consistent collection, one location at a time owns a document, and the copies elsewhere may be stale. A transaction that
// reads such a copy could wrongly skip a write, or fail with "not found". Target and Confirm let the store (t.inner) detect that. The
// wrappers here apply the caller's permissions.

// Target implements rows.Transaction. It announces that the caller will read a document to decide whether to write it. That can transfer
// the document's ownership to this location, so Target does nothing for a caller that may not write.
func (t *transaction) Target(c *rows.Collection, key string) {
	if t.rightsTo(c.Name).Right().Has(policy.Write) {
		t.inner.Target(c, key)
	}
}

// Confirm implements rows.Transaction. It runs before an error is reported, and fails if that error may stem from data that is
// stale or not yet durable. cpuSlot is the caller's share of the processor, which is released while Confirm waits.
func (t *transaction) Confirm(ctx context.Context, cpuSlot rows.Turn) error {
	return t.redactError(t.inner.Confirm(ctx, cpuSlot))
}
