package flow_test

import (
	"slices"
	"testing"
)

// With OnError.action = 'stream', a row that a query cannot process goes to the error stream !s, and other queries still get it.
func TestFailedRowsGoToTheFaultStream(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, `CREATE STREAM s (k STRING) WITH (OnError.action = 'stream');
INSERT INTO failed SELECT k, str:contains(_error, 'are full') AS isFull, eventTimestamp() AS t FROM !s;
INSERT INTO counts SELECT count() AS n FROM s GROUP BY k;
INSERT INTO copies SELECT k FROM s;`), nil)
	run.do(0, event(1, `{"k":"a"}`))
	run.MaxBytes = run.store.Bytes()
	rows := run.do(0, event(2, `{"k":"b"}`), event(3, `{"k":"a"}`), event(4, `no row`))
	want := []string{`failed{"isFull":true,"k":"b","t":2}`, `copies{"k":"b"}`, `counts{"n":2}`, `copies{"k":"a"}`}
	if !slices.Equal(rows, want) || len(run.faults) != 1 || run.faults[0].Event != 2 {
		t.Errorf("%q, %v", rows, run.faults)
	}
}
