package flow_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// deviceEvents returns one event for each device, in shuffled key order.
func deviceEvents(devices int, at, v int64, padding string) (events []flow.Event) {
	for i := range devices {
		events = append(events, event(at, fmt.Sprintf(`{"p":1,"k":"%d%s","v":%d}`, i*7919%devices, padding, v)))
	}
	return events
}

// TestLargeReleaseSpansSeveralSteps releases more rows at once than one step (a batch with its own commit) can emit. At full size they
// exceed even the limit of a transaction.
func TestLargeReleaseSpansSeveralSteps(t *testing.T) {
	t.Parallel()
	devices := testsize.Of(8100, 100_000)
	events := deviceEvents(devices, 1, 1, "")
	for _, query := range []string{
		"k FROM s WINDOW TUMBLING_TIME(1 min) GROUP BY k",
		fmt.Sprintf("k FROM s WINDOW TUMBLING_LENGTH(%d) GROUP BY k", devices),
		fmt.Sprintf("k FROM s OUTPUT ALL EVERY %d EVENTS", devices),
		"k FROM s GROUP BY k OUTPUT SNAPSHOT EVERY 1 min",
		"a.k AS k FROM EVERY a=s -> NOT s[k == a.k] FOR 1 min",
	} {
		run := newCellRun(t, compile(t, mixedStream+"INSERT INTO o SELECT "+query+";"), nil)
		rows := run.do(70_000, events...)
		if distinct := len(slices.Compact(slices.Sorted(slices.Values(rows)))); len(rows) != devices || distinct != devices || len(run.faults) > 0 {
			t.Errorf("%s: %d rows, %d distinct, %d faults", query, len(rows), distinct, len(run.faults))
		}
		if run.steps < 2 || run.peakDirtyBytes > 2*state.StepBytes || len(run.Header()) > 100 {
			t.Errorf("%s: %d steps of up to %d bytes, and a header of %d", query, run.steps, run.peakDirtyBytes, len(run.Header()))
		}
	}
}

func TestTenMinuteJoin(t *testing.T) {
	t.Parallel()
	devices := testsize.Of(3000, 100_000)
	run := newCellRun(t, compile(t, mixedStream+`INSERT INTO o SELECT a.k AS k
FROM s[v == 1] WINDOW SLIDING_TIME(10 min) AS a JOIN s[v == 2] WINDOW SLIDING_TIME(10 min) AS b ON a.k == b.k;`), nil)
	run.do(0, deviceEvents(devices, 1, 1, "")...)
	rows := run.do(endOfTime, deviceEvents(devices, 600_000, 2, "")...)
	if slices.Sort(rows); len(rows) != devices || len(slices.Compact(rows)) != devices || len(run.faults) > 0 || run.store.Len() > 0 {
		t.Errorf("%d rows, %d faults, %d cells left", len(rows), len(run.faults), run.store.Len())
	}
}

// One event reads and writes few cells (state entries), even with many groups, many keys of PARTITION WITH, or many rows in one window.
func TestOneEventTouchesFewCells(t *testing.T) {
	t.Parallel()
	for _, query := range []string{
		"count() AS n FROM s WINDOW TUMBLING_TIME(1 hour) GROUP BY k",
		"count() AS n FROM s WINDOW SESSION(1 hour) GROUP BY k",
		"distinctCount(k) AS n FROM s",
		"min(k) AS k, sum(v) AS v FROM s WINDOW SLIDING_LENGTH(300)",
		"max(k) AS k, distinctCount(k) AS n FROM s WINDOW SLIDING_TIME(1 hour)",
		"a.v AS v FROM EVERY a=s -> NOT s[k == a.k] FOR 1 hour",
		"a.v AS v FROM s WINDOW SLIDING_TIME(1 hour) AS a JOIN s WINDOW SLIDING_TIME(1 hour) AS b ON a.k == b.k",
		"k FROM s GROUP BY k OUTPUT LAST EVERY 1 hour",
	} {
		for _, key := range []string{"p", "k"} {
			run := newCellRun(t, compile(t, mixedStream+"PARTITION WITH ("+key+" OF s) BEGIN INSERT INTO o SELECT "+query+"; END;"), nil)
			run.do(1000, deviceEvents(300, 1, 1, "")...)
			run.store.gets, run.store.scanned, run.cellsWritten = nil, 0, 0
			run.reopen()
			run.do(0, deviceEvents(1, 600_000, 1, "")...)
			if touched := len(run.store.gets) + run.store.scanned + run.cellsWritten; touched > 20 {
				t.Errorf("%s by %s: %d reads and writes", query, key, touched)
			}
		}
	}
}

