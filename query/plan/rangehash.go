package plan

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
)

// RangeHash lets an inner loop switch to a hash join while it runs. Statistics cannot tell the size of a range whose bounds come from the
// outer row, so the loop measures its cost. The filter keeps the equalities: the table only skips documents that they would reject.
type RangeHash struct {
	Keys, Probes []ast.Expr // the sides of the equalities: on the document, and on the outer row
	// Cost is the estimated number of reads that build the table. The loop builds it once its filter has rejected as many documents.
	Cost int64
	// ReadsAll says that the query scans the whole collection anyway, so the table adds nothing to what a commit validates.
	ReadsAll bool
	// Restricted says that row rules apply. The table then reads only the loop's ranges, because the rest may be mostly hidden.
	Restricted bool
}

// restrictedCost replaces the size of a collection under row rules, which the number of scanned rows would otherwise reveal.
const restrictedCost = 256

// hashJoinRanges gives a RangeHash to each repeated scan of a range whose filter has a join equality. It must follow the rules that
// rewrite expressions, because Keys and Probes are parts of the filter.
func hashJoinRanges(b *builder, p *Plan) bool {
	changed := false
	for i, n := range p.nodes {
		c, f := rangeCollection(n), fetchOf(n)
		if c == nil || f == nil || b.growing[c] || b.off["hash-join"] || p == b.whole && p.oneRow(i) || b.modifiesInSubquery(c) {
			continue
		}
		if f.Hash = joinEqualities(n, f); f.Hash == nil {
			continue
		}
		f.Hash.Cost, f.Hash.ReadsAll = int64(b.size(c)), b.whole.scansAll(c)
		if b.Untold {
			f.Hash.Cost, f.Hash.Restricted = restrictedCost, true
		}
		changed = true
	}
	return changed
}

// scansAll reports whether a plan has a full scan of a collection that no LIMIT ends.
func (p *Plan) scansAll(c *rows.Collection) (found bool) {
	for _, n := range p.nodes {
		switch n := n.(type) {
		case *EnumerateCollection:
			found = found || n.Collection.Name == c.Name && n.Limit == nil && !n.Random
		case *LimitNode:
			found = false
		}
	}
	return found
}

// rangeCollection returns the collection of which a node reads ranges of keys or of index entries, or nil.
func rangeCollection(n Node) *rows.Collection {
	switch n := n.(type) {
	case *EnumerateCollection:
		return n.Collection
	case *Index:
		if !slices.ContainsFunc(n.Accesses, func(a Access) bool { return a.Geo != nil || a.Fulltext != nil }) &&
			slices.ContainsFunc(n.Accesses, readsRange) {
			return n.Collection
		}
	}
	return nil
}

// readsRange reports whether one lookup of an access can find several documents.
func readsRange(a Access) bool {
	if a.Keys != nil {
		return a.Keys.Key == nil
	}
	return a.Persistent == nil || !a.Index.Unique || len(a.Persistent.Equal) < len(a.Index.Fields)
}

// joinEqualities collects the equalities between a node's document and its outer row. It returns nil if the filter has none.
func joinEqualities(n Node, f *Fetch) *RangeHash {
	own := sets(n)
	countUses := func(e ast.Expr) (inner, outer int) {
		used := uses(e)
		for _, v := range own {
			if used[v] {
				inner++
			}
		}
		return inner, len(used) - inner
	}
	var h RangeHash
	for _, cond := range conjuncts(f.Filter) {
		x, ok := cond.(*ast.Binary)
		if !ok || x.Op != ast.OpEqual || !stateless(x.L) || !stateless(x.R) {
			continue
		}
		for _, sides := range [][2]ast.Expr{{x.L, x.R}, {x.R, x.L}} {
			keyInner, keyOuter := countUses(sides[0])
			probeInner, probeOuter := countUses(sides[1])
			if keyInner > 0 && keyOuter == 0 && probeInner == 0 && probeOuter > 0 {
				h.Keys, h.Probes = append(h.Keys, sides[0]), append(h.Probes, sides[1])
			}
		}
	}
	if h.Keys == nil {
		return nil
	}
	return &h
}

// stateless reports whether an evaluation runs no user code, reads no documents and charges no cached list to the query. Only then may the
// executor try it on documents outside the range.
func stateless(e ast.Expr) bool {
	ok := true
	ast.Walk(e, func(x ast.Expr) bool {
		switch x := x.(type) {
		case *ast.Call:
			f, known := fn.Lookup(x.Name)
			ok = ok && known && !f.Reads && x.Name != fn.Script
		case *ast.Binary:
			ok = ok && x.Op != ast.OpIn && x.Op != ast.OpNotIn
		}
		return ok
	})
	return ok
}

// modifiesInSubquery reports whether a collection can change between two runs of a loop, which would outdate its table. A write in the
// main plan waits until all rows are read.
func (b *builder) modifiesInSubquery(c *rows.Collection) (found bool) {
	eachPlan(b.whole, b.inline, func(p *Plan) {
		for _, n := range p.nodes {
			m, ok := n.(*Modify)
			found = found || ok && m.Collection.Name == c.Name && (p != b.whole || !m.Eager)
		}
	})
	return found
}

// describe returns the note for EXPLAIN, which is empty for nil.
func (h *RangeHash) describe() string {
	if h == nil {
		return ""
	}
	return "by hash if cheaper: " + text(&ast.Array{Items: h.Keys})
}
