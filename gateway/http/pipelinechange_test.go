package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// TestPipelineKeepsSubscriptionWhenInputsChange removes the first of a pipeline's two inputs, and then makes it the only input. That
// stream must have the pipeline's subscription throughout.
func TestPipelineKeepsSubscriptionWhenInputsChange(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for _, streams := range []string{"ab", "b", "a"} {
			text := ""
			for _, s := range strings.Split(streams, "") {
				text += "CREATE STREAM " + s + " (x LONG); INSERT INTO out SELECT x FROM " + s + "; "
			}
			w.good(200, "PUT", base+"/pipelines/p", `{"text":`+value.String(text).String()+`}`)
			if got := w.good(200, "GET", base+"/streams/a/subscriptions", "").String(); !strings.Contains(got, `"pipeline-p"`) {
				t.Errorf("with the streams %q it has no subscription: %s", streams, got)
			}
		}
	})
}

// The dry run of a pipeline cannot join with system collections.
func TestPipelineDryRunCannotReadSystemCollections(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for _, table := range []string{"_users", "_pipelines", "_fabrics"} {
			program := value.String("CREATE STREAM s (k STRING); CREATE TABLE t (_key STRING, text STRING) WITH (collection = '" + table + "');" +
				"INSERT INTO out SELECT s.k AS k, t.text AS text FROM s LEFT JOIN t ON s.k == t._key;").String()
			got := w.call("POST", base+"/pipelines/try", `{"text":`+program+`,"messages":[{"value":{"k":"root"}}]}`)
			if got.status != 400 || !strings.Contains(got.body, "is a system collection") {
				t.Errorf("%s: %d %s", table, got.status, got.body)
			}
		}
	})
}

// TestPipelineCannotReadItsOwnFaults checks that a pipeline cannot read its own dead-letter stream, which could loop forever.
func TestPipelineCannotReadItsOwnFaults(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const program = `{"text":"CREATE STREAM faults (error LONG) WITH (stream = 'p-faults'); INSERT INTO out SELECT error FROM faults;"}`
		if got := w.call("PUT", base+"/pipelines/p", program); got.status != 400 || !strings.Contains(got.body, "with another pipeline") {
			t.Errorf("%d %s", got.status, got.body)
		}
		w.good(200, "PUT", base+"/pipelines/q", program)
	})
}

// TestJoinsByFieldsWithAndWithoutIndex dry-runs a join over both stored documents and documents that the request supplies.
func TestJoinsByFieldsWithAndWithoutIndex(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"rooms"}`)
		w.good(202, "POST", base+"/document/rooms", `[{"_key":"a","machine":"press","hall":1},{"_key":"b","machine":"press","hall":2},{"_key":"c","machine":"saw","hall":3}]`)
		program := value.String(`CREATE STREAM s (m STRING); CREATE TABLE rooms (machine STRING, hall LONG); INSERT INTO out SELECT r._key AS room, hall FROM s JOIN rooms AS r ON r.machine == s.m;`).String()
		for _, index := range []bool{false, true} {
			if index {
				w.good(201, "POST", base+"/index/persistent?collection=rooms", `{"fields":["machine"]}`)
			}
			got := w.good(200, "POST", base+"/pipelines/try", `{"text":`+program+`,"messages":[{"value":{"m":"press"}}],"documents":{"rooms":[{"_key":"b","machine":"saw"},{"_key":"d","machine":"press","hall":4}]}}`).String()
			if strings.Count(got, `"into"`) != 2 || !strings.Contains(got, `{"hall":1,"room":"a"}`) || !strings.Contains(got, `{"hall":4,"room":"d"}`) {
				t.Errorf("with an index %v: %s", index, got)
			}
		}
	})
}

// TestPipelineDryRunStopsAtDeadline checks that a dry run stops at the request's deadline.
func TestPipelineDryRunStopsAtDeadline(t *testing.T) {
	t.Parallel() // in real time, because its deadline must pass while the trial computes
	w := newWorld(t)
	got := w.call("POST", base+"/pipelines/try", `{"text":"CREATE STREAM s (k LONG); INSERT INTO o SELECT k FROM s;","messages":[{"value":{"k":1}}]}`, "Selvedge-Deadline", "1ns")
	if got.status != 504 || !strings.Contains(got.body, "trial took too long") {
		t.Errorf("%d %s", got.status, got.body)
	}
}

// TestPipelineWarnsOfMisspelledInput expects a warning when the name of a new input looks like a misspelling of an existing stream.
func TestPipelineWarnsOfMisspelledInput(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/readings", "")
		const program = `{"text":"CREATE STREAM readngs (x LONG); INSERT INTO out SELECT x FROM readngs;"}`
		const warning = "the stream readngs is new and empty: did you mean readings?"
		for _, request := range [][2]string{{"POST", "/pipelines/try"}, {"PUT", "/pipelines/p"}} {
			if got := w.good(200, request[0], base+request[1], program).String(); !strings.Contains(got, warning) {
				t.Errorf("%s %s: %s", request[0], request[1], got)
			}
		}
		if got := w.good(200, "PUT", base+"/pipelines/p", program).String(); strings.Contains(got, warning) {
			t.Errorf("again: %s", got)
		}
	})
}

// deployPipeline deploys a program.
func (w *world) deployPipeline(name, program string) {
	w.t.Helper()
	w.good(200, "PUT", base+"/pipelines/"+name, `{"text":`+value.String(program).String()+`}`)
}

// publishValues publishes JSON values in one batch, so that a pipeline handles them in one transaction.
func (w *world) publishValues(stream string, values ...string) {
	w.t.Helper()
	w.good(202, "POST", base+"/streams/"+stream+"/messages", `[{"value":`+strings.Join(values, `},{"value":`)+`}]`)
}

// TestOnlyAdministratorsPublishToOutboxes publishes to the stream whose messages run a saved query with all rights.
func TestOnlyAdministratorsPublishToOutboxes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.deployPipeline("p", `CREATE STREAM s (n LONG); CREATE SINK more WITH (type = 'query-worker', query.worker.name = 'more') (n LONG); INSERT INTO more SELECT n FROM s;`)
		writer := w.caller("writer", `{"fabric":["read","write"]}`)
		w.bad(403, 11, "POST", base+"/streams/p-http/messages", `[{"value":{"worker":"more","parameters":{"n":100}}}]`, writer...)
		w.good(202, "POST", base+"/streams/own-http", "")
		w.good(202, "POST", base+"/streams/own-http/messages", `[{"value":1}]`, writer...)
	})
}
