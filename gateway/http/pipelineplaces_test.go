package http

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

// TestPipelinesAtSomeLocations limits a pipeline, changes its program, and lets it run everywhere again.
func TestPipelinesAtSomeLocations(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	here := field(t, w.good(200, "GET", base+"/mesh", ""), "location").Str()
	const program = `"text":"CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;"`
	wants := func(answer value.Value, want string) {
		t.Helper()
		if got := field(t, answer, "result"); field(t, got, "locations").String() != want || field(t, got, "waits").Str() != "" {
			t.Errorf("want the locations %s: %s", want, got)
		}
	}
	w.bad(404, 102024, "PUT", base+"/pipelines/p", `{"locations":["nowhere"],`+program+`}`)
	wants(w.good(200, "PUT", base+"/pipelines/p", `{"locations":["`+here+`"],`+program+`}`), `["`+here+`"]`)
	wants(w.good(200, "PUT", base+"/pipelines/p", `{`+program+`}`), `["`+here+`"]`)
	w.bad(400, 10, "PUT", base+"/pipelines/p/locations", `{}`)
	wants(w.good(200, "PUT", base+"/pipelines/p/locations", `{"locations":[]}`), `[]`)
	app := w.good(200, "PUT", base+"/streamapps/p", `{"regions":["`+here+`","elsewhere"],"definition":"CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;"}`)
	if got := app.String(); !strings.Contains(got, `"regions":["`+here+`"]`) {
		t.Errorf("as a stream application: %s", got)
	}
	wants(w.good(200, "GET", base+"/pipelines/p", ""), `["`+here+`"]`)
}

// TestTrialsOfCollections gives a program that reads a collection a document, and a change of one.
func TestTrialsOfCollections(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const program = `"text":"CREATE SOURCE sales WITH (type = 'database') (sum LONG); INSERT INTO large SELECT sum FROM sales;"`
	got := w.good(200, "POST", base+"/pipelines/try", `{`+program+`,"messages":[{"value":{"sum":1}},{"value":{"type":"update","before":{"sum":1},"after":{"sum":2}}}]}`).String()
	if !strings.Contains(got, `{"sum":1}`) || !strings.Contains(got, `{"sum":2}`) {
		t.Error(got)
	}
}

func TestStopKeepsTheProgram(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const path, program, stop = base + "/pipelines/p", "CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;", `{"active":false}`
	w.bad(404, 30080, "PUT", path, stop)
	for _, request := range [][3]string{{"PUT", path, stop}, {"PATCH", base + "/streamapps/p/active?active=false", ""}} {
		if got := w.good(200, "PUT", path, `{"text":"`+program+`"}`); !field(t, got, "result.active").Bool() {
			t.Errorf("deployed: %s", got)
		}
		w.good(200, request[0], request[1], request[2])
		if got := w.good(200, "GET", path, ""); field(t, got, "result.active").Bool() || field(t, got, "result.text").Str() != program {
			t.Errorf("stopped by %s: %s", request[0], got)
		}
	}
	w.bad(400, 10, "PUT", path, `{"active":false,"locations":[]}`)
	w.bad(400, 10, "PUT", path, `{"active":true}`)
	w.bad(403, 11, "PUT", path, stop, w.caller("writer", `{"fabric":["read","write"]}`)...)
}
