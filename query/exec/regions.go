package exec

import (
	"context"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A collection can be partitioned so that, say, European orders are stored only at EU locations. Each partition is in a separate
// database, called a region, and the collection's Placement maps rows to regions. Package distribute splits a query over such a
// collection into numbered subqueries (parts) that run in the regions, and a main query that reads their results with GATHER(part).
// This file has the operator for GATHER, and the checks that keep a subquery within its region.

// NumberWrongScope is the number of the error for a query that would combine the rows of two regions.
const NumberWrongScope = 30152

// Remote delivers the rows that the regions return for each part.
type Remote interface {
	// Next returns further rows of a part, and none at its end.
	Next(ctx context.Context, part int) ([]value.Value, error)
}

// remoteStep is the operator for FOR row IN GATHER(part). It is the first loop of a query block that runs once, so its input (below)
// has at most one row. Rows have width columns; out is the column of the loop variable, or negative if it has none.
type remoteStep struct {
	below            step
	width, out, part int
}

// remoteOf returns the step of a loop over fn.Gather, or nil for another loop.
func remoteOf(n *plan.EnumerateList, s *scope, below step) step {
	call, ok := n.In.(*ast.Call)
	if !ok || call.Name != fn.Gather {
		return nil
	}
	return &remoteStep{below: below, width: s.width, out: s.slot(n.Out), part: int(call.Args[0].(*ast.Literal).Value.Float64())}
}

func (s *remoteStep) open(t *task, f *frame) (source, error) {
	below, err := s.below.open(t, f)
	return &remoteRows{s: s, t: t, drawing: drawing{below: below}}, err
}

// remoteRows emits a copy of the one input row (seed) for each row that the regions send (items).
type remoteRows struct {
	drawing        // reads the input rows from the step below
	s              *remoteStep
	t              *task
	out            builder
	seed, items    []value.Value
	seeded, opened bool
}

func (r *remoteRows) next() (_ *block, err error) {
	if !r.seeded {
		if r.seed, r.seeded, err = r.row(); err != nil || !r.seeded {
			return nil, err
		}
		if r.opened {
			return nil, internal("the rows of regions are read twice")
		}
		r.opened = true
	}
	if len(r.items) == 0 {
		r.t.idle(func() { r.items, err = r.t.Remote.Next(*r.t.ctx.Load(), r.s.part) }) // releases the processor while waiting for the regions
		r.t.fail(err)
	}
	if err := r.t.check(); err != nil {
		return nil, err
	}
	for r.out.begin(r.s.width); len(r.items) > 0 && !r.out.full(); r.items = r.items[1:] {
		if to := r.out.add(r.seed); r.s.out >= 0 {
			to[r.s.out] = r.items[0]
		}
	}
	return r.out.done()
}

func (r *remoteRows) reset() {
	r.seeded = false
	r.drawing.reset()
}

// checkKeyRegion refuses to follow a reference into another region, where the document would seem to be missing. localRegion is
// the region in which the query runs, or empty outside regions.
func checkKeyRegion(localRegion string, c *rows.Collection, key string) error {
	if localRegion == "" || c.Placement == nil {
		return nil
	}
	if there, err := c.Placement.RegionOfKey(key); err == nil && there != localRegion {
		return crossRegionError(localRegion, c)
	}
	return nil
}

// checkEdgeRegion refuses to look for edges of a vertex that the placement puts into another region. direction is 'o' for outbound, 'i' for inbound.
func checkEdgeRegion(localRegion string, c *rows.Collection, direction byte, vertex string) error {
	if localRegion == "" || c.Placement == nil {
		return nil
	}
	if field := c.Placement.Field(); direction == 'o' && field == "_from" || direction == 'i' && field == "_to" {
		if there, err := c.Placement.RegionOfValue(value.String(vertex)); err == nil && there != localRegion {
			return crossRegionError(localRegion, c)
		}
	}
	return nil
}

func crossRegionError(localRegion string, c *rows.Collection) error {
	return &Error{Number: NumberWrongScope, Code: "wrong-scope", Text: "the query follows a reference from region " + localRegion + " to rows of " + c.Name +
		" in another region, but the request is confined to its own: send it without a region"}
}

// unknownAtMember is the error for an unknown collection in a query that another location has forwarded here.
// The name may be that of a local (unreplicated) collection of that location. A member is a location that stores the region.
func unknownAtMember(localRegion string) error {
	return &Error{Number: NumberWrongScope, Code: "wrong-scope", Text: "the query follows a reference from region " + localRegion + " to a collection that is unknown there, " +
		"or local: write its name in the query, as in DOCUMENT(cache, key), or send the query to a member"}
}
