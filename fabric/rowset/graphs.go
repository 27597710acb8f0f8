package rowset

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A named graph is a document with two lists. They are declared as sets, so that locations can add and remove collections
// concurrently. A set is sorted, so the member GraphPositions keeps the order in which users have listed the collections.

// GraphPositions is the member of a graph's document that maps the name of each collection to its position in its list.
const GraphPositions = "positions"

// DeclareGraphSets declares the lists of all graphs as sets.
func DeclareGraphSets(ctx context.Context, f *fabric.Fabric) error {
	coll, ok := f.Collection(graphsName)
	if !ok || !coll.Declared.Empty() {
		return nil
	}
	set := crdt.Declaration{Type: crdt.Set}.Value()
	return f.SchemaUpdate(ctx, fabric.SetProperties(graphsName, fabric.Properties{CRDT: map[string]value.Value{"edgeDefinitions": set, "orphanCollections": set}}))
}

// EncodeGraphPositions returns the value of GraphPositions.
func EncodeGraphPositions(edges []rows.EdgeDefinition, orphans []string) value.Value {
	out := value.Object()
	for i, name := range orphans {
		out = out.With(name, value.Int(int64(i)))
	}
	for i, d := range edges {
		out = out.With(d.Collection, value.Int(int64(i)))
	}
	return out
}

// DecodeGraph reads the document of a graph. Concurrent definitions of one edge collection become one with the vertex collections of
// both, because each location may have stored edges under its own.
func DecodeGraph(name string, doc value.Value) *rows.Graph {
	g := &rows.Graph{Name: name, Orphans: names(doc, "orphanCollections")}
	definitions, _ := doc.Get("edgeDefinitions")
	for _, item := range definitions.Items() {
		collection, _ := item.Get("collection")
		d := rows.EdgeDefinition{Collection: collection.Str(), From: names(item, "from"), To: names(item, "to")}
		at := slices.IndexFunc(g.Edges, func(other rows.EdgeDefinition) bool { return other.Collection == d.Collection })
		if at < 0 {
			g.Edges = append(g.Edges, d)
			continue
		}
		first := &g.Edges[at]
		first.From, first.To = sortedUnion(first.From, d.From), sortedUnion(first.To, d.To)
	}
	positions, _ := doc.Get(GraphPositions)
	position := func(collection string) int64 {
		v, _ := positions.Get(collection)
		n, _ := v.Int64()
		return n
	}
	slices.SortStableFunc(g.Orphans, func(a, b string) int { return cmp.Compare(position(a), position(b)) })
	slices.SortStableFunc(g.Edges, func(a, b rows.EdgeDefinition) int { return cmp.Compare(position(a.Collection), position(b.Collection)) })
	return g
}

func sortedUnion(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}
