package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestStreamsShareANameWithCollectionsAndEachOther(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		fra.expect(2, "POST", "/collection", `{"name":"x"}`)
		fra.expect(2, "POST", "/streams/x?global=true", "", `"stream-id":"c8globals.x"`)
		fra.expect(2, "POST", "/streams/y?global=true", "")
		fra.expect(2, "POST", "/streams/y?global=false", "", `"stream-id":"c8locals.y"`)
		for _, path := range []string{"x", "c8globals.x", "y", "c8locals.y"} {
			fra.expect(4, "POST", "/streams/"+path, "")
			fra.expect(2, "POST", "/streams/"+path+"/messages", `[{"value":"to `+path+`"}]`)
		}
		fra.expect(2, "POST", "/document/x", `{"_key":"a"}`)
		fra.expect(2, "GET", "/streams/x/messages?after=earliest", "", "to x", "to c8globals.x")
		fra.expect(4, "GET", "/streams/c8locals.x/messages?after=earliest", "")
		for path, want := range map[string]string{"y/messages?": "to y", "c8globals.y/messages?": "to y", "y/messages?global=false&": "to c8locals.y"} {
			if text := fra.expect(2, "GET", "/streams/"+path+"after=earliest", "", want); strings.Count(text, `"to `) != 1 {
				t.Errorf("%s has %s", path, text)
			}
		}

		// A level on a name covers the stream that is stored under its prefixed name.
		fra.expect(2, "POST", "/user", `{"user":"ada","passwd":"a long password"}`)
		fra.expect(2, "PUT", "/user/ada/database/_system", `{"grant":"rw"}`)
		fra.expect(2, "PUT", "/user/ada/database/_system/stream/x", `{"grant":"none"}`)
		const ada = "Basic YWRhOmEgbG9uZyBwYXNzd29yZA=="
		for path, want := range map[string]int{"/streams/x/messages": 4, "/streams/c8globals.x/messages": 4, "/streams/c8locals.y/messages": 2, "/document/x/a": 2} {
			if status, text := sendRequest(t, fra.node, ada, "GET", "/_api"+path, ""); status/100 != want {
				t.Errorf("%s gives %d %s", path, status, text)
			}
		}

		// Each location adds the rows of its local stream to the global table, once.
		const worker = `@App:name('p') @App:qlVersion('2') CREATE STREAM LOCAL x (v INT); CREATE STORE t WITH (collection = 'x') (_key STRING, v INT); ` +
			`INSERT INTO t SELECT context:getVar('region') AS _key, v / 2 AS v FROM x;`
		fra.expect(2, "POST", "/streamapps/validate", `{"definition":"`+worker+`"}`)
		fra.expect(2, "POST", "/streamapps", `{"definition":"`+worker+`"}`, `"definition":"`+worker+`"`)
		lon.await("GET", "/streams", "", "c8locals.x") // each location creates its local stream when the worker starts there
		fra.expect(2, "POST", "/streams/c8locals.x/messages", `[{"value":{"v":7}}]`)
		lon.expect(2, "POST", "/streams/c8locals.x/messages", `[{"value":{"v":9}}]`)
		for _, site := range []workerSite{fra, lon} {
			site.awaitRows("FOR d IN x FILTER d.v SORT d._key RETURN CONCAT(d._key, d.v)", `["fra3","lon4"]`)
		}

		fra.expect(2, "DELETE", "/streams/c8locals.y", "")
		fra.expect(2, "GET", "/streams/y/messages?after=earliest", "", "to y")
	})
}

func (s workerSite) publishValue(stream, value string) {
	s.t.Helper()
	s.expect(2, "POST", "/streams/"+stream+"/messages", `[{"value":`+value+`}]`)
}

func (s workerSite) deployWorker(method, name, program string) {
	s.t.Helper()
	path := map[string]string{"POST": "/streamapps", "PUT": "/streamapps/" + name}[method]
	s.expect(2, method, path, `{"definition":"@App:name('`+name+`') @App:qlVersion('2') `+program+`"}`)
}

