package http

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

// deployPipeline deploys a program.
func (w *world) deployPipeline(name, program string) {
	w.t.Helper()
	w.good(200, "PUT", base+"/pipelines/"+name, `{"text":`+value.String(program).String()+`}`)
}

// publishValues publishes JSON values in one batch, so that a pipeline handles them in one step.
func (w *world) publishValues(stream string, values ...string) {
	w.t.Helper()
	w.good(202, "POST", base+"/streams/"+stream+"/messages", `[{"value":`+strings.Join(values, `},{"value":`)+`}]`)
}

// queryResult gives the result of a query as JSON.
func (w *world) queryResult(text string) string {
	w.t.Helper()
	return field(w.t, w.good(201, "POST", base+"/cursor", `{"query":`+value.String(text).String()+`}`), "result").String()
}

// TestPipelinesSkipRefusedRows writes rows of which a collection refuses some. Each of those is one fault, and the others arrive once and in order.
func TestPipelinesSkipRefusedRows(t *testing.T) {
	t.Parallel()
	const (
		insert = `INSERT INTO t SELECT k AS _key, v FROM s;`
		add    = `UPDATE t SET v = t.v + by ON t._key == k SELECT k, v AS by FROM s;`
		remove = `DELETE t ON t._key == k SELECT k FROM s;`
	)
	for name, c := range map[string]struct {
		collection, stored, statement string
		rows                          []string // key and value
		want, fault                   string
		faults                        int
	}{
		"unique": {`"invariants":{"unique":[["v"]]}`, `{"_key":"z","v":9}`, insert, []string{"a 1", "b 1", "c 2", "d 9", "a 3", "e 1"}, `["a3","c2","e1","z9"]`, "unique", 2},
		"check":  {`"invariants":{"check":["v > 0"]}`, "", insert, []string{"a 1", "b -1", "a -2", "c 2"}, `["a1","c2"]`, "check(v > 0)", 2},
		"reference": {`"invariants":{"reference":{"v":"parents"}}`, "", insert, []string{`a "p"`, `b "none"`, `c "p"`},
			`["ap","cp"]`, "does not exist", 1},
		"referenced": {`"waitForSync":true`, `[{"_key":"a","v":1},{"_key":"b","v":2},{"_key":"c","v":3}]`, remove, []string{"a 0", "b 0", "c 0"}, `["b2"]`, "refer to it", 1},
		"increasing": {`"invariants":{"increasing":["v"]}`, "", insert, []string{"a 5", "a 9", "a 7", "b 1"}, `["a9","b1"]`, "takes only more", 1},
		"counter": {`"crdt":{"v":{"type":"counter","min":0}}`, `{"_key":"a","v":2}`, add, []string{"a -1", "a -1", "a -1", "a -1", "a 1"},
			`["a1"]`, "would go below", 2},
		"strong": {`"strong":true,"invariants":{"check":["v >= 0"]}`, `{"_key":"a","v":2}`, add, []string{"a -3", "a -1"}, `["a1"]`, "check(v >= 0)", 1},
		"schema": {`"schema":{"rule":{"properties":{"v":{"minimum":0}}}}`, `{"_key":"a","v":2}`, add, []string{"a -3", "a -1"}, `["a1"]`, "minimum", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.settles.Store(true)
			w.good(200, "POST", base+"/collection", `{"name":"parents"}`)
			w.good(202, "POST", base+"/document/parents", `{"_key":"p"}`)
			w.good(200, "POST", base+"/collection", `{"name":"t",`+c.collection+`}`)
			if c.stored != "" {
				w.queryResult(`FOR d IN FLATTEN([` + c.stored + `]) INSERT d INTO t`)
			}
			if name == "referenced" {
				w.good(200, "POST", base+"/collection", `{"name":"children","invariants":{"reference":{"of":"t"}}}`)
				w.queryResult(`INSERT {of: "b"} INTO children`)
			}
			kind := map[bool]string{true: "STRING", false: "LONG"}[name == "reference"]
			w.deployPipeline("p", fmt.Sprintf(`@App:placement('one') CREATE STREAM s (k STRING, v %[1]s); CREATE TABLE t (_key STRING, v %[1]s); %s INSERT INTO seen SELECT k FROM s;`, kind, c.statement))
			runPipelines(w)
			var rows []string
			for _, row := range c.rows {
				key, v, _ := strings.Cut(row, " ")
				rows = append(rows, fmt.Sprintf(`{"k":%q,"v":%s}`, key, v))
			}
			w.publishValues("s", rows...)
			if seen := w.messages("seen", len(rows)); len(seen) != len(rows) {
				t.Errorf("the other output has %v", seen)
			}
			if got := w.queryResult(`FOR d IN t SORT d._key RETURN CONCAT(d._key, d.v)`); got != c.want {
				t.Errorf("the collection has %s, want %s", got, c.want)
			}
			faults := w.messages("p-faults", c.faults)
			for _, fault := range faults {
				if len(faults) != c.faults || !strings.Contains(fault, c.fault) || !strings.Contains(fault, `"collection":"t"`) {
					t.Errorf("one of %d faults: %s", len(faults), fault)
				}
			}
			if counted, _ := field(t, w.good(200, "GET", base+"/pipelines/p", ""), "result.faults").Int64(); int(counted) != c.faults {
				t.Errorf("%d faults are counted, want %d", counted, c.faults)
			}
		})
	}
}