func TestCacheMissesAreReadInKeyOrder(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, mixedStream+"INSERT INTO o SELECT count() AS n FROM s GROUP BY k;"), nil)
	run.do(0, deviceEvents(50, 1, 1, "x")...)
	run.store.gets = nil
	if run.do(0, deviceEvents(50, 1, 1, "")...); len(run.store.gets) != 1+50 || !slices.IsSorted(run.store.gets) { // the first read checks for dropped queries
		t.Errorf("%q", run.store.gets)
	}
}

func TestFullStateRefusesOnlyNewCells(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, mixedStream+"INSERT INTO o SELECT count() AS n, distinctCount(v) AS d FROM s WINDOW TUMBLING_TIME(1 sec) GROUP BY k;"), nil)
	known := event(1, `{"k":"a","v":1}`)
	run.do(0, known)
	run.MaxBytes = run.store.Bytes()
	rows := run.do(endOfTime, event(1, `{"k":"b","v":1}`), event(1, `{"k":"a","v":2}`), known, event(5000, `{"k":"b"}`))
	if want := []string{`o{"d":1,"n":2}`, `o{"d":0,"n":1}`}; !slices.Equal(rows, want) || len(run.faults) != 2 {
		t.Errorf("%q, %v", rows, run.faults)
	}
}

func TestRedeploymentRewritesNothing(t *testing.T) {
	t.Parallel()
	query := func(into string) string { return "INSERT INTO " + into + " SELECT count() AS n FROM s GROUP BY k;" }
	before, after := compile(t, mixedStream+query("lost")+query("kept")), compile(t, mixedStream+query("kept")+query("added"))
	run := newCellRun(t, before, nil)
	run.do(0, deviceEvents(200, 1, 1, "")...)
	adopted, err := after.OpenFrom(before, run.table, run.Header())
	if err != nil {
		t.Fatal(err)
	}
	run.Run, run.plan, run.cellsWritten = adopted, after, 0
	if run.do(0); run.cellsWritten > 0 || run.store.Len() != 200 {
		t.Errorf("%d cells were written, and %d are left", run.cellsWritten, run.store.Len())
	}
	run.reopen()
	if rows := run.do(0, deviceEvents(1, 2, 1, "")...); !slices.Equal(rows, []string{`kept{"n":2}`, `added{"n":1}`}) {
		t.Errorf("%q", rows)
	}
}

// TestDamagedCellsFailTheStep empties every stored value, and expects the next step to fail.
func TestDamagedCellsFailTheStep(t *testing.T) {
	t.Parallel()
	events := mixedEvents(1, 60)
	for _, program := range version1Programs() {
		run := newCellRun(t, compile(t, program), nil)
		run.tamper = func(changes *state.Changes) {
			for i := range changes.Cells {
				changes.Cells[i].Value = []byte{}
			}
		}
		run.do(0, events[:40]...)
		run.table.Discard()
		if run.Do(&flow.Step{Events: events[40:], Upto: endOfTime}); run.Err() == nil && run.store.Len() > 2 {
			t.Errorf("%s did not detect the damaged cells", program)
		}
	}
}