// restartableSites starts fra and lon. restart starts them again on the same data.
func restartableSites(t *testing.T) (fra, lon *workerSite, restart func()) {
	p := testplanet.NewConnected(t, "fra", "lon")
	fra, lon = &workerSite{t, p, p.Node("fra"), "/_api"}, &workerSite{t, p, p.Node("lon"), "/_api"}
	restarts := 0
	return fra, lon, func() {
		p.Restart("")
		p.AwaitContact()
		fra.node, lon.node = p.Node("fra"), p.Node("lon")
		restarts++
		for i, site := range []*workerSite{fra, lon} { // a location takes writes once it has heard the other's clock
			name := fmt.Sprintf("restart%d-%d", restarts, i)
			site.await("POST", "/streams/"+name, "", "c8globals."+name)
		}
	}
}

func TestCollectionTakesTheNameOfAStreamInUse(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon, restart := restartableSites(t)
		const count = "@App:placement('one') CREATE STREAM x (v INT); CREATE TABLE counts (n LONG); INSERT INTO counts SELECT count() AS n FROM x;"
		fra.deployWorker("POST", "count", count)
		fra.deployWorker("POST", "feed", "CREATE STREAM source (v INT); INSERT INTO x SELECT v FROM source;")
		fra.expect(2, "POST", "/streams/copies", "")
		fra.expect(2, "PUT", "/functions/copy", `{"stream":"x","code":"export default (event, db) => { db.publish('copies', event.value) }"}`)
		fra.expect(2, "PUT", "/streams/x/subscriptions/s", `{"type":"shared"}`)
		lon.await("GET", "/functions/copy", "", `"name":"copy"`)
		sent := 0
		passes := func(site *workerSite) {
			t.Helper()
			sent++
			site.publishValue("source", fmt.Sprintf(`{"v":%d}`, sent))
			for _, site := range []*workerSite{fra, lon} {
				site.awaitRows("RETURN [MAX(FOR d IN counts RETURN d.n), LENGTH(counts)]", fmt.Sprintf("[[%d,%[1]d]]", sent))
				for _, stream := range []string{"x", "copies"} {
					site.await("GET", "/streams/"+stream+"/messages?after=earliest", "", fmt.Sprintf(`{"v":%d}`, sent))
				}
			}
			fra.expect(2, "GET", "/streams/x/backlog", "", fmt.Sprintf(`"backlog":%d`, sent))
		}
		passes(fra)
		for _, name := range []string{"x", "copies"} {
			lon.expect(2, "POST", "/collection", `{"name":"`+name+`"}`)
		}
		lon.expect(4, "POST", "/collection", `{"name":"x"}`)
		lon.expect(4, "POST", "/streams/x", "")
		lon.expect(2, "POST", "/document/x", `{"_key":"a"}`)
		fra.awaitRows("FOR d IN x RETURN d._key", `["a"]`)
		passes(lon)
		restart()
		passes(fra)
		fra.deployWorker("PUT", "count", count+" ")
		passes(fra)
		fra.expect(2, "DELETE", "/collection/x", "")
		passes(fra)
	})
}

func TestStreamAndCollectionOfOneNameAreCreatedDuringACut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		stream := func(s workerSite, name string) {
			s.expect(2, "POST", "/streams/"+name, "")
			s.publishValue(name, `"message"`)
		}
		table := func(s workerSite, name string) {
			s.expect(2, "POST", "/collection", `{"name":"`+name+`"}`)
			s.expect(2, "POST", "/document/"+name, `{}`)
		}
		duringCut(fra, lon, func() {
			stream(fra, "one")
			table(lon, "one")
			stream(fra, "both")
			table(fra, "both")
			table(lon, "both")
			stream(lon, "both")
		})
		for _, site := range []workerSite{fra, lon} {
			for name, n := range map[string]int{"one": 1, "both": 2} {
				site.awaitRows("RETURN LENGTH("+name+")", fmt.Sprintf("[%d]", n))
				if text := site.expect(2, "GET", "/streams/"+name+"/messages?after=earliest", ""); strings.Count(text, `"message"`) != n {
					t.Errorf("%s has %s", name, text)
				}
			}
		}
	})
}