// TestPipelinesSkipOversizedRows makes a message and a document that are too large to be stored, even inside a fault.
func TestPipelinesSkipOversizedRows(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.deployPipeline("p", `CREATE STREAM s (n LONG); CREATE TABLE t (text STRING);
		INSERT INTO t SELECT str:repeat('x', n) AS text FROM s; INSERT INTO out SELECT str:repeat('x', n) AS text FROM s;`)
	runPipelines(w)
	w.publishValues("s", `{"n":4200000}`, `{"n":1}`)
	if got := w.messages("out", 1); len(got) != 1 || got[0] != `{"text":"x"}` {
		t.Errorf("%d messages: %.100s", len(got), got[0])
	}
	for _, fault := range w.messages("p-faults", 2) {
		if !strings.Contains(fault, "at most 4194304") {
			t.Errorf("%.200s", fault)
		}
	}
}

// TestQuerySinksSkipRefusedRows has a saved query insert one value of a unique key twice.
func TestQuerySinksSkipRefusedRows(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.settles.Store(true)
	w.good(200, "POST", base+"/collection", `{"name":"t","invariants":{"unique":[["v"]]}}`)
	w.good(202, "POST", base+"/streams/done", "")
	w.good(200, "POST", base+"/restql", `{"query":{"name":"add","value":"INSERT {v: @v} INTO t INSERT {v: @v} INTO done"}}`)
	w.deployPipeline("p", `CREATE STREAM s (v STRING); CREATE SINK q WITH (type = 'query-worker', query.worker.name = 'add') (v STRING); INSERT INTO q SELECT v FROM s;`)
	runPipelines(w)
	w.publishValues("s", `{"v":"a"}`, `{"v":"a"}`, `{"v":"b"}`)
	if done, faults := w.messages("done", 2), w.messages("p-faults", 1); fmt.Sprint(done) != `[{"v":"a"} {"v":"b"}]` || !strings.Contains(faults[0], "unique") {
		t.Errorf("done: %v, faults: %v", done, faults)
	}
}

// TestPipelinesLoseNoCounterChanges lowers a bounded counter from a pipeline while requests do the same.
func TestPipelinesLoseNoCounterChanges(t *testing.T) {
	t.Parallel()
	const sales = 100
	w := newWorld(t)
	w.settles.Store(true)
	w.good(200, "POST", base+"/collection", `{"name":"t","crdt":{"v":{"type":"counter","min":0}}}`)
	w.queryResult(`INSERT {_key: "a", v: 10000} INTO t`)
	w.deployPipeline("p", `@App:placement('one') CREATE STREAM s (k STRING); CREATE TABLE t (_key STRING, v LONG);
		UPDATE t SET v = t.v - 1 ON t._key == k SELECT k FROM s; INSERT INTO seen SELECT k FROM s;`)
	runPipelines(w)
	w.publishValues("s", `{"k":"none"}`)
	w.messages("seen", 1)
	for range sales {
		w.publishValues("s", strings.Fields(strings.Repeat(`{"k":"a"} `, 20))...)
		w.queryResult(`FOR d IN t UPDATE d WITH {v: d.v - 1} IN t`)
	}
	seen := w.messages("seen", 1+20*sales)
	if got := w.queryResult(`FOR d IN t RETURN d.v`); got != "[7900]" || len(seen) != 1+20*sales {
		t.Errorf("the counter is %s after %d rows", got, len(seen))
	}
}
