package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// workerSite sends requests about pipelines, functions and saved queries to one fabric at one location.
type workerSite struct {
	t      *testing.T
	planet *testplanet.Planet
	node   *node.Node
	base   string
}

func startWorkerSites(t *testing.T) (fra, lon workerSite) {
	p := testplanet.NewConnected(t, "fra", "lon")
	return workerSite{t, p, p.Node("fra"), "/_api"}, workerSite{t, p, p.Node("lon"), "/_api"}
}

// expect checks the status class (2 for success) and parts of a reply.
func (s workerSite) expect(class int, method, path, body string, parts ...string) string {
	s.t.Helper()
	status, text := sendRequest(s.t, s.node, "apikey "+key, method, s.base+path, body)
	for _, part := range append(parts, "") {
		if status/100 != class || !strings.Contains(text, part) {
			s.t.Errorf("%s %s %s: got %d %s, want %dxx with %s", method, path, body, status, text, class, part)
			break
		}
	}
	return text
}

func (s workerSite) await(method, path, body, part string) {
	s.t.Helper()
	var text string
	defer func() {
		if !strings.Contains(text, part) {
			s.t.Logf("the last reply is %s", text)
		}
	}()
	testplanet.Await(s.t, path+" has "+part, func() bool {
		_, text = sendRequest(s.t, s.node, "apikey "+key, method, s.base+path, body)
		return strings.Contains(text, part)
	})
}

func (s workerSite) awaitRows(query, rows string) {
	s.t.Helper()
	s.await("POST", "/cursor", fmt.Sprintf(`{"query":%q}`, query), `"result":`+rows)
}

func (s workerSite) deploy(name, program string) {
	s.t.Helper()
	s.expect(2, "PUT", "/pipelines/"+name, `{"text":`+value.String(program).String()+`}`)
}

// duringCut runs changes between locations that have all earlier commits, and waits until they have merged.
func duringCut(fra, lon workerSite, changes func()) {
	exchange := func(name string) {
		fra.expect(2, "POST", "/collection", `{"name":"fra`+name+`"}`)
		lon.expect(2, "POST", "/collection", `{"name":"lon`+name+`"}`)
		fra.await("GET", "/collection", "", "lon"+name)
		lon.await("GET", "/collection", "", "fra"+name)
	}
	exchange("Before")
	heal := fra.planet.Cut("fra", "lon")
	changes()
	heal()
	exchange("After")
}

const (
	copyProgram = "CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;"
	addSink     = "CREATE SINK q WITH (type = 'query-worker', query.worker.name = 'add') (x LONG); INSERT INTO q SELECT x FROM s;"
	addQuery    = `{"query":{"name":"add","value":"INSERT {x: @x} INTO done"}}`
)

func TestWorkerMembersOfStreamAppsActOrAreRefused(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, _ := startWorkerSites(t)
		app := func(members string) string {
			return `{` + members + `"definition":"@App:name('p') ` + copyProgram + `"}`
		}
		for members, part := range map[string]string{`"regions":["frra"],`: "frra", `"regions":["fra","frra"],`: "frra", `"regions":7,`: "regions",
			`"isActive":"no",`: "isActive", `"name":"other",`: "other"} {
			fra.expect(4, "POST", "/streamapps/validate", app(members), part)
			fra.expect(4, "POST", "/streamapps", app(members), part)
			fra.expect(4, "PUT", "/streamapps/p", app(members), part)
		}
		fra.expect(4, "GET", "/streamapps/p", "")
		fra.expect(2, "POST", "/streamapps", app(`"isActive":false,"regions":["lon"],`), `"isActive":false`, `"regions":["lon"]`)
		fra.expect(2, "PUT", "/streamapps/p", app(""), `"isActive":false`, `"regions":["lon"]`)
		fra.expect(2, "PUT", "/streamapps/p", app(`"isActive":true,"name":"p","regions":[],`), `"isActive":true`, `"regions":["fra","lon"]`)
		fra.expect(2, "PUT", "/streamapps/p", app(`"regions":"fra",`), `"isActive":true`, `"regions":["fra"]`)
		fra.expect(2, "PATCH", "/streamapps/p/active", `{"active":false}`, `"isActive":false`)
	})
}

