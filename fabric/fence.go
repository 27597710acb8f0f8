package fabric

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric/schema"
)

// A Fence decides whether its caller may still commit, for example because it holds a lease. It returns the time in Unix milliseconds
// before which the commit must get its stamp, or 0 for any. The sequencer enforces that time, however long the caller is paused.
type Fence func(context.Context) (untilMs int64, err error)

type fenceContextKey struct{}

// WithFence returns a context whose commits, in any fabric, first ask the fence. nil removes a fence.
func WithFence(ctx context.Context, fence Fence) context.Context {
	return context.WithValue(ctx, fenceContextKey{}, fence)
}

func askFence(ctx context.Context) (untilMs int64, err error) {
	if fence, _ := ctx.Value(fenceContextKey{}).(Fence); fence != nil {
		return fence(WithFence(ctx, nil))
	}
	return 0, nil
}

// fence applies the fence of a context to a request that is about to be queued.
func (r *request) fence(ctx context.Context) error {
	untilMs, err := askFence(ctx)
	if untilMs == 0 {
		return err
	}
	limit := func(p *Prepared) {
		if p.AliveUntil == 0 || untilMs < p.AliveUntil {
			p.AliveUntil = untilMs
		}
	}
	limit(r.prepared)
	if prepare := r.prepare; prepare != nil {
		r.prepare = func(core *Core, wallMs int64, inOrder bool) (*Prepared, error) {
			p, err := prepare(core, wallMs, inOrder)
			if err == nil {
				limit(p)
			}
			return p, err
		}
	}
	return err
}

// A SchemaFence refuses a commit with an *Error. It needs no lease, because a commit conflicts with any change of the schema.
type SchemaFence func(*schema.Schema) error

type schemaFenceKey struct{ pipeline *commitPipeline }

// Attach returns a context whose commits in f must pass the fence.
func (fence SchemaFence) Attach(ctx context.Context, f *Fabric) context.Context {
	return context.WithValue(ctx, schemaFenceKey{f.pipeline}, fence)
}

func (fence SchemaFence) wrap(prepare prepareFunc) prepareFunc {
	return func(core *Core, wallMs int64, inOrder bool) (*Prepared, error) {
		p, err := prepare(core, wallMs, inOrder)
		if err == nil {
			err = fence(p.schema)
		}
		return p, err
	}
}
