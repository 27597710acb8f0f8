package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

func (q *request) listGraphs() error {
	list, err := q.server.service.Graphs(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("graphs", each(list, (*api.Graph).Value)))
}

// graphChanged answers a graph after a change.
func (q *request) graphChanged(g *api.Graph, err error, warnings ...string) error {
	if err != nil {
		return err
	}
	status, err := q.changeStatus(http.StatusCreated)
	if err != nil {
		return err
	}
	return q.ok(status, append(warningsMember(warnings), member("graph", g.Value()))...)
}

// changeStatus is 202, or another one with waitForSync.
func (q *request) changeStatus(synced int) (int, error) {
	wait, err := q.query.flag("waitForSync", false)
	if wait {
		return synced, err
	}
	return http.StatusAccepted, err
}

func (q *request) getGraph() error {
	g, err := q.server.service.Graph(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("graph", g.Value()))
}

func (q *request) dropGraph() error {
	drop, err := q.query.flag("dropCollections", false)
	if err != nil {
		return err
	}
	if err := q.server.service.DropGraph(q.ctx, &q.call, q.path.at(1), drop); err != nil {
		return err
	}
	return q.ok(http.StatusAccepted, member("removed", value.Bool(true)))
}

// decodeGraph reads the body of POST /graph.
func decodeGraph(body value.Value) (api.Graph, error) {
	f := object(body)
	g := api.Graph{Name: f.text("name")}
	list, _ := f.find("edgeDefinitions", value.KindArray)
	for _, item := range list.Items() {
		d, err := decodeDefinition(item)
		if err != nil {
			return g, err
		}
		g.Edges = append(g.Edges, d)
	}
	if v, ok := f.of.Get("orphanCollections"); ok && v.Kind() == value.KindString {
		g.Orphans = []string{v.Str()}
	} else if g.Orphans = f.texts("orphanCollections"); f.err != nil && g.Orphans == nil && len(list.Items()) == len(g.Edges) && ok {
		return g, api.Fail(api.GraphOrphans, "orphanCollections is %s", v.Kind())
	}
	return g, f.err
}

// decodeDefinition reads one edge definition.
func decodeDefinition(v value.Value) (api.EdgeDefinition, error) {
	f := object(v)
	list := func(name string) []string {
		if one, ok := v.Get(name); ok && one.Kind() == value.KindString {
			return []string{one.Str()}
		}
		return f.texts(name)
	}
	d := api.EdgeDefinition{Collection: f.text("collection"), From: list("from"), To: list("to")}
	if f.err != nil {
		return d, api.Fail(api.GraphDefinition, "%s", api.AsError(f.err).Message)
	}
	return d, nil
}

func (q *request) createGraph() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	g, err := decodeGraph(body)
	if err != nil {
		return err
	}
	warnings, err := reviewClusterOptions(q.call.Fabric.Edition(), body)
	if err != nil {
		return err
	}
	return q.graphChanged(&g, q.server.service.CreateGraph(q.ctx, &q.call, &g), warnings...)
}

func (q *request) listVertexCollections() error { return q.graphCollections((*api.Graph).Vertices) }
func (q *request) listEdgeCollections() error {
	return q.graphCollections((*api.Graph).EdgeCollections)
}

func (q *request) graphCollections(of func(*api.Graph) []string) error {
	g, err := q.server.service.Graph(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("collections", textArray(of(&g))))
}

func (q *request) addVertexCollection() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	collection := f.want("collection")
	if f.err != nil {
		return f.err
	}
	g, err := q.server.service.AddVertexCollection(q.ctx, &q.call, q.path.at(1), collection)
	return q.graphChanged(&g, err)
}

func (q *request) addEdgeDefinition() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	d, err := decodeDefinition(body)
	if err != nil {
		return err
	}
	g, err := q.server.service.AddEdgeDefinition(q.ctx, &q.call, q.path.at(1), d)
	return q.graphChanged(&g, err)
}

func (q *request) replaceEdgeDefinition() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	d, err := decodeDefinition(body)
	if err != nil {
		return err
	}
	g, err := q.server.service.ReplaceEdgeDefinition(q.ctx, &q.call, q.path.at(1), q.path.at(3), d)
	return q.graphChanged(&g, err)
}

