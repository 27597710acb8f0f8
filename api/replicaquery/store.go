package replicaquery

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/rows"
)

// store wraps a read replica of a fabric, and cancels a query that looks up a collection which the replica cannot serve.
// Planning, cached-plan validation and run-time reads all do that lookup. An error from Request.Access would not be enough,
// because some queries skip inaccessible collections.
type store struct {
	replica  *rowset.Store
	readable func(*fabric.Collection) bool
	abandon  context.CancelFunc
}

// Snapshot implements rows.Store.
func (s *store) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	inner, err := s.replica.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	return &snapshot{inner.(*rowset.Snapshot), s}, nil
}

// Begin implements rows.Store.
func (*store) Begin(context.Context) (rows.Transaction, error) { return nil, errDeclined }

type snapshot struct {
	*rowset.Snapshot
	store *store
}

// Collection implements rows.Reader. It hides nothing, because the plan may be cached.
func (s *snapshot) Collection(name string) (*rows.Collection, bool) {
	c, found := s.Snapshot.Collection(name)
	if declared, ok := s.Schema.Collection(name); found && (!ok || !s.store.readable(declared)) {
		s.store.abandon()
	}
	return c, found
}
