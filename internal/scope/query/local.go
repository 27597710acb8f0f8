package query

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/query/union"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// PlanLocal reports whether a query needs only global rows and shards on this machine, and gains nothing from Route. The query
// should then run over the union. The plan is usually cached, while Route parses and analyses each time.
func (u *Union) PlanLocal(ctx context.Context, engine *query.Engine, r *query.Request) (bool, error) {
	if r.Options.Stream || r.Options.Partial || !u.StoresAll() {
		return false, nil
	}
	p, err := engine.Plan(ctx, r, func() rows.Store { return union.Store{Own: r.Store, Extend: u.Extend} })
	if err != nil || p.Plan.Writes {
		return false, err
	}
	for _, c := range p.Reads {
		if c.Placement != nil && (c.Placement.ShardBy == "" || c.Local || !u.runsAll(c.Placement) || mayPrune(p.Plan, c, r.Text)) {
			return false, nil
		}
	}
	if !u.runsAll(nil) && anyNode(p.Plan, followsReferences) {
		return false, nil
	}
	u.planned = p
	return true, nil
}

// runsAll reports whether this machine runs all regions of a placement, or for nil those of the fabric.
func (c *Coordinator) runsAll(p *region.Placement) bool {
	for i := range c.Regions {
		if name := c.Regions[i].Name; (p == nil || p.Includes(name)) && (c.IsLocal == nil || !c.IsLocal(name)) {
			return false
		}
	}
	return true
}

// mayPrune reports whether a plan reads a sharded collection in all shards, although a filter on the sharding field may rule out some.
// That always holds for a time series, of which only the shards themselves can read the roll-ups.
func mayPrune(p *plan.Plan, c *rows.Collection, text string) bool {
	field := c.Placement.ShardBy
	if c.Series == nil && (field == region.KeyField || !strings.Contains(text, field)) {
		return false
	}
	return anyNode(p, func(n plan.Node) bool {
		switch n := n.(type) {
		case *plan.EnumerateCollection:
			return n.Collection.Name == c.Name
		case *plan.Search:
			return true
		case *plan.Index:
			return n.Collection.Name == c.Name && slices.ContainsFunc(n.Accesses, func(a plan.Access) bool { return !namesShard(a, field) })
		case *plan.TimeSeries:
			i := slices.Index(n.Collection.Series.Keys, field)
			return n.Collection.Name == c.Name && (i < 0 || i >= len(n.Keys) || n.Keys[i] == nil)
		}
		return false
	})
}

// namesShard reports whether each search of an access is for one key, or for one value of the sharding field.
func namesShard(a plan.Access, field string) bool {
	switch {
	case a.Keys != nil:
		return a.Keys.Key != nil
	case a.Edge != nil:
		return field == "_from" && a.Edge.Direction == ast.Outbound || field == "_to" && a.Edge.Direction == ast.Inbound
	}
	return a.Persistent != nil && len(a.Persistent.Equal) > 0 && a.Index.Fields[0].Path.Equal(value.Path{field})
}

// followsReferences reports whether a node may read collections that the query does not name.
func followsReferences(n plan.Node) (found bool) {
	switch n.(type) {
	case *plan.Traversal, *plan.PathSearch:
		return true
	}
	plan.Expressions(n, func(e ast.Expr) {
		ast.Walk(e, func(e ast.Expr) bool {
			if call, ok := e.(*ast.Call); ok {
				f, known := fn.Lookup(call.Name)
				found = found || known && f.Reads
			}
			return !found
		})
	})
	return found
}

// anyNode searches a plan with its subqueries.
func anyNode(p *plan.Plan, matches func(plan.Node) bool) bool {
	for _, inline := range p.Inline {
		if anyInChain(inline.Root, matches) {
			return true
		}
	}
	return anyInChain(p.Root, matches)
}

func anyInChain(n plan.Node, matches func(plan.Node) bool) bool {
	for ; n != nil; n = n.Head().Below {
		if matches(n) || slices.ContainsFunc(plan.Within(n), func(inner *plan.Plan) bool { return anyInChain(inner.Root, matches) }) {
			return true
		}
	}
	return false
}
