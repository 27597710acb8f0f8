package rowset

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
)

// Gate is called when a new snapshot or transaction has overdue rows. If it returns a function, the store closes the snapshot, calls
// that function and opens another.
type Gate func(fabric.Overdue) (wait func(context.Context))

type gateKey struct{}

// WithGate returns a context whose snapshots and transactions pass a gate.
func WithGate(ctx context.Context, g Gate) context.Context {
	return context.WithValue(ctx, gateKey{}, g)
}

// Overdue returns the overdue rows of the snapshot, with those of the global collections.
func (s *Snapshot) Overdue() (fabric.Overdue, error) {
	own, err := s.view.Overdue()
	if err != nil || s.parent == nil {
		return own, err
	}
	global, err := s.parent.Overdue()
	return own.With(global), err
}

type gated interface {
	Overdue() (fabric.Overdue, error)
	Close() error
}

// passGate returns state, or one from reopen, once the gate of the context accepts it.
func passGate[T gated](ctx context.Context, state T, reopen func() (T, error)) (none T, _ error) {
	gate, _ := ctx.Value(gateKey{}).(Gate)
	for gate != nil {
		overdue, err := state.Overdue()
		var wait func(context.Context)
		if err == nil && len(overdue.Collections) > 0 {
			wait = gate(overdue)
		}
		if err == nil && wait == nil {
			break
		}
		if _ = state.Close(); err != nil { // nothing was read or written
			return none, err
		}
		wait(ctx)
		if state, err = reopen(); err != nil {
			return none, err
		}
	}
	return state, nil
}
