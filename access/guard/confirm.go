package guard

import (
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/rows"
)

// Target implements rows.Transaction. It does nothing for a caller that may not
// write, so that such a caller cannot move a document's home (the one location
// that may write it).
func (t *transaction) Target(c *rows.Collection, key string) {
	if t.rightsTo(c.Name).Right().Has(policy.Write) {
		t.inner.Target(c, key)
	}
}

// Confirm implements rows.Transaction.
func (t *transaction) Confirm(ctx context.Context, turn rows.Turn) error {
	return t.redactError(t.inner.Confirm(ctx, turn))
}
