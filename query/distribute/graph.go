package distribute

import (
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// walk tells the planner where a graph traversal or a path search can run. A "placed" collection is partitioned into regions, each
// stored only at certain locations, whereas a global one is stored at all. If edges are partitioned by _from, for example, an outbound
// traversal finds all edges of a vertex in one region, but an inbound one may need every region.
type walk struct {
	placed *rows.Collection // a placed edge collection, or the placed collection of a constant start vertex; nil if there is none
	// followable means that all edges that lead on from a vertex are global or in one region. The executor then notices when the walk
	// leaves its region.
	followable bool
	start      string // the region in which a followable walk begins, if that is known
	// perEdge means that each row comes from one placed edge, so that the rows of all regions add up to the result.
	perEdge bool
	edges   []*rows.Collection
	local   bool // some edge collection is not replicated
}

// walkOf analyzes a traversal or a path search. For any other operation it returns an empty, followable walk.
func walkOf(o ast.Operation, a *analysis) walk {
	w := walk{followable: true}
	var set ast.EdgeSet
	var start value.Value
	switch o := o.(type) {
	case *ast.Traversal:
		isOne := func(depth ast.Expr) bool {
			v, _ := a.constant(depth)
			return depth == nil || v.Float64() == 1
		}
		set, w.perEdge = o.Set, isOne(o.Min) && isOne(o.Max) && o.Options == nil
		set.Default = o.Direction
		start, _ = a.constant(o.Start)
	case *ast.PathSearch:
		set = o.Set
		start, _ = a.constant(o.Start)
	default:
		return w
	}
	startIsSharded := false
	if name, key, _ := strings.Cut(start.Str(), "/"); a.placedCollection(name) != nil {
		w.placed = a.placedCollection(name)
		keys := w.placed.Placement.WholeKeys(key)
		startIsSharded, start = w.placed.Placement.ShardBy != "", value.String(name+"/"+keys[0])
		if w.start, _ = region.OfKey(keys[0]); len(keys) > 1 {
			w.followable, w.perEdge = false, false
		}
	}
	for _, edges := range edgesOf(set, a.Reader) {
		c, exists := a.Reader.Collection(edges.Collection.Name)
		if !exists || c.Placement == nil {
			w.perEdge, w.local = false, w.local || exists && isUnreplicated(c)
			continue
		}
		field := placingField(c)                         // the field whose value selects the region of an edge
		if startIsSharded && c.Placement.ShardBy != "" { // the two forms of its id have different hashes
			w.followable, w.perEdge = false, false
		}
		w.placed, w.edges = c, append(w.edges, c)
		w.followable = w.followable && is[*ast.Traversal](o) && // a path search also walks back from its target
			(field == "_from" && edges.Direction == ast.Outbound || field == "_to" && edges.Direction == ast.Inbound)
		if name, err := c.Placement.RegionOfValue(start); err == nil {
			w.start = name
		}
	}
	if _, known := a.policies[w.start]; !known || !w.followable { // a.policies has an entry for each of the query's regions
		w.start = ""
	}
	return w
}

func edgesOf(set ast.EdgeSet, reader rows.Reader) []ast.EdgeCollection {
	name, named := set.Graph.(*ast.Literal)
	if !named {
		return set.Edges
	}
	var edges []ast.EdgeCollection
	if g, found, _ := reader.Graph(name.Value.Str()); found { // the checker has read it from the same snapshot
		for _, d := range g.Edges {
			edges = append(edges, ast.EdgeCollection{Collection: ast.Collection{Name: d.Collection}, Direction: set.Default})
		}
	}
	return edges
}
