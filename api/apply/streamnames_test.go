package apply

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
)

// A stream survives a collection that comes and goes, and a change of its spelling.
func TestCollectionAndStreamShareAName(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	const (
		stream     = `"streams":{%q:{"subscriptions":{"s":{"attempts":2}}}},"functions":{"f":{"code":"%d","stream":"x"}}`
		collection = `,"collections":{"x":{"indexes":[{"fields":["n"]}]}},"seed":{"x":[{"_key":"a"}]}`
	)
	var id string
	for i, c := range []struct{ name, rest string }{{"x", ""}, {"x", collection}, {"c8globals.x", collection}, {"c8globals.x", ""}, {"c8globals.x", collection}, {"x", ""}} {
		r := w.declare("{" + fmt.Sprintf(stream, c.name, i) + c.rest + "}")
		r.AllowDestructive = c.rest == ""
		w.must(errorOf(w.apply(r, oneStepPerRequest)))
		w.wantUnchanged(r)
		w.wantUnchanged(Request{Definition: valueOf(w.pull())})
		coll, exists := w.rootCall().Fabric.FindStream("x")
		if i == 0 {
			id = coll.ID()
		}
		if drift := w.status().Drift; !exists || coll.ID() != id || len(drift) > 0 || hasKey(w.pull().Collections, "x") != (c.rest != "") {
			t.Fatalf("step %d leaves the stream %+v, and the drift %v", i, coll, drift)
		}
	}
	r := w.declare(`{"collections":{"x":{}}}`)
	r.AllowDestructive = true
	w.must(errorOf(w.apply(r)))
	if d := w.pull(); hasKey(d.Streams, "x") || !hasKey(d.Collections, "x") {
		t.Errorf("the collection has not replaced the stream: %s", encode(d))
	}
}

func TestPulledSharedNamesApplyToAnEmptyFabric(t *testing.T) {
	t.Parallel()
	w, empty := newFixture(t), newFixture(t)
	ctx, c := t.Context(), w.rootCall()
	for _, s := range []api.StreamInfo{{Name: "x", Local: true}, {Name: "c8globals.x"}, {Name: "y"}, {Name: "c8locals.y", Local: true}} {
		w.must(errorOf(api.StreamsOf(w.service).Create(ctx, c, s)))
	}
	w.must(errorOf(w.service.CreateCollection(ctx, c, api.CollectionRequest{Name: "x"})))
	const program = "CREATE STREAM z (v INT); CREATE TABLE z (v INT); INSERT INTO z SELECT v FROM z;"
	w.must(errorOf(pipelines.Of(w.service).Deploy(ctx, c, pipelines.DeployRequest{Name: "p", Text: program, Active: true})))
	pulled := w.pull()
	if names := fmt.Sprint(sortedKeys(pulled.Streams)); names != "[c8globals.x c8locals.y x y z]" || !pulled.Streams["x"].Local {
		t.Fatalf("the streams are %s", encode(pulled.Streams))
	}
	r := Request{Definition: valueOf(pulled)}
	w.wantUnchanged(r)
	empty.must(errorOf(empty.apply(r)))
	empty.wantUnchanged(r)
	if copied := empty.pull(); !equalJSON(copied, pulled) {
		t.Errorf("the copy is %s, want %s", encode(copied), encode(pulled))
	}
}

func TestOnlyStreamOfANameGetsThePlainOne(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	r := w.declare(`{"streams":{"c8globals.x":{"subscriptions":{"s":{}}}}}`)
	w.must(errorOf(w.apply(r)))
	w.wantUnchanged(r)
	if _, exists := w.rootCall().Fabric.FindStream("x"); !exists {
		t.Error("the plain name means no stream")
	}
}
