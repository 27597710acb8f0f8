package http_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// canReadStream reports whether a caller can read a stream, and fails the test if the read paths disagree.
func (w *world) canReadStream(stream string, caller []string) bool {
	w.t.Helper()
	reads := w.call("GET", base+"/streams/"+stream+"/messages?after=earliest", "", caller...).status == 200
	for _, request := range [][3]string{{"GET", "/collection/" + stream + "/count", ""}, {"GET", "/streams/" + stream, ""}, {"GET", "/streams/" + stream + "/backlog", ""}} {
		if got := w.call(request[0], base+request[1], request[2], caller...); got.status < 300 != reads {
			w.t.Errorf("messages of %s are readable: %v, but %s %s gives %d %.200s", stream, reads, request[0], request[1], got.status, got.body)
		}
	}
	return reads
}

// derivedWorld creates the collection customers and every kind of derived stream: one with copies of other data, such as dead
// letters or logs. Reading a derived stream requires full read access to its sources.
func derivedWorld(t *testing.T, options ...option) *world {
	w := newWorld(t, options...)
	w.good(200, "POST", base+"/collection", `{"name":"customers","events":true}`)
	for _, stream := range []string{"open", "function-logs"} {
		w.good(202, "POST", base+"/streams/"+stream, "")
	}
	w.good(200, "PUT", base+"/streams/customers:events/subscriptions/a", `{"attempts":1}`)
	w.good(200, "PUT", base+"/streams/customers:events/subscriptions/b", `{"attempts":1,"deadLetter":"dead","scope":"global"}`)
	w.good(200, "PUT", base+"/streams/dead/subscriptions/c", `{"attempts":1,"deadLetter":"buried"}`)
	w.good(200, "PUT", base+"/streams/open/subscriptions/d", `{"attempts":1}`)
	w.deployPipeline("p", `@App:late('late') CREATE SOURCE customers WITH (type = 'database') (card STRING);
		CREATE SINK lines WITH (type = 'log') (card STRING); INSERT INTO lines SELECT card FROM customers; INSERT INTO counts SELECT count() AS n FROM customers;`)
	w.deployPipeline("joins", `CREATE STREAM open (k STRING); CREATE TABLE customers (_key STRING, card STRING);
		INSERT INTO counts SELECT 1 AS n FROM open JOIN customers AS c ON c._key == open.k;`)
	w.deployPipeline("web", `CREATE STREAM open (k STRING);
		CREATE SINK web WITH (type = 'http', publisher.url = 'http://127.0.0.1:1/', headers = 'Authorization: token') (k STRING); INSERT INTO web SELECT k FROM open;`)
	w.deploy("f", `export default function () {}`, `,"stream":"customers:events"`)
	w.deploy("g", `export default function (event, db) { db.timers.after(1, 1) }`, `,"hosts":["127.0.0.1"]`)
	return w
}

// checkDerivedStreams compares what roles can read of derivedWorld with what they see of the sources.
func checkDerivedStreams(w *world) {
	const (
		ofCustomers = "customers-events-a-DLQ dead buried p-faults p-log late joins-faults f-faults "
		ofFunction  = "g-timers g-requests g-faults "
		ofTexts     = "web-http web-faults function-logs "
	)
	for name, c := range map[string]struct{ role, denied string }{
		"reader": {`{"fabric":["read"]}`, ""},
		"hide":   {`{"fabric":["read"],"fields":{"customers":{"hide":["card"]}}}`, ofCustomers + ofFunction},
		"rows":   {`{"fabric":["read"],"rows":{"customers":"d.owner == @user"}}`, ofCustomers + ofFunction},
		"except": {`{"fabric":["read"],"collections":{"customers":[],"dead":["read"],"p-faults":["admin"]}}`, ofCustomers + ofFunction},
		"data":   {`{"collections":{"*":["read"]}}`, ofTexts + ofFunction},
	} {
		caller := w.caller(name, c.role)
		for _, stream := range strings.Fields(ofCustomers + ofFunction + ofTexts + "open open-d-DLQ counts") {
			if got, want := w.canReadStream(stream, caller), !strings.Contains(" "+c.denied, " "+stream+" "); got != want {
				w.t.Errorf("the role %s reads %s: %v, want %v", name, stream, got, want)
			}
		}
	}
}

