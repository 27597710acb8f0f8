package flow_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// When a deployment resets a query's state, the query's provisional rows (early results of open windows) are retracted.
func TestARestartedQueryRetractsItsProvisionalRows(t *testing.T) {
	t.Parallel()
	for seed, window := range []string{"TUMBLING_TIME(50 ms)", "HOPPING_TIME(150 ms, 50 ms)"} {
		program := "@App:provisional('1 sec') " + twoStreams + "INSERT INTO o SELECT k, sum(v) AS v FROM s WINDOW " + window + " GROUP BY k;"
		c := newArrivalCheck(t, program, uint64(seed))
		c.deliver(c.events, 1, 9000) // at 9000 ms the input is complete only up to 1 ms, so all windows stay open
		c.redeploy(strings.Replace(program, "sum", "max", 1))
		c.commit()
		c.redeploy(twoStreams + countQuery) // before the previous deployment has processed anything
		c.deliver(nil, 1, 9000)
		// No final row may appear, and no provisional row may be left unretracted.
		if err := c.compare(nil); err != nil || len(c.rows) == 0 || c.store.Len() > 0 {
			t.Errorf("%s: %v, with %d rows and %d cells", window, err, len(c.rows), c.store.Len())
		}
	}
}

// The cells (state entries) of a dropped query are deleted over several bounded transactions.
func TestADroppedQueryIsDeletedInSteps(t *testing.T) {
	t.Parallel()
	const groups, perStep = 1000, 200
	c := newCellRun(t, compile(t, mixedStream+"INSERT INTO o SELECT last(p) AS p FROM s GROUP BY k;"), nil)
	c.do(0, deviceEvents(groups, 1, 1, "")...)
	c.store.scanned = 0
	c.redeploy(mixedStream + countQuery)
	// Overdue ends the step, which is one transaction, after about perStep cells.
	if out := c.Do(&flow.Step{Overdue: func() bool { return c.store.scanned > perStep }}); !out.More || c.store.scanned > 3*perStep {
		t.Errorf("one step scans %d cells, and leaves more: %t", c.store.scanned, out.More)
	}
	c.commit()
	if c.reopen(); c.store.Len() < groups/2 || c.MillisUntilDue() == 0 {
		t.Errorf("%d cells are left, and the next step is due in %d ms", c.store.Len(), c.MillisUntilDue())
	}
	if c.do(0); c.store.Len() > 0 || c.table.Bytes() != 0 || c.MillisUntilDue() != 0 {
		t.Errorf("%d cells with %d bytes are left", c.store.Len(), c.table.Bytes())
	}
}
