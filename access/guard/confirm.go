package guard

import (
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/rows"
)

// Target implements rows.Transaction. A caller that may not write moves no home.
func (t *transaction) Target(c *rows.Collection, key string) {
	if t.of(c.Name).Right().Has(policy.Write) {
		t.inner.Target(c, key)
	}
}

// Confirm implements rows.Transaction.
func (t *transaction) Confirm(ctx context.Context, turn rows.Turn) error {
	return t.told(t.inner.Confirm(ctx, turn))
}
