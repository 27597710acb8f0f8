package distribute

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A query that cannot be split runs whole over the union of the regions (package union). This file says which regions it needs there.

// Scanned returns, by collection, the regions whose rows can pass the filters of the loops over it. A collection that may be read in
// other ways is missing. The result is not nil. It must be called before Cut.
func (q *Query) Scanned() map[string][]string {
	a, scanned := q.analysis, map[string][]string{}
	if a.cutErr != nil || anyExpr(q.body.Ops, a.mayScanUnknown) {
		return scanned
	}
	walks := false
	eachOperation(q.body.Ops, func(o ast.Operation, _ []ast.Operation) { walks = walks || isWalk(o) })
	eachOperation(q.body.Ops, func(o ast.Operation, following []ast.Operation) {
		loop, ok := o.(*ast.For)
		if !ok || a.rowOf[loop.Var] == nil {
			return
		}
		f := footprint{a, map[string]bool{}}
		f.addOperation(o, following)
		names := slices.Collect(maps.Keys(f.regions))
		if a.colocated(loop, following) {
			names = append(names, q.touched...)
		}
		for _, c := range a.membersOf(a.rowOf[loop.Var]) {
			if !walks || c.Type != rows.Edges {
				scanned[c.Name] = append(scanned[c.Name], names...)
			}
		}
	})
	var unbounded []string
	eachOperation(q.body.Ops, func(o ast.Operation, _ []ast.Operation) {
		upsert, ok := o.(*ast.Upsert)
		if !ok {
			return
		}
		if c := a.placedCollection(upsert.Into.Name); c != nil && check.HasBareKeys(c) && c.Type == rows.Edges {
			unbounded = append(unbounded, c.Name) // the two forms of an end have different hashes
		} else if c != nil {
			scanned[c.Name] = append(scanned[c.Name], q.touched...)
		}
	})
	for _, name := range unbounded {
		delete(scanned, name)
	}
	return scanned
}

func isWalk(o ast.Operation) bool { return is[*ast.Traversal](o) || is[*ast.PathSearch](o) }

// MayLeaveRegion reports whether the query follows references that only the rows reveal. A regional part fails if one leads into
// another region.
func (q *Query) MayLeaveRegion() (found bool) {
	a := q.analysis
	eachOperation(q.body.Ops, func(o ast.Operation, _ []ast.Operation) { found = found || isWalk(o) })
	return found || anyExpr(q.body.Ops, func(e ast.Expr) bool {
		c, ok := e.(*ast.Call)
		if !ok || c.Name != "DOCUMENT" {
			return a.mayScanUnknown(e)
		}
		if l := a.lookupOf(e); l != nil {
			key, ok := a.locatorOf(l.argument)
			return !l.complete && (!ok || key.shards != 0)
		}
		_, known := a.collectionName(c.Args[0])
		return !known
	})
}

// RulesExclude reports whether no row of a collection in a region can satisfy a caller's row rules; see query.Limited.
func RulesExclude(reader rows.Reader, c *rows.Collection, regionName string, rules [][]predicate.Part, parameters value.Value) bool {
	if len(rules) == 0 {
		return false
	}
	a := newAnalysis(&check.Checked{Query: &ast.Query{Body: &ast.Block{}}}, Config{Reader: reader, Bind: parameters})
	isFalse := func(p predicate.Part) bool {
		a.rowOf[p.Document] = c
		return isLiteralWithTruth(conditionFolder{analysis: a, region: regionName, row: p.Document}.fold(p.Expr), false)
	}
	return !slices.ContainsFunc(rules, func(conjuncts []predicate.Part) bool { return !slices.ContainsFunc(conjuncts, isFalse) })
}

// hasRows reports whether a region can hold rows of a collection that the caller may see.
func (a *analysis) hasRows(c *rows.Collection, regionName string) bool {
	return slices.ContainsFunc(a.membersOf(c), func(c *rows.Collection) bool {
		return c.Placement.Includes(regionName) && (a.Excludes == nil || !a.Excludes(c, regionName))
	})
}

// OtherTargets returns the regions that another run of a writing query may have chosen for its writes. It is empty if the text and the
// parameters alone decide that.
func (q *Query) OtherTargets() []string {
	varies := len(q.checked.Reads) > 0 || anyExpr(q.body.Ops, func(e ast.Expr) bool {
		_, f := functionOf(e)
		return f != nil && (!f.Deterministic || f.Reads)
	})
	eachOperation(q.body.Ops, func(o ast.Operation, _ []ast.Operation) {
		_, searches := o.(*ast.Upsert)
		varies = varies || searches
	})
	if !varies {
		return nil
	}
	return q.touched
}
