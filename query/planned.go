package query

import (
	"context"

	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/rows"
)

// Planned is the plan of a query that has not started. Nothing in it may be changed.
type Planned struct {
	Plan  *plan.Plan
	Reads []*rows.Collection // those that the query is known to read

	prepared *prepared
	key      cacheKey
	cached   bool
	stale    bool // see cache.find
}

// Plan returns the plan that Start would use over a store which has the definitions of r.Store. It asks for that store only if no plan
// is cached. It checks no rights.
func (e *Engine) Plan(ctx context.Context, r *Request, store func() rows.Store) (_ Planned, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = panicked(p)
		}
		if err != nil {
			err = fault(r.Text, err)
		}
	}()
	definitions, err := r.Store.Snapshot(ctx)
	if err != nil {
		return Planned{}, err
	}
	defer func() { _ = definitions.Close() }() // it was only read
	if p := e.kept(r, r.keyIn(definitions), definitions, e.clock.Monotonic()); p.prepared != nil {
		return p, nil
	}
	in, err := store().Snapshot(ctx)
	if err != nil {
		return Planned{}, err
	}
	defer func() { _ = in.Close() }() // it was only read
	x := &Execution{e: e, r: *r}
	x.about.begun = e.clock.Monotonic()
	p, err := e.prepare(ctx, x, in)
	if err != nil {
		return Planned{}, err
	}
	planned := Planned{Plan: p.program.Plan(), Reads: p.reads}
	if r.Options.Profile != 0 { // Start plans again, so that the profile has those phases
		return planned, nil
	}
	if planned.prepared, planned.key = p, r.keyIn(in); !r.Options.NoCache {
		e.plans.put(planned.key, r.Bind, p, x.about.begun)
	}
	return planned, nil
}
