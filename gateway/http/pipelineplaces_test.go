package http_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// TestPipelinesAtSomeLocations restricts a pipeline to one location, redeploys it, and then lifts the restriction.
func TestPipelinesAtSomeLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		location := field(t, w.good(200, "GET", base+"/mesh", ""), "location").Str()
		const program = `"text":"CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;"`
		expectLocations := func(answer value.Value, want string) {
			t.Helper()
			if got := field(t, answer, "result"); field(t, got, "locations").String() != want || field(t, got, "waits").Str() != "" {
				t.Errorf("want the locations %s: %s", want, got)
			}
		}
		w.bad(404, 102024, "PUT", base+"/pipelines/p", `{"locations":["nowhere"],`+program+`}`)
		expectLocations(w.good(200, "PUT", base+"/pipelines/p", `{"locations":["`+location+`"],`+program+`}`), `["`+location+`"]`)
		expectLocations(w.good(200, "PUT", base+"/pipelines/p", `{`+program+`}`), `["`+location+`"]`)
		w.bad(400, 10, "PUT", base+"/pipelines/p/locations", `{}`)
		expectLocations(w.good(200, "PUT", base+"/pipelines/p/locations", `{"locations":[]}`), `[]`)
		app := w.good(200, "PUT", base+"/streamapps/p", `{"regions":["`+location+`"],"definition":"CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;"}`)
		if got := app.String(); !strings.Contains(got, `"regions":["`+location+`"]`) {
			t.Errorf("as a stream application: %s", got)
		}
		expectLocations(w.good(200, "GET", base+"/pipelines/p", ""), `["`+location+`"]`)
	})
}

// TestPipelineDryRunWithCollectionSource dry-runs a pipeline whose source is a collection. The input can be a plain document or a change event.
func TestPipelineDryRunWithCollectionSource(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const program = `"text":"CREATE SOURCE sales WITH (type = 'database') (sum LONG); INSERT INTO large SELECT sum FROM sales;"`
		got := w.good(200, "POST", base+"/pipelines/try", `{`+program+`,"messages":[{"value":{"sum":1}},{"value":{"type":"update","before":{"sum":1},"after":{"sum":2}}}]}`).String()
		if !strings.Contains(got, `{"sum":1}`) || !strings.Contains(got, `{"sum":2}`) {
			t.Error(got)
		}
	})
}

func TestStopKeepsTheProgram(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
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
			w.good(200, request[0], strings.Replace(request[1], "false", "true", 1), strings.Replace(request[2], "false", "true", 1))
			if got := w.good(200, "GET", path, ""); !field(t, got, "result.active").Bool() || field(t, got, "result.text").Str() != program {
				t.Errorf("resumed by %s: %s", request[0], got)
			}
		}
		w.bad(400, 10, "PUT", path, `{"active":false,"locations":[]}`)
		w.bad(400, 10, "PUT", path, `{"active":true,"locations":[]}`)
		w.bad(400, 10, "PUT", path, `{"active":null}`)
		w.bad(400, 10, "PUT", path, `{"restart":true}`)
		w.bad(404, 30080, "PUT", path+"2", `{"active":true}`)
		writer := w.caller("writer", `{"fabric":["read","write"]}`)
		w.bad(403, 11, "PUT", path, stop, writer...)
		w.bad(403, 11, "PUT", path, `{"active":true}`, writer...)
	})
}

func TestResumeRacesWithDeployAndDrop(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const path, program = base + "/pipelines/p", "CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;"
		race := func(method, body string) {
			w.good(200, "PUT", path, `{"active":false,"text":"`+program+`"}`)
			var resumes sync.WaitGroup
			defer resumes.Wait()
			for range 3 {
				resumes.Go(func() {
					if a := w.call("PATCH", base+"/streamapps/p/active", ""); a.status != 200 && method != "DELETE" {
						t.Errorf("resume: %s", a.body)
					}
				})
			}
			w.good(200, method, path, body)
		}
		for range 20 {
			race("PUT", `{"text":"`+program+` -- newer"}`)
			if got := w.good(200, "GET", path, ""); field(t, got, "result.text").Str() == program {
				t.Fatalf("the deployment is reverted: %s", got)
			}
			race("DELETE", "")
			w.bad(404, 30080, "GET", path, "")
			if got := w.good(200, "GET", base+"/streams/s/subscriptions", ""); len(field(t, got, "result").Items()) > 0 {
				t.Fatalf("the dropped pipeline has a subscription: %s", got)
			}
		}
	})
}

func TestDeployRacesWithDrop(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const path, body = base + "/pipelines/p", `{"active":false,"text":"CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;"}`
		for range 50 {
			w.good(200, "PUT", path, body)
			var drop sync.WaitGroup
			drop.Go(func() { w.call("DELETE", path, "") })
			w.call("PUT", path, body)
			drop.Wait()
			exists, subscriptions := w.call("GET", path, "").status == 200, w.good(200, "GET", base+"/streams/s/subscriptions", "")
			if exists != (len(field(t, subscriptions, "result").Items()) == 1) {
				t.Fatalf("the pipeline exists: %v, but the subscriptions are %s", exists, subscriptions)
			}
		}
	})
}

func TestResumeChecksLikeADeployment(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const sink = `CREATE SINK out WITH (type = 'http', publisher.url = 'https://example.invalid/', `
		for name, declaration := range map[string]string{
			"header": sink + `headers = 'Host: x') (x LONG);`,
			"secret": sink + `sign.secret = 'MISSING') (x LONG);`,
			"script": `CREATE FUNCTION f[javascript] RETURN LONG { return 1 +; };`,
		} {
			path, text := base+"/pipelines/"+name, `"text":"CREATE STREAM s (x LONG); `+declaration+` INSERT INTO out SELECT x FROM s;"`
			w.good(200, "PUT", path, `{"active":false,`+text+`}`)
			want, got := w.call("PUT", path, `{`+text+`}`), w.call("PUT", path, `{"active":true}`)
			if got.status == 200 || got.body != want.body {
				t.Errorf("%s: got %s, want %s", name, got.body, want.body)
			}
		}
	})
}

func TestResumeStartsInARecreatedInput(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "PUT", base+"/pipelines/p", `{"active":false,"text":"CREATE STREAM a (n LONG); CREATE STREAM b (n LONG); INSERT INTO c SELECT n FROM a; INSERT INTO c SELECT n FROM b;"}`)
		starts := func() string {
			d, err := pipelinerunner.Find(w.fabric("_system"), "p")
			if err != nil {
				t.Fatal(err)
			}
			return field(t, d.Document(), "starts").Str()
		}
		before := starts()
		w.good(202, "DELETE", base+"/streams/b?force=true", "")
		w.good(200, "PATCH", base+"/streamapps/p/active", "")
		if starts() == before {
			t.Error("the start position still refers to the dropped stream")
		}
	})
}
