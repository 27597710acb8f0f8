package distribute

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// CheckSharedStatistics refuses to add up the term statistics of regions unless each lets its data pass through other locations.
func CheckSharedStatistics(c *rows.Collection, regions []region.Region) error {
	for _, r := range regions {
		if !r.Releases(region.RowData) && len(regions) > 1 {
			return refuse("the scores of a search in %s depend on the words of all its regions, but those of region %s may not leave it: "+
				"%s, or search without BM25() and TFIDF()", c.Name, r.Name, regionHeaderHint)
		}
	}
	return nil
}

// SharesTypos reports whether a search without scores expands its typos over all regions. Otherwise each region expands them by itself.
func SharesTypos(c *rows.Collection, regions []region.Region) bool {
	return !slices.ContainsFunc(regions, func(r region.Region) bool { return c.Placement.Includes(r.Name) && !r.Releases(region.RowData) })
}

// searchedCollection returns what stands for the placed collections of a text search, or nil. That is a copy of the first, which
// membersOf resolves.
func (a *analysis) searchedCollection(s *ast.Search) *rows.Collection {
	if known, ok := a.searched[s]; ok {
		return known
	}
	var placed []*rows.Collection
	for _, link := range s.Links {
		if c := a.placedCollection(link.Collection.Collection.Name); c != nil {
			placed = append(placed, c)
		}
	}
	if placed == nil {
		return nil
	}
	first := new(*placed[0])
	differs := func(c *rows.Collection) bool { return !reflect.DeepEqual(c.Placement, first.Placement) }
	if len(placed) < len(s.Links) || slices.ContainsFunc(placed, differs) { // the placing field of one says nothing about the others
		a.cutErr = refuse("the collections of the view %s are placed differently", s.Source.Name)
		a.mixesPlacements = true
	}
	a.searched[s], a.members[first] = first, placed
	return first
}

// membersOf returns the collections for which a value of rowOf stands.
func (a *analysis) membersOf(c *rows.Collection) []*rows.Collection {
	if members, ok := a.members[c]; ok {
		return members
	}
	return []*rows.Collection{c}
}

// findSharedStatistics finds the searches in which the result of one region depends on the terms of the others. They cannot be
// split, and no filter spares them a region. Where a policy forbids that, scores are refused and each region expands typos by itself.
func (a *analysis) findSharedStatistics(ops []ast.Operation) (refusal error) {
	scored := scoredVariables(ops)
	eachOperation(ops, func(o ast.Operation, _ []ast.Operation) {
		loop, s := textSearchOf(o)
		if s == nil || a.rowOf[loop.Var] == nil || !scored.Has(loop.Var) && !(a.mayExpandTypos(s) && SharesTypos(a.rowOf[loop.Var], a.Regions)) {
			return
		}
		c := a.rowOf[loop.Var]
		regions := slices.DeleteFunc(slices.Clone(a.Regions), func(r region.Region) bool { return !a.hasRows(c, r.Name) })
		if err := CheckSharedStatistics(c, regions); err != nil {
			refusal = err
		} else if len(regions) > 1 {
			a.sharesStatistics.Add(loop.Var)
		}
	})
	return refusal
}

// textSearchOf returns a nil search for other operations.
func textSearchOf(o ast.Operation) (loop *ast.For, s *ast.Search) {
	if loop, _ = o.(*ast.For); loop != nil {
		s, _ = loop.In.(*ast.Search)
	}
	return loop, s
}

// mayExpandTypos includes a PHRASE with other parts than texts and gaps.
func (a *analysis) mayExpandTypos(s *ast.Search) (found bool) {
	mayBeFuzzy := func(part ast.Expr) bool {
		v, _ := a.constant(ast.WithOperands(part, s.Operands))
		return v.Kind() != value.KindString && v.Kind() != value.KindNumber
	}
	ast.Walk(s.Cond, func(e ast.Expr) bool {
		c, ok := e.(*ast.Call)
		found = found || ok && (c.Name == "LEVENSHTEIN_MATCH" || c.Name == "MATCHES_TEXT" || c.Name == "PHRASE" && slices.ContainsFunc(c.Args[1:], mayBeFuzzy))
		return !found
	})
	return found
}

// scoredBy returns d for a call such as BM25(d), and otherwise nil.
func scoredBy(e ast.Expr) *ast.Variable {
	if c, f := functionOf(e); f != nil && f.Role == fn.Scorer {
		return rootOf(c.Args[0])
	}
	return nil
}

func scoredVariables(ops []ast.Operation) ast.Set {
	scored := ast.Set{}
	anyExpr(ops, func(e ast.Expr) bool {
		if v := scoredBy(e); v != nil {
			scored.Add(v)
		}
		return false
	})
	return scored
}

// vectorLoops returns the variables of the loops that have the SORT and the LIMIT of a vector search.
func vectorLoops(ops []ast.Operation) ast.Set {
	found := ast.Set{}
	ast.Walk(subquery(ops...), func(e ast.Expr) bool {
		if block, ok := e.(*ast.Subquery); ok {
			all := block.Body.Ops
			for _, s := range check.VectorSearches(block.Body) {
				if slices.ContainsFunc(all[slices.Index(all, ast.Operation(s.Sort)):], is[*ast.Limit]) {
					found.Add(s.Loop.Var)
				}
			}
		}
		return true
	})
	return found
}

// checkSearchesWhole refuses a part that has a score without its loop, or the loop of a vector search without its SORT and LIMIT.
func (c *cutter) checkSearchesWhole(ops []ast.Operation) {
	unmatched, complete := scoredVariables(ops), vectorLoops(ops)
	eachOperation(ops, func(o ast.Operation, _ []ast.Operation) {
		if loop, s := textSearchOf(o); s != nil {
			delete(unmatched, loop.Var)
		} else if loop != nil && c.vectorLoops.Has(loop.Var) && !complete.Has(loop.Var) {
			unmatched.Add(loop.Var)
		}
	})
	if len(unmatched) > 0 {
		c.fail(refuse("the regions cannot run this search by themselves: search in a query of its own"))
	}
}

// trackSearch treats the rows of a search as those of a collection whose public fields are public in all that it links.
func (p *publicFields) trackSearch(row *ast.Variable, s *ast.Search) {
	p.paths[row] = "/" + strconv.Itoa(row.ID) // no collection has such a name
	for _, declared := range p.declared {
		_, field, _ := strings.Cut(declared, ".")
		if !slices.ContainsFunc(s.Links, func(l ast.Link) bool { return !slices.Contains(p.declared, l.Collection.Collection.Name+"."+field) }) &&
			!slices.Contains(p.declared, p.paths[row]+"."+field) {
			p.declared = append(p.declared, p.paths[row]+"."+field)
		}
	}
}
