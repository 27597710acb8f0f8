package pipelinerunner_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

// withInvariants returns a request that creates the collection t with the given constraints.
func withInvariants(invariants string) api.CollectionRequest {
	return api.CollectionRequest{Name: "t", Promises: api.PromisesRequest{Invariants: new(parse(invariants))}}
}

var boundedCounter = api.CollectionRequest{Name: "t", CRDT: parse(`{"v":{"type":"counter","min":0}}`)}

// TestRefusedRowsAreFaults writes rows, some of which violate a constraint of the collection. Each of those becomes one fault
// (dead letter), and the others arrive once and in order.
func TestRefusedRowsAreFaults(t *testing.T) {
	t.Parallel()
	const (
		insert = `INSERT INTO t SELECT k AS _key, v FROM s;`
		add    = `UPDATE t SET v = t.v + by ON t._key == k SELECT k, v AS by FROM s;`
		remove = `DELETE t ON t._key == k SELECT k FROM s;`
	)
	strong := withInvariants(`{"check":["v >= 0"]}`)
	strong.Promises.Strong = new(parse("true"))
	for name, c := range map[string]struct {
		collection        api.CollectionRequest
		stored, statement string
		rows              []string // key and value
		want, fault       string
		faults            int
	}{
		"unique":     {withInvariants(`{"unique":[["v"]]}`), `{"_key":"z","v":9}`, insert, []string{"a 1", "b 1", "c 2", "d 9", "a 3", "e 1"}, `"a3","c2","e1","z9"`, "unique", 2},
		"check":      {withInvariants(`{"check":["v > 0"]}`), "", insert, []string{"a 1", "b -1", "a -2", "c 2"}, `"a1","c2"`, "check(v > 0)", 2},
		"reference":  {withInvariants(`{"reference":{"v":"parents"}}`), "", insert, []string{`a "p"`, `b "none"`, `c "p"`}, `"ap","cp"`, "does not exist", 1},
		"referenced": {api.CollectionRequest{Name: "t", WaitForSync: true}, `[{"_key":"a","v":1},{"_key":"b","v":2},{"_key":"c","v":3}]`, remove, []string{"a 0", "b 0", "c 0"}, `"b2"`, "refer to it", 1},
		"increasing": {withInvariants(`{"increasing":["v"]}`), "", insert, []string{"a 5", "a 9", "a 7", "b 1"}, `"a9","b1"`, "only a greater", 1},
		"counter":    {boundedCounter, `{"_key":"a","v":2}`, add, []string{"a -1", "a -1", "a -1", "a -1", "a 1"}, `"a1"`, "would go below", 2},
		"strong":     {strong, `{"_key":"a","v":2}`, add, []string{"a -3", "a -1"}, `"a1"`, "check(v >= 0)", 1},
		"schema":     {api.CollectionRequest{Name: "t", Schema: parse(`{"rule":{"properties":{"v":{"minimum":0}}}}`)}, `{"_key":"a","v":2}`, add, []string{"a -3", "a -1"}, `"a1"`, "minimum", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			atLocation(t, func(l *location) {
				l.createCollection(api.CollectionRequest{Name: "parents"})
				l.query(`INSERT {_key: "p"} INTO parents`)
				l.createCollection(c.collection)
				l.query(`FOR d IN FLATTEN([` + c.stored + `]) INSERT d INTO t`)
				if name == "referenced" {
					children := withInvariants(`{"reference":{"of":"t"}}`)
					children.Name = "children"
					l.createCollection(children)
					l.query(`INSERT {of: "b"} INTO children`)
				}
				kind := map[bool]string{true: "STRING", false: "LONG"}[name == "reference"]
				l.deploy(fmt.Sprintf(`@App:placement('one') CREATE STREAM s (k STRING, v %[1]s); CREATE TABLE t (_key STRING, v %[1]s); %s INSERT INTO seen SELECT k FROM s;`, kind, c.statement))
				var rows []string
				for _, row := range c.rows {
					key, v, _ := strings.Cut(row, " ")
					rows = append(rows, fmt.Sprintf(`{"k":%q,"v":%s}`, key, v))
				}
				l.publish("s", rows...)
				l.advance(10 * time.Second)
				if seen := l.messages("seen"); len(seen) != len(rows) {
					l.t.Errorf("the other output has %v", seen)
				}
				if got := l.query(`FOR d IN t SORT d._key RETURN CONCAT(d._key, d.v)`); got != c.want {
					l.t.Errorf("the collection has %s, want %s", got, c.want)
				}
				l.wantFaults(c.faults, c.fault, `"collection":"t"`)
				if counted := l.info().Counts.Faults; int(counted) != c.faults {
					l.t.Errorf("%d faults are counted, want %d", counted, c.faults)
				}
			})
		})
	}
}

// wantFaults checks the number of faults of the pipeline p, and that each contains all parts.
func (l *location) wantFaults(n int, parts ...string) {
	l.t.Helper()
	faults := l.messages("p-faults")
	if len(faults) != n {
		l.t.Errorf("%d faults, want %d: %.200q", len(faults), n, faults)
	}
	for _, fault := range faults {
		if slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(fault, part) }) {
			l.t.Errorf("the fault %.300s lacks one of %q", fault, parts)
		}
	}
}

// TestOversizedRowsAreFaults makes a message and a document that are too large to be stored, even inside a fault.
func TestOversizedRowsAreFaults(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM s (n LONG); CREATE TABLE t (text STRING);
			INSERT INTO t SELECT str:repeat('x', n) AS text FROM s; INSERT INTO out SELECT str:repeat('x', n) AS text FROM s;`)
		l.publish("s", `{"n":4200000}`, `{"n":1}`)
		l.advance(time.Second)
		l.wantMessages("out", `{"text":"x"}`)
		l.wantFaults(2, "at most 4194304")
	})
}

// TestRefusedQuerySinksAreFaults has a saved query insert one value of a unique key twice.
func TestRefusedQuerySinksAreFaults(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createCollection(withInvariants(`{"unique":[["v"]]}`))
		l.createStream("done")
		l.saveQuery("add", `INSERT {v: @v} INTO t INSERT {v: @v} INTO done`)
		l.deploy(querySink)
		l.publish("s", `{"v":"a"}`, `{"v":"a"}`, `{"v":"b"}`)
		l.advance(10 * time.Second)
		l.wantMessages("done", `{"v":"a"} {"v":"b"}`)
		l.wantFaults(1, "unique")
	})
}

// TestNoCounterChangeIsLost lowers a bounded counter from a pipeline while queries do the same.
func TestNoCounterChangeIsLost(t *testing.T) {
	t.Parallel()
	const sales = 100
	atLocation(t, func(l *location) {
		l.createCollection(boundedCounter)
		l.query(`INSERT {_key: "a", v: 10000} INTO t`)
		l.deploy(`@App:placement('one') CREATE STREAM s (k STRING); CREATE TABLE t (_key STRING, v LONG);
			UPDATE t SET v = t.v - 1 ON t._key == k SELECT k FROM s; INSERT INTO seen SELECT k FROM s;`)
		for range sales {
			l.advance(time.Millisecond) // the pipeline is ready for its next step, which then races with the query
			l.publish("s", slices.Repeat([]string{`{"k":"a"}`}, 20)...)
			l.query(`FOR d IN t UPDATE d WITH {v: d.v - 1} IN t`)
		}
		l.advance(10 * time.Second)
		if got, seen := l.query(`FOR d IN t RETURN d.v`), l.messages("seen"); got != "7900" || len(seen) != 20*sales {
			l.t.Errorf("the counter is %s after %d rows", got, len(seen))
		}
	})
}
