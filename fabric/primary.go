package fabric

import (
	"context"
	"slices"
	"strings"
)

// Primary takes the writes to the system collections of a followed fabric, which another replica set of the location serves.
// Its methods return when the followed fabric shows the change.
type Primary interface {
	Commit(context.Context, []Write) (Receipt, error)
	// Ensure creates a system collection unless it exists.
	Ensure(ctx context.Context, collection string) error
}

// Primary returns Config.Primary.
func (f *Fabric) Primary() Primary { return f.cfg.Primary }

// onlyWritesSystemDocuments reports whether Primary.Commit can stand for the transaction.
func (t *Transaction) onlyWritesSystemDocuments() bool {
	others := len(t.Points) + len(t.Messages) + len(t.Positions) + len(t.Records) + len(t.Cells) + len(t.Idempotency)
	return others == 0 && !t.Derived && !slices.ContainsFunc(t.Writes, func(w Write) bool { return !strings.HasPrefix(w.Collection, "_") })
}
