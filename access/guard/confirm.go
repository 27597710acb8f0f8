package guard

import (
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/rows"
)

// Target implements rows.Transaction. It announces a write to a document, which can transfer the ownership of a single-writer
// (strong) document to this location. It therefore does nothing for a caller that may not write.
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