func (q *request) removeVertexCollection() error {
	drop, drops := false, false
	if err := q.query.flags(flagPlace{"dropCollection", &drop}, flagPlace{"dropCollections", &drops}); err != nil {
		return err
	}
	g, err := q.server.service.RemoveVertexCollection(q.ctx, &q.call, q.path.at(1), q.path.at(3), drop || drops)
	return q.graphChanged(&g, err)
}

// removeEdgeDefinition keeps the collection despite dropCollection, as the other systems do: programs use it afterwards.
func (q *request) removeEdgeDefinition() error {
	passed, drop := false, false
	if err := q.query.flags(flagPlace{"dropCollection", &passed}, flagPlace{"dropCollections", &drop}); err != nil {
		return err
	}
	const advice = "dropCollection is for vertex collections; send dropCollections=true"
	if passed && !drop {
		if err := q.call.Refuse(edition.DropCollection, advice); err != nil {
			return err
		}
	}
	g, err := q.server.service.RemoveEdgeDefinition(q.ctx, &q.call, q.path.at(1), q.path.at(3), drop)
	if passed && !drop {
		return q.graphChanged(&g, err, "the edge collection was kept: "+advice)
	}
	return q.graphChanged(&g, err)
}

// edges tells whether a path is about edges of a graph, not vertices.
func (p *path) edges() bool { return p.at(2) == "edge" }

// getElement answers /graph/G/vertex/C/K and /graph/G/edge/C/K.
func (q *request) getElement() error {
	doc, err := q.server.service.GraphRead(q.ctx, &q.call, q.path.at(1), q.path.at(3), q.path.at(4), q.path.edges())
	if err != nil {
		return err
	}
	return q.graphElement(&doc, q.path.edges())
}

func (q *request) insertElement() error  { return q.graphWrite(api.OpInsert) }
func (q *request) replaceElement() error { return q.graphWrite(api.OpReplace) }
func (q *request) updateElement() error  { return q.graphWrite(api.OpUpdate) }
func (q *request) removeElement() error  { return q.graphWrite(api.OpRemove) }

// element is what a document of a graph is called in replies.
func element(edges bool) string {
	if edges {
		return "edge"
	}
	return "vertex"
}

// graphElement answers a vertex or an edge, with the preconditions of HTTP; rev as a parameter is one, too.
func (q *request) graphElement(doc *api.Document, edges bool) error {
	answered, err := q.preconditioned(doc)
	if answered || err != nil {
		return err
	}
	out := append(append(q.out[:0], `{"error":false,"code":200,"`...), element(edges)...)
	q.out = append(doc.AppendServed(append(out, `":`...)), '}')
	return q.send(http.StatusOK, q.out)
}

func (q *request) graphWrite(op api.Op) error {
	edges := q.path.edges()
	o, err := q.writeOptions(op)
	if err != nil {
		return err
	}
	doc := value.Null()
	if op != api.OpRemove {
		if doc, err = q.json(); err != nil {
			return err
		}
	}
	r, err := q.server.service.GraphWrite(q.ctx, &q.call, op, q.path.at(1), q.path.at(3), q.path.at(4), edges, doc, &o)
	if err != nil {
		return err
	}
	synced := http.StatusOK
	if op == api.OpInsert {
		synced = http.StatusCreated
	}
	status, err := q.changeStatus(synced)
	if err != nil {
		return err
	}
	out := append(q.out[:0], `{"error":false,"code":`...)
	out = append(out, statusDigits(status)...)
	if op == api.OpRemove {
		out = append(out, `,"removed":true`...)
	} else { // also with silent: drivers read the key of what they made
		plain := r
		plain.Old, plain.New = nil, nil
		out = plain.AppendJSON(append(append(append(out, `,"`...), element(edges)...), `":`...))
	}
	if r.Old != nil {
		out = append(append(out, `,"old":`...), r.Old...)
	}
	if r.New != nil {
		out = append(append(out, `,"new":`...), r.New...)
	}
	q.out = append(out, '}')
	if r.Rev != "" && op != api.OpRemove {
		q.w.Header()["Etag"] = []string{`"` + r.Rev + `"`}
	}
	return q.send(status, q.out)
}