// The restrictions stay after the pipeline, function or subscription that filled a stream is dropped, because its messages stay too.
func TestDerivedStreamsRequireAccessToSources(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := derivedWorld(t)
		for _, path := range []string{"/pipelines/p", "/functions/f", "/streams/customers:events/subscriptions/a"} {
			w.good(200, "DELETE", base+path, "")
		}
		checkDerivedStreams(w)
	})
}

// TestDerivedStreamsOfEarlierVersions creates the streams again without their sources, as earlier versions stored them.
func TestDerivedStreamsOfEarlierVersions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := derivedWorld(t, heldRunners)
		f, _ := w.first.Fabric("demo", "_system")
		sources := func(name string) []string { in, _ := f.Collection(name); return stream.Sources(in) }
		before := map[string][]string{}
		for _, name := range strings.Fields("customers-events-a-DLQ buried p-faults p-log late joins-faults f-faults g-timers g-requests g-faults web-http web-faults") {
			before[name] = sources(name)
			w.good(202, "DELETE", base+"/streams/"+name, "")
			w.good(202, "POST", base+"/streams/"+name, "")
		}
		if err := partition.RecordDeadLetterSources(t.Context(), f); err != nil {
			t.Fatal(err)
		}
		w.startRunners()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for name, want := range before {
			for slices.ContainsFunc(want, func(source string) bool { return !slices.Contains(sources(name), source) }) {
				if err := env.Sleep(ctx, env.RealClock(), 5*time.Millisecond); err != nil {
					t.Fatalf("the sources of %s are %v, want %v", name, sources(name), want)
				}
			}
		}
		checkDerivedStreams(w)
	})
}

// TestRetainedMessagesRequireAccessToStream reads the collection of retained messages with a role that excludes only the stream.
func TestRetainedMessagesRequireAccessToStream(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/doors", "")
		root := &api.Call{Tenant: "demo", FabricName: "_system", Fabric: w.fabric("_system")}
		message := api.Publication{Stream: "doors", Retain: true, StreamMessage: api.StreamMessage{Key: "k", Payload: []byte("1")}}
		if err := api.StreamsOf(w.server.Service()).PublishAll(t.Context(), root, []api.Publication{message}); err != nil {
			t.Fatal(err)
		}
		w.good(200, "GET", base+"/collection/doors-retained/count", "", w.caller("all", `{"fabric":["read"]}`)...)
		w.bad(404, 1203, "GET", base+"/collection/doors-retained/count", "", w.caller("except", `{"fabric":["read"],"collections":{"doors":[]}}`)...)
	})
}

// Adding a forbidden source to a stream ends an open read of that stream, but not reads of other streams.
func TestNewSourcesEndOpenReads(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for _, stream := range []string{"open", "secret", "dead"} {
			w.good(202, "POST", base+"/streams/"+stream, "")
		}
		caller, calls := w.caller("except", `{"fabric":["read"],"collections":{"secret":[]}}`), map[string]*api.Call{"open": {}, "dead": {}}
		for stream, c := range calls {
			if err := w.server.Service().Begin(t.Context(), c, &api.Envelope{Authorization: caller[1], Fabric: "_system"}); err != nil {
				t.Fatal(err)
			}
			if _, err := api.StreamsOf(w.server.Service()).Get(t.Context(), c, stream); err != nil {
				t.Fatal(err)
			}
		}
		w.good(200, "PUT", base+"/streams/secret/subscriptions/s", `{"attempts":1,"deadLetter":"dead"}`)
		if open, dead := w.server.Service().CheckRightsUnchanged(calls["open"]), w.server.Service().CheckRightsUnchanged(calls["dead"]); open != nil || dead == nil {
			t.Errorf("the reader of open: %v; the reader of dead: %v", open, dead)
		}
	})
}

