package flow_test

import (
	"encoding/base64"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// TestStatesOfEarlierVersions resumes from a state stored by a version without stream joins, PARTITION WITH and output rates.
func TestStatesOfEarlierVersions(t *testing.T) {
	t.Parallel()
	const stored = "AUdKRO1i7YMfAwQAALAJ////////////AQEBgBmAGQAAAdAPzw8CBCJhIiwABBQAAAAABAAAAAACATEBOQQAAAADImEiAAQiYiIsAAIAgICAgICAgIJAAAAAAgAAAAABAzIuNQIAAAADImIiAAAAAAAAAgQiYSIsAtAPAAExgBkAATkEImIiLAG4FwADMi41AOgHAAAAAgQiYSIsAdAPsAkABAAAAAAABCJiIiwBuBcAAAIAAAAAAAABAAEDImIiAbgXAAADImIiAzIuNQAAAOIIAQACAyJhIgGAGQAAAyJhIgE5AAAAAyJiIgG4FwAAAyJiIgMyLjUAAAA="
	plan := compile(t, `CREATE STREAM s (k STRING, v DOUBLE);
INSERT INTO sums SELECT k, sum(v) AS sum, distinctCount(v) AS n, max(k) AS most FROM s WINDOW TUMBLING_TIME(1 sec) GROUP BY k;
INSERT INTO trails SELECT k, avg(v) AS v FROM s WINDOW SLIDING_TIME(5 sec) GROUP BY k;
INSERT INTO visits SELECT k, count() AS n FROM s WINDOW SESSION(2 sec) GROUP BY k;
INSERT INTO jumps SELECT a.k AS k, b.v AS v FROM EVERY a=s[v < 5] -> b=s[v > 5 AND k == a.k] WITHIN 5 sec;
INSERT INTO quiet SELECT a.k AS k FROM EVERY (a=s) -> NOT s[k == a.k] FOR 3 sec;`).WithLegacyFingerprint()
	state, err := base64.StdEncoding.DecodeString(stored)
	if err != nil {
		t.Fatal(err)
	}
	run, err := plan.Resume(flow.Saved{Header: state})
	if err != nil {
		t.Fatal(err)
	}
	rows, _ := runStep(run, 10_000, event(1700, `{"k": "b", "v": 6}`))
	want := []string{`trails{"k":"b","v":4.25}`, `jumps{"k":"b","v":6}`, `sums{"k":"a","most":"a","n":2,"sum":10}`, `sums{"k":"b","most":"b","n":2,"sum":8.5}`,
		`visits{"k":"a","n":2}`, `visits{"k":"b","n":2}`, `quiet{"k":"a"}`, `quiet{"k":"b"}`}
	if !slices.Equal(rows, want) {
		t.Errorf("%q", rows)
	}
}
