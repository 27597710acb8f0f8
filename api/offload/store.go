package offload

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/rows"
)

// store abandons a query when it looks up a collection that the followed copy cannot serve. Planning, the validation of a cached
// plan and reads at run time all do that look-up. An error of Request.Access would not do, because some queries skip such collections.
type store struct {
	followed *rowset.Store
	readable func(*fabric.Collection) bool
	abandon  context.CancelFunc
}

// Snapshot implements rows.Store.
func (s *store) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	inner, err := s.followed.Snapshot(ctx)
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