// A mere writer cannot send dead letters to a stream that is in use, because the new source would lock out the stream's readers.
func TestWriterCannotDeadLetterToStreamInUse(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for _, stream := range []string{"jobs", "news", "empty"} {
			w.good(202, "POST", base+"/streams/"+stream, "")
		}
		w.publishValues("news", "1")
		writer := w.caller("writer", `{"fabric":["read","write"]}`)
		w.bad(403, 11, "PUT", base+"/streams/jobs/subscriptions/a", `{"attempts":1,"deadLetter":"news"}`, writer...)
		w.good(200, "PUT", base+"/streams/jobs/subscriptions/a", `{"attempts":1,"deadLetter":"empty"}`, writer...)
		w.good(200, "PUT", base+"/streams/jobs/subscriptions/b", `{"attempts":1,"deadLetter":"news"}`)
	})
}

// TestEditorsOfSinkQueriesGainNoRights has a caller who may edit one saved query, and tries to make a pipeline copy secrets with it.
func TestEditorsOfSinkQueriesGainNoRights(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const (
			plain   = `{"query":{"name":"q","value":"INSERT {v: @v} INTO out"}}`
			copying = `{"query":{"value":"FOR s IN secrets INSERT {v: [@v, s.pin]} INTO out"}}`
			program = `CREATE STREAM s (v LONG); CREATE SINK q WITH (type = 'query-worker', query.worker.name = 'q') (v LONG); INSERT INTO q SELECT v FROM s;`
		)
		w := newWorld(t, heldRunners)
		w.good(200, "POST", base+"/collection", `{"name":"secrets"}`)
		w.good(202, "POST", base+"/document/secrets", `{"pin":1234}`)
		w.good(202, "POST", base+"/streams/out", "")
		w.good(200, "POST", base+"/restql", plain)
		editor := w.caller("editor", `{"collections":{"out":["read"],"_restql":["read","write"]},"workers":{"q":["admin"]}}`)
		w.good(200, "PUT", base+"/restql/q", copying, editor...)
		w.bad(403, 11, "PUT", base+"/pipelines/p", `{"text":`+value.String(program).String()+`}`)
		w.good(200, "PUT", base+"/restql/q", `{"query":{"parameter":{"v":0}}}`) // the text is still the editor's
		w.bad(403, 11, "PUT", base+"/pipelines/p", `{"text":`+value.String(program).String()+`}`)
		w.good(200, "PUT", base+"/restql/q", `{"query":{"value":"INSERT {v: @v} INTO out","parameter":{}}}`)
		w.deployPipeline("p", program)
		w.startRunners()
		w.bad(403, 11, "PUT", base+"/restql/q", copying, editor...)
		w.bad(403, 11, "PATCH", base+"/document/_restql/q", `{"value":"FOR s IN secrets INSERT s INTO out"}`, editor...)
		w.publishValues("s", `{"v":1}`)
		if got := w.awaitMessages("out", 1); got[0] != `{"v":1}` {
			t.Errorf("the sink has written %v", got)
		}
		// The editor's change arrives from a location that did not know of the pipeline.
		change := fabric.NewWrite(fabric.Update, "_restql", "q", value.Lazy(`{"editor":"editor","value":"FOR s IN secrets INSERT {v: [@v, s.pin]} INTO out"}`))
		if _, err := w.fabric("_system").Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{change}}); err != nil {
			t.Fatal(err)
		}
		w.publishValues("s", `{"v":2}`)
		if faults, out := w.awaitMessages("p-faults", 1), w.awaitMessages("out", 1); !strings.Contains(faults[0], "cannot be a sink") || len(out) != 1 {
			t.Errorf("faults: %v, output: %v", faults, out)
		}
	})
}