func TestWorkerDropWinsOverLaterChange(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		changes := map[string]string{"/pipelines/resumed": `{"active":true}`, "/pipelines/deployed": `{"text":"` + copyProgram + ` "}`, "/functions/f": `{"code":"export default () => 2"}`}
		const first = `{"active":false,"text":"` + copyProgram + `"}`
		fra.expect(2, "PUT", "/pipelines/resumed", first)
		fra.expect(2, "PUT", "/pipelines/deployed", first)
		fra.expect(2, "PUT", "/functions/f", `{"code":"export default () => 1"}`)
		duringCut(fra, lon, func() {
			for path, body := range changes {
				fra.expect(2, "DELETE", path, "")
				lon.expect(2, "PUT", path, body)
			}
		})
		for path := range changes {
			fra.expect(4, "GET", path, "")
			lon.expect(4, "GET", path, "")
		}
		lon.expect(2, "GET", "/functions", "", `"result":[]`)
		fra.expect(2, "PUT", "/functions/f", changes["/functions/f"])
		fra.expect(2, "POST", "/functions/f/call", "", "2")
		fra.deploy("resumed", copyProgram)
		fra.expect(2, "POST", "/streams/s/messages", `[{"value":{"x":1}}]`)
		lon.await("GET", "/pipelines/resumed", "", `"rows":1`)
	})
}

// lon adds a sink, whose rows it can queue but not send during the cut. The later deployment at fra has no sink.
func TestWorkerSinkOfLosingDeploymentGetsItsRows(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		const count = "CREATE STREAM s (x LONG); CREATE TABLE counts (n LONG); INSERT INTO counts SELECT count() AS n FROM s;"
		fra.expect(2, "POST", "/collection", `{"name":"done"}`)
		fra.expect(2, "POST", "/restql", addQuery)
		fra.deploy("p", count)
		lon.await("GET", "/pipelines/p", "", "counts")
		lon.expect(2, "POST", "/streams/s/messages", `[{"value":{"x":1}}]`)
		lon.awaitRows("FOR c IN counts RETURN c.n", "[1]")
		duringCut(fra, lon, func() {
			lon.deploy("p", count+addSink)
			lon.expect(2, "POST", "/streams/s/messages", `[{"value":{"x":2}}]`)
			lon.await("GET", "/pipelines/p", "", `"rows":3`)
			fra.deploy("p", count+" -- later")
		})
		lon.expect(2, "GET", "/pipelines/p", "", "-- later")
		fra.awaitRows("FOR d IN done RETURN d.x", "[2]")
		lon.expect(2, "POST", "/streams/s/messages", `[{"value":{"x":3}}]`)
		lon.awaitRows("FOR c IN counts SORT c.n RETURN c.n", "[1,2,3]")
	})
}

func TestWorkerDefinitionsMergeWhole(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		version := func(n int) string { return fmt.Sprintf(`{"code":"export default () => 'v%d'"}`, n) }
		fra.deploy("p", copyProgram)
		fra.expect(2, "POST", "/restql", `{"query":{"name":"q","value":"RETURN @a","parameter":{"a":1}}}`)
		oldest, _ := value.Lazy(fra.expect(2, "PUT", "/functions/f", version(0))).At(value.Path{"result", "version"})
		for n := 1; n < 10; n++ {
			fra.expect(2, "PUT", "/functions/f", version(n))
		}
		duringCut(fra, lon, func() {
			fra.deploy("p", "CREATE STREAM other (x LONG); INSERT INTO out SELECT x FROM other;"+copyProgram)
			fra.expect(2, "PUT", "/pipelines/p/locations", `{"locations":["fra"]}`)
			fra.expect(2, "PUT", "/restql/q", `{"query":{"value":"RETURN @b","parameter":{"b":2}}}`)
			fra.expect(2, "PUT", "/functions/f", version(10)) // prunes the oldest version
			lon.deploy("p", copyProgram)
			lon.expect(2, "PUT", "/restql/q", `{"query":{"value":"RETURN @a + 10"}}`)
			lon.expect(2, "POST", "/functions/f/rollback", `{"version":`+oldest.String()+`}`)
		})
		for _, s := range []workerSite{fra, lon} {
			s.expect(2, "GET", "/pipelines/p", "", `"text":"`+copyProgram+`"`, `"locations":["fra"]`)
			s.expect(2, "POST", "/restql/execute/q", "{}", `"result":[11]`)
			s.expect(2, "POST", "/functions/f/call", "", "v0")
		}
	})
}

