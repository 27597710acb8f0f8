package api

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// alone opens a fabric of one location with a stream s.
func alone(t *testing.T) *fabric.Fabric {
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if err := f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}); err != nil {
		t.Fatal(err)
	}
	spec := fabric.CollectionSpec{Name: "s", Type: fabric.DocumentCollection, Stream: &fabric.StreamSpec{Retention: time.Hour}}
	if _, err := f.CreateCollection(t.Context(), spec, nil); err != nil {
		t.Fatal(err)
	}
	return f
}

// TestSlicesThatComeBack has a slice handled elsewhere, whose home comes back before anybody has begun a new term: this location goes on from there.
func TestSlicesThatComeBack(t *testing.T) {
	t.Parallel()
	f := alone(t)
	if err := fabric.ShareSubscriptions(t.Context(), f); err != nil {
		t.Fatal(err)
	}
	g := &global{at: &storedStream{fabric: f, core: f.Core(), name: "s"}, id: "g", slices: 1}
	known, one := &sharing{slices: map[string]*slice{}}, slicing.All(1, nil)[0]
	key := fabric.SliceKey(g.id, one.Name)
	term := fabric.NewWrite(fabric.UpsertPatch, fabric.SlicesCollection, key, value.Object(value.Member{Name: "term", Value: value.String("t")}))
	steps := []fabric.Transaction{{Writes: []fabric.Write{term}}}
	for i, state := range []string{"a", "b"} {
		w := fabric.SliceWrite{Key: key, Term: "t", Reached: fabric.Reached{Done: clock.VectorOf(clock.Row{Origin: 1, Time: clock.Time(i + 1)})}, State: []byte(state)}
		steps = append(steps, fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: "s", Slice: &w}}})
	}
	for i, want := range []string{"", "a", "b"} {
		if _, err := f.Commit(t.Context(), steps[i]); err != nil {
			t.Fatal(err)
		}
		x, _, err := globalVerbs{}.taken(g, known, one, func() bool { return false })
		if err != nil || string(x.state) != want {
			t.Fatalf("after step %d it goes on from %+v, %v, want the state %q", i, x, err, want)
		}
	}
}

// TestStepsAreDecided ends a pipeline of each location while it commits: the next run finds the result of that commit.
func TestStepsAreDecided(t *testing.T) {
	t.Parallel()
	f := alone(t)
	s := &Service{clock: env.Real().Clock}
	c := &Call{Fabric: f}
	if err := PipelinesOf(s).provideStates(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	w := &piping{globalVerbs: globalVerbs{StreamsOf(s)}, deployed: deployed{id: "i"}, call: c}
	var err error
	if w.plan, err = planOf(`@App:placement('everywhere') CREATE STREAM s (x LONG); CREATE TABLE LOCAL t (x LONG); INSERT INTO t SELECT x FROM s;`); err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(t.Context())
	end()
	x := &pipedSlice{pipe: w, run: w.plan.New()}
	if err := x.commit(ctx, &fabric.Transaction{}, &outcome{}); err != nil {
		t.Fatal(err)
	}
	if _, found, err := f.Get(t.Context(), pipelineStates, "i"); err != nil || !found {
		t.Errorf("nothing is stored: %v", err)
	}
}

// TestFormerSinksKeepTheirRows takes sinks from a program that may have rows for them.
func TestFormerSinksKeepTheirRows(t *testing.T) {
	t.Parallel()
	const stream = "CREATE STREAM s (x LONG); "
	before := &deployed{text: stream + `CREATE SINK web WITH (type = 'http', publisher.url = 'https://example.org/a') (x LONG); INSERT INTO web SELECT x FROM s;
CREATE SINK tell WITH (type = 'query-worker', query.worker.name = 'tell') (x LONG); INSERT INTO tell SELECT x FROM s;`}
	d := deployed{text: stream + "INSERT INTO out SELECT x FROM s;"}
	plan, err := planOf(d.text)
	if err != nil {
		t.Fatal(err)
	}
	if d.sendFor(before, plan); d.sends != "example.org,query/tell" || !d.sendsRequests() {
		t.Errorf("it sends %q", d.sends)
	}
}

// TestFaultsOfWindowsHaveTheirDepth closes a window in a step without messages. Its row fails, and the fault is one deeper than the message in the window.
func TestFaultsOfWindowsHaveTheirDepth(t *testing.T) {
	t.Parallel()
	plan, err := planOf(`CREATE STREAM s (x LONG); INSERT INTO out SELECT str:repeat('ab', sum(x)) AS text FROM s WINDOW TUMBLING_TIME(1 sec);`)
	if err != nil {
		t.Fatal(err)
	}
	for depth, published := range map[uint8]bool{5: true, mostDepth + 1: false} {
		x := &pipedSlice{pipe: &piping{plan: plan}, run: plan.New()}
		x.run.Do(&flow.Step{Events: []flow.Event{{Origin: 1, At: 1, Depth: depth, Payload: []byte(`{"x":1000000000}`)}}})
		result := x.run.Do(&flow.Step{Upto: 10_000})
		out := x.outcome(&result, nil).streams
		if len(result.Faults) != 1 || len(out) > 0 != published || published && !bytes.Contains(out[0].data, deeper(depth)) {
			t.Errorf("at the depth %d: faults %v, messages %v", depth, result.Faults, out)
		}
	}
}