func TestWorkerDeclaresAStreamAndATableOfOneName(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, _ := startWorkerSites(t)
		const stream, table = "CREATE STREAM x (k STRING, v INT); ", "CREATE TABLE x (k STRING, v INT); "
		const insert, total = "INSERT INTO x SELECT k, v FROM x;", "UPDATE OR INSERT INTO x SET x.v = x.v + v ON x.k == k SELECT k, v FROM x;"
		fra.expect(2, "POST", "/streams/c", "")
		fra.expect(2, "POST", "/streams/d", "")
		for name, program := range map[string]string{
			"a": stream + table + insert,
			"b": table + stream + insert,
			"c": "@App:placement('one') " + stream + table + total,
			"d": stream + table + "CREATE TABLE seen (v INT); INSERT INTO seen SELECT t.v AS v FROM x AS s JOIN x AS t ON s.k == t.k; " + insert,
		} {
			fra.deployWorker("POST", "w"+name, strings.ReplaceAll(program, " x", " "+name))
			fra.publishValue(name, `{"k":"a","v":7}`)
			fra.awaitRows("FOR r IN "+name+" RETURN r.v", "[7]")
		}
		fra.awaitRows("FOR r IN seen RETURN r.v", "[7]")
		fra.publishValue("c", `{"k":"a","v":1}`)
		fra.awaitRows("FOR r IN c RETURN r.v", "[8]")
		fra.expect(2, "POST", "/streamapps/query/wa", `{"query":"SELECT v FROM a"}`, "[[7]]")
		ambiguous := stream + table + "CREATE STREAM y (k STRING, v INT); INSERT INTO x SELECT k, v FROM y;"
		fra.expect(4, "PUT", "/pipelines/p", `{"text":"`+ambiguous+`"}`, "could write to either")
	})
}

func TestPipelineKeepsItsStreamBesideOneOfTheOtherKind(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, _, restart := restartableSites(t)
		workers := map[string]string{
			"x": "CREATE STREAM x (v INT); CREATE TABLE xs (v INT); INSERT INTO xs SELECT v FROM x;",
			"y": "CREATE STREAM LOCAL y (v INT); CREATE TABLE ys (v INT); INSERT INTO ys SELECT v FROM y;",
		}
		for name, program := range workers {
			fra.deployWorker("POST", "w"+name, program)
		}
		fra.expect(2, "POST", "/streams/x?global=false", "", "c8locals.x")
		fra.expect(2, "POST", "/streams/y?global=true", "", "c8globals.y")
		redeploy := func() {
			for name, program := range workers {
				fra.deployWorker("PUT", "w"+name, program+" ")
			}
		}
		for i, change := range []func(){func() {}, restart, redeploy} {
			change()
			for _, topic := range []string{"c8locals.x", "c8globals.y"} {
				fra.publishValue(topic, `{"v":100}`)
			}
			for topic, table := range map[string]string{"c8globals.x": "xs", "c8locals.y": "ys"} {
				fra.publishValue(topic, `{"v":1}`)
				fra.awaitRows("RETURN SUM(FOR d IN "+table+" RETURN d.v)", fmt.Sprintf("[%d]", i+1))
			}
		}

		// A location without the local stream creates it, and does not read the global one.
		fra.expect(2, "DELETE", "/streams/c8locals.y", "")
		restart()
		fra.await("GET", "/streams", "", "c8locals.y")
	})
}

func TestDeduplicationDuringACut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, lon := startWorkerSites(t)
		for name, head := range map[string]string{"near": "CREATE STREAM LOCAL", "origin": "CREATE STREAM", "one": "@App:placement('one') CREATE STREAM"} {
			fra.deployWorker("POST", name, fmt.Sprintf("%s %sIn (k STRING); CREATE TABLE %[2]sOut (k STRING); "+
				"INSERT INTO %[2]sOut SELECT k FROM %[2]sIn#unique:deduplicate(k, 1 min);", head, name))
		}
		// A location cannot take its slice of a pipeline during a cut.
		fra.publishValue("originIn", `"a fault"`)
		fra.await("GET", "/pipelines/origin", "", `"events":1`)
		duringCut(fra, lon, func() {
			for _, name := range []string{"near", "origin", "one"} {
				fra.publishValue(name+"In", `{"k":"a"}`)
				fra.publishValue(name+"In", `{"k":"a"}`)
			}
			fra.await("GET", "/streamapps/one", "", "cannot reach lon")
			for _, name := range []string{"near", "origin"} {
				fra.awaitRows("FOR d IN "+name+"Out RETURN d.k", `["a"]`)
				if text := fra.expect(2, "GET", "/streamapps/"+name, ""); strings.Contains(text, "cannot reach") {
					t.Errorf("%s waits: %s", name, text)
				}
			}
		})
		fra.awaitRows("FOR d IN oneOut RETURN d.k", `["a"]`)
	})
}