// fra removes the trigger, and the later deployment at lon keeps it.
func TestWorkerTriggerKeepsItsPositionThroughConcurrentDeployments(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		const code = `"code":"export default (e, db) => db.insert('done', e.value)"`
		fra.expect(2, "POST", "/collection", `{"name":"done"}`)
		fra.expect(2, "POST", "/streams/s", "")
		fra.expect(2, "PUT", "/functions/f", `{"stream":"s",`+code+`}`)
		fra.expect(2, "POST", "/streams/s/messages", `[{"value":{"x":1}}]`)
		lon.awaitRows("FOR d IN done RETURN d.x", "[1]")
		duringCut(fra, lon, func() {
			fra.expect(2, "PUT", "/functions/f", `{`+code+`}`)
			lon.expect(2, "PUT", "/functions/f", `{"stream":"s","attempts":2,`+code+`}`)
		})
		fra.expect(2, "POST", "/streams/s/messages", `[{"value":{"x":2}}]`)
		fra.awaitRows("FOR d IN done SORT d.x RETURN d.x", "[1,2]")
	})
}

// lon stores the later version, but cannot create its subscription.
func TestWorkerTriggerAddedOnBothSidesHandlesMessagesOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		const code = `"code":"export default (e, db) => db.insert('done', e.value)"`
		fra.expect(2, "POST", "/collection", `{"name":"done"}`)
		fra.expect(2, "POST", "/streams/s", "")
		fra.expect(2, "PUT", "/functions/f", `{`+code+`}`)
		duringCut(fra, lon, func() {
			fra.expect(2, "PUT", "/functions/f", `{"stream":"s",`+code+`}`)
			lon.expect(5, "PUT", "/functions/f", `{"stream":"s","attempts":2,`+code+`}`)
			fra.expect(2, "POST", "/streams/s/messages", `[{"value":{"x":1}}]`)
			fra.awaitRows("FOR d IN done RETURN d.x", "[1]")
		})
		fra.expect(2, "POST", "/streams/s/messages", `[{"value":{"x":2}}]`)
		fra.awaitRows("FOR d IN done SORT d.x RETURN d.x", "[1,2]")
	})
}

func TestWorkerDeploymentWarnsWhereStrictMatters(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, _ := startWorkerSites(t)
		for code, warned := range map[string]bool{"async () => 1": true, "e => e.toLocaleString('de')": true, "e => e.localeCompare(String(1), 'de')": true,
			"e => [e.toLocaleString(), e.localeCompare(e), 1]": false} {
			for _, strict := range []bool{false, true} {
				reply := fra.expect(2, "PUT", "/functions/f", fmt.Sprintf(`{"strict":%t,"code":"export default %s"}`, strict, code))
				if strings.Contains(reply, "is not strict") != (warned && !strict) {
					t.Errorf("%s with strict %t: %s", code, strict, reply)
				}
			}
		}
	})
}

func TestWorkerStateSurvivesLosingDeploymentWithOtherInputs(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		const count = "CREATE STREAM %[1]s (x LONG); CREATE TABLE counts (n LONG); INSERT INTO counts SELECT count() AS n FROM %[1]s;"
		publish := func(want string) {
			fra.expect(2, "POST", "/streams/s/messages", `[{"value":{"x":1}}]`)
			lon.awaitRows("FOR c IN counts SORT c.n RETURN c.n", want)
		}
		fra.deploy("p", fmt.Sprintf(count, "s"))
		publish("[1]")
		duringCut(fra, lon, func() {
			fra.deploy("p", fmt.Sprintf(count, "other"))
			lon.deploy("p", fmt.Sprintf(count, "s"))
		})
		publish("[1,2]")
		lon.await("GET", "/streams/other/subscriptions", "", `"result":[]`)
		lon.deploy("p", fmt.Sprintf(count, "other"))
		lon.deploy("p", fmt.Sprintf(count, "s")+" -- afresh") // the abandoned subscription may still exist
		fra.await("GET", "/pipelines/p", "", "afresh")
		publish("[1,1,2]")
	})
}

func TestWorkerSecondDropWinsOverStaleDeployment(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		const body = `{"code":"export default () => 1"}`
		fra.expect(2, "PUT", "/functions/f", body)
		duringCut(fra, lon, func() {
			fra.expect(2, "DELETE", "/functions/f", "")
			fra.expect(2, "PUT", "/functions/f", body)
			fra.expect(2, "DELETE", "/functions/f", "")
			lon.expect(2, "PUT", "/functions/f", `{"code":"export default () => 2"}`)
		})
		fra.expect(4, "GET", "/functions/f", "")
		lon.expect(4, "GET", "/functions/f", "")
	})
}
