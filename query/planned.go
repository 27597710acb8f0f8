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
}

// Plan returns the plan that Start would use over a store, from the cache if possible. It checks no rights.
func (e *Engine) Plan(ctx context.Context, r *Request, store rows.Store) (_ Planned, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = panicked(p)
		}
		if err != nil {
			err = fault(r.Text, err)
		}
	}()
	in, err := store.Snapshot(ctx)
	if err != nil {
		return Planned{}, err
	}
	defer func() { _ = in.Close() }() // it was only read
	key, now := r.keyIn(in), e.clock.Monotonic()
	p := e.kept(r, key, in, now)
	cached := p != nil
	if !cached {
		x := &Execution{e: e, r: *r}
		x.about.begun = now
		if p, err = e.prepare(ctx, x, in); err != nil {
			return Planned{}, err
		}
		if r.Options.Profile != 0 { // Start plans again, so that the profile has those phases
			return Planned{Plan: p.program.Plan(), Reads: p.reads}, nil
		}
		if !r.Options.NoCache {
			e.plans.put(key, r.Bind, p, now)
		}
	}
	return Planned{p.program.Plan(), p.reads, p, key, cached}, nil
}
