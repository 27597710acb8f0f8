package apply

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
)

// An apply makes a fabric match a declarative definition: it plans one step for each difference, and runs the steps phase by phase.
// This file plans the graphs. A graph lists edge definitions, such as "the edges in the collection likes lead from users to posts".
// Graphs that share an edge collection must define it alike, which constrains the order of the steps.

// graphOf returns a graph in the sorted normal form in which definitions are compared. Orphans are the vertex collections that
// are in no edge definition.
func graphOf(g api.Graph) (out definition.Graph) {
	for _, e := range g.Edges {
		out.Edges = append(out.Edges, definition.EdgeDefinition{Collection: e.Collection, From: sortedSet(e.From), To: sortedSet(e.To)})
	}
	slices.SortStableFunc(out.Edges, func(a, b definition.EdgeDefinition) int { return cmp.Compare(a.Collection, b.Collection) })
	inEdgeDefinitions := setOf((&api.Graph{Edges: g.Edges}).Vertices())
	out.Orphans = slices.DeleteFunc(sortedSet(g.Orphans), func(name string) bool { return inEdgeDefinitions[name] })
	return out
}

func graphRequest(name string, g definition.Graph) api.Graph {
	out := api.Graph{Name: name, Orphans: slices.Clone(g.Orphans)}
	for _, e := range g.Edges {
		out.Edges = append(out.Edges, api.EdgeDefinition(e))
	}
	return out
}

func graphCollections(g definition.Graph) []string {
	request := graphRequest("", g)
	return append(request.EdgeCollections(), request.Vertices()...)
}

func edgesOf(g definition.Graph) map[string]definition.EdgeDefinition {
	out := map[string]definition.EdgeDefinition{}
	for _, e := range g.Edges {
		out[e.Collection] = e
	}
	return out
}

// planGraphs adds the steps that turn the existing graphs (p.have) into the declared ones (p.want).
func (p *plan) planGraphs() {
	for _, s := range planRemovals(p, kindGraph, "graphs", p.have.Graphs, p.want.Graphs) {
		s.setRun(phaseRemoveDerived, "dropGraph", func(ctx context.Context, t *target) error { return t.service.DropGraph(ctx, t.call, s.Name, false) })
		if conflictingGraph(p.have.Graphs[s.Name], p.want.Graphs) != "" {
			s.phase = phaseRemoveConflicts // drop it before the declared graphs are written
		}
	}
	final := objectsAfter(p, kindGraph, p.have.Graphs, p.want.Graphs)
	for _, s := range planUpserts(p, kindGraph, "graphs", p.have.Graphs, p.want.Graphs) {
		want := p.want.Graphs[s.Name]
		for _, name := range graphCollections(want) { // the graph API would silently create a misspelt collection
			if !hasKey(p.want.Collections, name) && p.have.kindOf(name) == "" {
				p.problems.addf(s.path, "the collection %q is not declared", name)
			}
		}
		if other := conflictingGraph(want, final); other != "" {
			p.problems.addf(s.path, "the graph %q has another definition of one of its edge collections", other)
		}
		// New graphs must agree with updated ones, so updates borrow phaseStreams, the phase before phaseStructure.
		if s.Action == definition.Update {
			s.setRun(phaseStreams, "", func(ctx context.Context, t *target) error { return alterGraph(ctx, t, s.Name, want) })
			continue
		}
		s.setRun(phaseStructure, "createGraph", func(ctx context.Context, t *target) error {
			return t.service.CreateGraph(ctx, t.call, new(graphRequest(s.Name, want)))
		})
	}
}

// conflictingGraph names a graph that defines an edge collection of g differently, or returns "".
func conflictingGraph(g definition.Graph, others map[string]definition.Graph) (first string) {
	edges := edgesOf(g)
	for name, other := range others {
		conflicts := slices.ContainsFunc(other.Edges, func(e definition.EdgeDefinition) bool {
			return hasKey(edges, e.Collection) && !equalJSON(e, edges[e.Collection])
		})
		if conflicts && (first == "" || name < first) {
			first = name
		}
	}
	return first
}

// alterGraph edits a graph until it matches want. It reads the graph again first, because replacing an edge definition changes
// all graphs that share it.
func alterGraph(ctx context.Context, t *target, name string, want definition.Graph) error {
	s, c := t.service, t.call
	g, err := s.Graph(ctx, c, name)
	edit := func(id string, do func() (api.Graph, error)) {
		if err == nil {
			err = t.runOperation(id, c.FabricName, func() (err error) { g, err = do(); return err })
		}
	}
	before, after := edgesOf(graphOf(g)), edgesOf(want)
	for _, e := range want.Edges {
		if old, exists := before[e.Collection]; !exists {
			edit("addEdgeDefinition", func() (api.Graph, error) { return s.AddEdgeDefinition(ctx, c, name, api.EdgeDefinition(e)) })
		} else if !equalJSON(old, e) {
			edit("replaceEdgeDefinition", func() (api.Graph, error) {
				return s.ReplaceEdgeDefinition(ctx, c, name, e.Collection, api.EdgeDefinition(e))
			})
		}
	}
	for _, collection := range sortedKeys(before) {
		if !hasKey(after, collection) {
			edit("removeEdgeDefinition", func() (api.Graph, error) { return s.RemoveEdgeDefinition(ctx, c, name, collection, false) })
		}
	}
	for _, orphan := range sortedSet(slices.Concat(g.Orphans, want.Orphans)) {
		if !slices.Contains(want.Orphans, orphan) {
			edit("removeVertexCollection", func() (api.Graph, error) { return s.RemoveVertexCollection(ctx, c, name, orphan, false) })
		} else if !slices.Contains(g.Orphans, orphan) {
			edit("addVertexCollection", func() (api.Graph, error) { return s.AddVertexCollection(ctx, c, name, orphan) })
		}
	}
	return err
}
