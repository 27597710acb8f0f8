package api

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/fabric"
)

// TestStatesKnowTheirQueries resumes stored states of a program after its two queries have changed places. Both samples have counted two low values and a
// high one.
func TestStatesKnowTheirQueries(t *testing.T) {
	t.Parallel()
	const (
		stream  = "CREATE STREAM s (v LONG); "
		low     = "INSERT INTO out SELECT 'low' AS k, count() AS n FROM s[v < 5]; "
		high    = "INSERT INTO out SELECT 'high' AS k, count() AS n FROM s[v > 5]; "
		first   = stream + low + high
		swapped = stream + high + low
		unnamed = "ASfdM5WUORU2AwMAAM0P////////////AQEBAgL///////////8BAAEAAAEAAAQAAAAAAAAA////////////AQABAAABAAACAAAAAAAAAA=="
		named   = "AZP5fT4DYA2cAwMAAM0P////////////AQEBAgL///////////8BAAEAAAEAAAQAAAAAAAAA////////////AQABAAABAAACAAAAAAAAAA=="
	)
	f := alone(t)
	for name, c := range map[string]struct {
		states, stored string
		then           []string // programs that are deployed before the slice runs again
		adopted        bool
	}{
		"upgraded":                   {"", unnamed, nil, false},
		"upgraded and deployed":      {"", unnamed, []string{first}, true},
		"upgraded and changed":       {"", unnamed, []string{swapped}, true},
		"upgraded and changed twice": {"", unnamed, []string{swapped, swapped + " "}, true},
		"unchanged":                  {namedStates, named, nil, false},
		"changed":                    {namedStates, named, []string{swapped}, true},
		"changed and back":           {namedStates, named, []string{swapped, first}, false},
	} {
		d := deployed{text: first, states: c.states}
		for _, text := range c.then {
			next := deployed{text: text, states: namedStates}
			next.succeed(&d)
			d = next
		}
		s := &Service{pipelines: newPipelineRuns(nil)}
		w := &piping{globalVerbs: globalVerbs{StreamsOf(s)}, deployed: d, call: &Call{Fabric: f}}
		state, err := base64.StdEncoding.DecodeString(c.stored)
		if err == nil {
			w.plan, err = w.compile()
		}
		if err != nil {
			t.Fatal(err)
		}
		run, adopted, err := w.resumed(state)
		if err != nil || adopted != c.adopted || !adopted && !slices.Equal(run.State(), state) {
			t.Fatalf("%s: adopted %v, %v", name, adopted, err)
		}
		var got []string
		for _, row := range run.Do(&flow.Step{Events: []flow.Event{{Origin: 1, At: 1, Payload: []byte(`{"v":1}`)}, {Origin: 1, At: 1, Payload: []byte(`{"v":9}`)}}}).Rows {
			got = append(got, string(row.Text))
		}
		if want := `{"k":"low","n":3} {"k":"high","n":2}`; strings.Join(got, " ") != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

// TestStatesOfTheNextProgram hands a slice to a location that has the next deployment and still runs the one before: it must not drop the totals.
func TestStatesOfTheNextProgram(t *testing.T) {
	t.Parallel()
	const counts = "CREATE STREAM s (v LONG); INSERT INTO n SELECT count() AS n FROM s; "
	f := alone(t)
	if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: PipelinesCollection, Type: fabric.DocumentCollection, System: true}, nil); err != nil {
		t.Fatal(err)
	}
	next := deployed{name: "p", text: counts + "INSERT INTO sums SELECT sum(v) AS sum FROM s;", states: namedStates}
	if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, PipelinesCollection, "p", next.document())}}); err != nil {
		t.Fatal(err)
	}
	s := &Service{pipelines: newPipelineRuns(nil)}
	w := &piping{globalVerbs: globalVerbs{StreamsOf(s)}, deployed: deployed{name: "p", text: counts, states: namedStates}, call: &Call{Fabric: f}}
	later, err := next.compile()
	if err == nil {
		w.plan, err = w.compile()
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := w.resumed(later.New().State()); !errors.Is(err, streaming.ErrReplaced) {
		t.Errorf("it goes on with the old program: %v", err)
	}
}
