package migration

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/region"
)

// colocation finds the loops of a query whose rows are in the region of a row of its main loop. Keys and placing fields name their
// region, so that holds for a loop that a filter joins by those.
type colocation struct {
	fabric *fabric.Fabric
	over   string
	local  []ast.Expr     // expressions that name the region
	loops  map[string]int // by collection: how many such loops it has
}

func (c *colocation) isLocal(e ast.Expr) bool {
	return slices.ContainsFunc(c.local, func(known ast.Expr) bool { return ast.Same(known, e) })
}

// regionalFields returns the expressions that name the region of a loop's row, or nil unless it is over a collection in regions.
func (c *colocation) regionalFields(loop *ast.For) (fields []ast.Expr) {
	in, ok := loop.In.(*ast.CollectionRef)
	if !ok {
		return nil
	}
	coll, exists := c.fabric.Collection(in.Collection.Name)
	if !exists || coll.Placement == nil || coll.Placement.Shards > 0 {
		return nil
	}
	for _, name := range []string{region.KeyField, "_id", coll.Placement.By} {
		if name != "" {
			fields = append(fields, &ast.Attribute{Of: &ast.Ref{Var: loop.Var}, Name: name})
		}
	}
	return fields
}

func (c *colocation) admit(loop *ast.For) {
	c.local = append(c.local, c.regionalFields(loop)...)
	c.loops[loop.In.(*ast.CollectionRef).Collection.Name]++
}

func (c *colocation) visit(b *ast.Block) {
	var unjoined []*ast.For
	for _, o := range b.Ops {
		ast.Expressions(o, func(e ast.Expr) {
			ast.Walk(e, func(e ast.Expr) bool {
				sub, isSubquery := e.(*ast.Subquery)
				if isSubquery {
					c.visit(sub.Body)
				}
				return !isSubquery
			})
		})
		switch o := o.(type) {
		case *ast.For:
			if c.regionalFields(o) == nil {
				continue
			}
			if len(c.loops) == 0 && o.In.(*ast.CollectionRef).Collection.Name == c.over {
				c.admit(o)
			} else {
				unjoined = append(unjoined, o)
			}
		case *ast.Let:
			if c.isLocal(o.Expr) {
				c.local = append(c.local, &ast.Ref{Var: o.Var})
			}
		case *ast.Filter:
			unjoined = slices.DeleteFunc(unjoined, func(loop *ast.For) bool {
				joined := c.joins(o.Cond, c.regionalFields(loop))
				if joined {
					c.admit(loop)
				}
				return joined
			})
		case *ast.Collect:
			for _, g := range o.Groups {
				if c.isLocal(g.Expr) {
					c.local = append(c.local, &ast.Ref{Var: g.Var})
				}
			}
			unjoined = nil
		case *ast.Limit, *ast.Window: // a later filter cannot bring back the rows of other regions that these have missed
			unjoined = nil
		}
	}
}

// joins reports whether a condition requires one of some fields to equal a local expression.
func (c *colocation) joins(condition ast.Expr, fields []ast.Expr) bool {
	b, ok := condition.(*ast.Binary)
	if ok && b.Op == ast.OpAnd {
		return c.joins(b.L, fields) || c.joins(b.R, fields)
	}
	return ok && b.Op == ast.OpEqual && slices.ContainsFunc(fields, func(field ast.Expr) bool {
		return ast.Same(field, b.L) && c.isLocal(b.R) || ast.Same(field, b.R) && c.isLocal(b.L)
	})
}
