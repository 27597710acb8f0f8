package query

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/exec"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// key finds the plans of a request.
func (r *Request) key() cacheKey {
	k := cacheKey{fabric: r.Fabric, text: r.Text, exactKeys: r.ExactKeys, ownRows: r.OwnRows, inShard: r.seesOneShard()}
	if r.Options.FullCount {
		k.flags = "full "
	}
	if r.TiesByKey {
		k.flags += "ties "
	}
	if r.Options.MaxPlans > 0 {
		k.flags += "plans=" + strconv.Itoa(r.Options.MaxPlans) + " "
	}
	if len(r.Options.Rules) > 0 {
		k.flags += strings.Join(r.Options.Rules, " ")
	}
	return k
}

// seesOneShard reports whether all sharded rows that the request can read are those of Region.
func (r *Request) seesOneShard() bool {
	rest, isShard := region.CutShard(r.Region)
	return isShard && rest == "" && r.Scopes == nil && r.remote() == nil
}

// check reads and checks the query, and returns its parameters by name.
func (r *Request) check(ctx context.Context, in rows.Reader, phase func(name string)) (*check.Checked, map[string]value.Value, error) {
	if r.Part != nil {
		bind, err := bound(r.Bind)
		return r.Part.checked(), bind, err
	}
	phase("parsing")
	q, err := parse.Query(r.Text, parse.Limits{})
	if err != nil {
		return nil, nil, err
	}
	phase("checking")
	bind, err := bound(r.Bind)
	if err != nil {
		return nil, nil, err
	}
	env := check.Env{Reader: in, Bind: bind, ExactKeys: r.ExactKeys, WholeKeyOrder: r.OwnRows}
	if r.Scripts != nil {
		env.Script = func(name string) error { return r.Scripts.Find(ctx, name) }
	}
	checked, err := check.Query(q, env)
	return checked, bind, err
}

// prepare reads, checks, plans and compiles a query.
func (e *Engine) prepare(ctx context.Context, x *Execution, in rows.Snapshot) (*prepared, error) {
	r := &x.r
	checked, bind, err := r.check(ctx, in, x.phase)
	if err != nil {
		return nil, err
	}
	x.phase("planning")
	if r.seesOneShard() {
		checked.Query, checked.SortsByShard = check.InShard(checked, r.Region), false
	}
	config := e.planning(ctx, x, in, bind)
	p, err := buildPlan(checked, in, &config, r.Options.Profile != 0)
	if err != nil {
		return nil, err
	}
	x.phase("compiling")
	out := &prepared{
		reads: checked.Reads, writes: checked.Writes, graphs: checked.Graphs, params: checked.Params, shape: checked.Shape,
		keep: r.Part == nil, untold: config.Untold, shardings: checked.Shardings, views: checked.Views, sortsByShard: checked.SortsByShard,
	}
	if out.program, err = exec.Compile(p); err != nil {
		return nil, err
	}
	out.depend(p, estimates(in))
	return out, nil
}

// buildPlan plans a query, and adds the collections that only the planner finds to q.Reads.
func buildPlan(q *check.Checked, in rows.Snapshot, config *plan.Config, profile bool) (*plan.Plan, error) {
	tree := q.Query
	of, limited := in.(Limited)
	if limited {
		tree = limit(q, of, config, profile)
	}
	p, err := plan.Build(tree, *config)
	if err != nil {
		return nil, err
	}
	known := len(q.Reads)
	for _, c := range p.Searched {
		if !slices.Contains(q.Reads, c) {
			q.Reads = append(slices.Clip(q.Reads), c)
		}
	}
	if limited && len(q.Reads) > known { // their estimates may reveal hidden documents
		tree = limit(q, of, config, profile)
		return plan.Build(tree, *config)
	}
	return p, nil
}

func (e *Engine) planning(ctx context.Context, x *Execution, in rows.Snapshot, bind map[string]value.Value) plan.Config {
	o := &x.r.Options
	return plan.Config{
		Reader: in, Statistics: estimates(in), Rules: o.Rules, MaxPlans: o.MaxPlans, Parallel: e.limits.Workers > 1,
		FullCount: o.FullCount, TiesByKey: x.r.TiesByKey, Bind: bind, Stop: func() error { return x.stopped(ctx) },
	}
}

// depend notes what the plan depends on.
func (p *prepared) depend(made *plan.Plan, s rows.Statistics) {
	seen := map[string]bool{}
	for _, list := range [][]*rows.Collection{p.reads, p.writes, made.Collections} {
		for _, c := range list {
			if !seen[c.Name] {
				seen[c.Name] = true
				p.collections = append(p.collections, c)
			}
		}
	}
	for _, c := range p.collections {
		n, err := s.Count(c)
		if err != nil {
			p.keep = false
		}
		p.counts = append(p.counts, n)
	}
}

// estimates gives statistics that cost a transaction nothing, where there are such.
func estimates(in rows.Snapshot) rows.Statistics {
	if s, ok := in.(interface{ Estimates() rows.Statistics }); ok {
		return s.Estimates()
	}
	return in
}

// bound gives the parameters by name.
func bound(bind value.Value) (map[string]value.Value, error) {
	if bind.Kind() != value.KindObject && !bind.IsNull() {
		return nil, &Error{
			Number: check.ParameterType, Code: "query-bind-type",
			Message: "invalid structure of bind parameters: give an object of names and values, not a value of type " + bind.Kind().String(),
		}
	}
	out := make(map[string]value.Value, bind.Len())
	for _, m := range bind.Members() {
		out[m.Name] = m.Value
	}
	return out, nil
}

// keyIn is key for the caller's view of a snapshot.
func (r *Request) keyIn(in rows.Snapshot) cacheKey {
	key := r.key()
	if of, ok := in.(Limited); ok {
		if key.shape = of.Shape(); r.Options.Profile != 0 {
			key.shape += " profile" // see limit
		}
	}
	return key
}

// kept returns a cached plan that fits the definitions, or the zero value.
func (e *Engine) kept(r *Request, key cacheKey, in rows.Reader, now time.Duration) Planned {
	if !r.Options.NoCache && r.Part == nil {
		if p, stale := e.plans.find(key, r.Bind, now); p != nil && p.valid(in) {
			return Planned{p.program.Plan(), p.reads, p, key, true, stale}
		}
	}
	return Planned{}
}

// ready gives the plan of a request, a kept one if there is one that still holds.
func (e *Engine) ready(ctx context.Context, x *Execution, in rows.Snapshot) (p *prepared, cached bool, err error) {
	r := &x.r
	key, now := r.keyIn(in), x.about.begun
	known := r.Planned
	if known == nil || known.prepared == nil || known.key != key || !known.prepared.valid(in) {
		found := e.kept(r, key, in, now)
		known = &found
	}
	if known.prepared != nil && (!known.stale || known.prepared.timely(estimates(in))) {
		return known.prepared, known.cached, nil
	}
	if p, err = e.prepare(ctx, x, in); err != nil {
		return nil, false, err
	}
	if !r.Options.NoCache {
		e.plans.put(key, r.Bind, p, now)
	}
	return p, false, nil
}
