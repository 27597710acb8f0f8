package policy

import (
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// graphsCollection is the system collection that holds the definition of each named graph.
const graphsCollection = "_graphs"

// hideGraphs hides, on every read path, the definitions of graphs that name a
// collection which does not exist for the caller. If a role names the
// collection _graphs, its rights apply unfiltered.
func (r *Rights) hideGraphs() {
	// defaultUser and defaultSystem hold the rights to the user and system collections that no role names.
	hidesSome := r.defaultUser.right == 0
	for _, c := range r.collections {
		hidesSome = hidesSome || c.right == 0
	}
	if _, named := r.collections[graphsCollection]; named || !r.defaultSystem.right.Has(Read) || !hidesSome {
		return
	}
	c := *r.defaultSystem
	c.seesAll, c.seesDocument = false, func(_ string, doc value.Value) bool { return r.SeesGraph(doc) }
	r.collections[graphsCollection] = &c
}

// SeesGraph reports whether every collection that the definition of a graph names exists for the caller.
func (r *Rights) SeesGraph(doc value.Value) bool {
	hidden := func(name value.Value) bool { return r.Collection(name.Str()).Right() == 0 }
	namesHidden := func(object value.Value, field string) bool {
		list, _ := object.Get(field)
		return slices.ContainsFunc(list.Items(), hidden)
	}
	definitions, _ := doc.Get("edgeDefinitions")
	for _, d := range definitions.Items() {
		if name, _ := d.Get("collection"); hidden(name) || namesHidden(d, "from") || namesHidden(d, "to") {
			return false
		}
	}
	positions, _ := doc.Get("positions") // after concurrent changes it can name a collection that has left the graph
	for _, m := range positions.Members() {
		if hidden(value.String(m.Name)) {
			return false
		}
	}
	return !namesHidden(doc, "orphanCollections")
}
