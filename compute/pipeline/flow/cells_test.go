package flow_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// cellRun runs a program whose state is stored in cells, the key-value pairs of a state table. Like a location, it commits
// after each step (batch of events).
type cellRun struct {
	*flow.Run
	t      testing.TB
	plan   *flow.Plan
	store  countingStore
	cache  *state.Cache
	table  *state.Table
	tamper func(*state.Changes) // changes a commit; may be nil

	subjects flow.Subjects // nil outside regions

	steps, cellsWritten, peakDirtyBytes int
	faults                              []flow.Fault
}

// countingStore records what a table reads.
type countingStore struct {
	state.Memory
	gets    []string
	scanned int
}

func (s *countingStore) Get(key []byte) ([]byte, bool, error) {
	s.gets = append(s.gets, string(key))
	return s.Memory.Get(key)
}

// Scan overwrites each value after its visit, as a store on disk may.
func (s *countingStore) Scan(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	return s.Memory.Scan(from, to, reverse, func(key, value []byte) bool {
		s.scanned++
		value = bytes.Clone(value)
		defer clear(value)
		return visit(key, value)
	})
}

// newCellRun starts a run with a cache of one cell. stored is nil or a state in format version 1, which is a single record.
func newCellRun(t testing.TB, plan *flow.Plan, stored []byte) *cellRun {
	c := &cellRun{t: t, plan: plan, cache: state.NewCache(0)}
	c.open(stored)
	return c
}

func (c *cellRun) open(stored []byte) {
	c.table = state.NewTable(c.cache, c.store.Bytes())
	c.table.Begin(&c.store)
	var err error
	if c.Run, err = c.plan.Open(c.table, stored); err != nil {
		c.t.Fatal(err)
	}
}

// reopen simulates a restart, which loses all uncommitted cells.
func (c *cellRun) reopen() { c.open(c.Header()) }

// do runs events in as many steps as they need, with a restart between steps. upto is the time up to which the input is complete.
func (c *cellRun) do(upto int64, events ...flow.Event) (rows []string) {
	for {
		c.table.Begin(&c.store)
		out := c.Do(&flow.Step{Events: events, Now: 1, Upto: upto, Subjects: c.subjects})
		if err := c.Err(); err != nil {
			c.t.Fatal(err)
		}
		for _, row := range out.Rows {
			rows = append(rows, row.Into.Name+string(row.Text))
		}
		c.commit()
		if c.faults, events = append(c.faults, out.Faults...), events[out.Consumed:]; !out.More {
			return rows
		}
		c.reopen()
	}
}

func (c *cellRun) commit() {
	changes := c.table.Changes()
	if c.tamper != nil {
		c.tamper(&changes)
	}
	c.steps, c.cellsWritten, c.peakDirtyBytes = c.steps+1, c.cellsWritten+len(changes.Cells), max(c.peakDirtyBytes, c.table.DirtyBytes())
	c.store.Apply(changes)
	c.table.Committed()
}

const allAggregates = "k, windowStart() AS w, count() AS n, sum(v / 4) AS s, avg(v) AS a, min(v) AS lo, max(k) AS hi, first(v) AS f, v, distinctCount(v) AS d, list:collect(v) AS l, math:round(stdDev(v) * 997.1237) AS e"

// version1Queries has each operator that version 1 states can hold.
var version1Queries = []string{
	allAggregates + " FROM s WINDOW TUMBLING_TIME(1 sec) GROUP BY k",
	allAggregates + " FROM s WINDOW TUMBLING_LENGTH(7) GROUP BY k, p",
	allAggregates + " FROM s WINDOW SLIDING_TIME(700 ms) GROUP BY k",
	allAggregates + " FROM s WINDOW SLIDING_LENGTH(3) GROUP BY k",
	allAggregates + " FROM s WINDOW SESSION(250 ms) GROUP BY k",
	allAggregates + " FROM s GROUP BY k",
	"unionSet(list:create(v, p)) AS u FROM s WINDOW SLIDING_TIME(200 ms)",
	"unionSet(list:create(v, p)) AS u FROM s WINDOW SESSION(100 ms)",
	"k, count() AS n FROM s WINDOW TUMBLING_TIME(1 month) GROUP BY k",
	"a.v AS a, b.v AS b FROM EVERY a=s[v < 4] -> b=s[v > 4 AND k == a.k] WITHIN 1 sec",
	"a.v AS a, b.v AS b FROM a=s[v == 1] -> b=s[v == 7 AND k == a.k] WITHIN 200 ms",
	"a.v AS a, a.k AS k FROM EVERY a=s -> NOT s[k == a.k] FOR 300 ms",
	"a.v AS a, c.v AS c FROM EVERY a=s -> NOT s[k == a.k] FOR 200 ms -> c=s[v > 5] WITHIN 2 sec",
	"a.v AS a, b[0].v AS b, c.v AS c FROM EVERY a=s[v < 3] -> b=s[k == a.k]<1:3> -> c=s[k == a.k AND v > 5] WITHIN 2 sec",
	"a.v AS a, b.v AS b FROM EVERY a=s[v < 5], b=s[v > a.v]",
	"a.k AS a, b.k AS b FROM EVERY (a=s[v == 1] AND b=s[v == 2]) WITHIN 1 sec",
	"a.v AS a, b.v AS b FROM EVERY a=s[v < 3] -> b=s[v > 4]<1:2> -> NOT s[v == 0] FOR 200 ms WITHIN 1 sec",
	"a.v AS a, b.v AS b FROM s[v < 4] WINDOW SLIDING_TIME(500 ms) AS a LEFT JOIN s[v > 3] WINDOW SLIDING_TIME(100 ms) AS b ON a.k == b.k",
	"a.v AS a, b.v AS b FROM s[v < 4] WINDOW SLIDING_LENGTH(3) AS a JOIN s[v > 3] WINDOW SLIDING_TIME(300 ms) AS b ON a.k == b.k",
	"a.v AS a, b.v AS b FROM s WINDOW SLIDING_TIME(200 ms) AS a JOIN s AS b ON a.v > b.v",
	"k, v FROM s OUTPUT ALL EVERY 500 ms",
	"k, v FROM s OUTPUT ALL EVERY 7 EVENTS",
	"k, sum(v) AS v FROM s GROUP BY k OUTPUT FIRST EVERY 500 ms",
	"k, sum(v) AS v FROM s GROUP BY k OUTPUT LAST EVERY 7 EVENTS",
	"k, sum(v) AS v FROM s WINDOW SESSION(200 ms) GROUP BY k OUTPUT LAST EVERY 1 sec",
	"k, sum(v) AS v FROM s GROUP BY k OUTPUT SNAPSHOT EVERY 300 ms",
}

const mixedStream = "@App:lateness('300 ms') CREATE STREAM s (p LONG, k STRING, v LONG); "

// version1Programs returns each query alone, and inside PARTITION WITH.
func version1Programs() (all []string) {
	for _, query := range version1Queries {
		query = "INSERT INTO o SELECT " + strings.Replace(query, " FROM ", ", eventTimestamp() AS t FROM ", 1) + ";"
		all = append(all, mixedStream+query, mixedStream+"PARTITION WITH (p OF s) BEGIN "+query+" END;")
	}
	return all
}

// endOfTime closes all windows of mixedEvents.
const endOfTime = 10_000_000_000

// mixedEvents returns events with gaps, ties and nulls. Some are out of order, late or ahead.
func mixedEvents(seed uint64, n int) (events []flow.Event) {
	rnd, at := rand.New(rand.NewPCG(seed, 29)), int64(1_000_000)
	for range n {
		at += 10 * rnd.Int64N(10)
		time := at - 10*rnd.Int64N(30)
		switch rnd.IntN(40) {
		case 0:
			at += 2000
		case 1, 2:
			time -= 900
		case 3:
			time += 1500
		}
		payload := fmt.Sprintf(`{"p":%d,"k":%s,"v":%d}`, rnd.IntN(2), []string{`"a"`, `"a,\"b"`, `"c"`, "null"}[rnd.IntN(7)/2], rnd.IntN(9))
		events = append(events, flow.Event{Origin: 1, At: at, Time: time, Payload: []byte(strings.Replace(payload, "8", "null", 1))})
	}
	return events
}

// processInRandomSteps runs events up to endOfTime. Steps end at random points, also while windows close, and most are followed by a restart.
func (c *cellRun) processInRandomSteps(seed uint64, events []flow.Event) (rows []string) {
	rnd := rand.New(rand.NewPCG(seed, 2))
	for more := true; more; {
		budget := 1 + rnd.IntN(12)
		c.table.Begin(&c.store)
		out := c.Do(&flow.Step{Events: events, Now: 1, Upto: endOfTime, Overdue: func() bool { budget--; return budget < 0 }})
		if c.Err() != nil || len(out.Faults) > 0 {
			c.t.Fatal(c.Err(), out.Faults)
		}
		for _, row := range out.Rows {
			rows = append(rows, row.Into.Name+string(row.Text))
		}
		if c.commit(); rnd.IntN(3) > 0 {
			c.reopen()
		}
		events, more = events[out.Consumed:], out.More
	}
	return rows
}

func TestResultsAreIndependentOfStepsAndRestarts(t *testing.T) {
	t.Parallel()
	for _, program := range version1Programs() {
		plan := compile(t, program)
		for seed := range testsize.Of[uint64](2, 20) {
			events, whole, divided := mixedEvents(seed, 120), newCellRun(t, plan, nil), newCellRun(t, plan, nil)
			want := whole.do(endOfTime, events...)
			if got := divided.processInRandomSteps(seed, events); !slices.Equal(got, want) || whole.Counts != divided.Counts {
				t.Fatalf("%s, seed %d: %+v\n%q\nwant %+v\n%q", program, seed, divided.Counts, got, whole.Counts, want)
			}
			size := int64(0)
			_ = divided.store.Scan(nil, nil, false, func(key, value []byte) bool { size += int64(len(key) + len(value)); return true })
			keepsState := slices.ContainsFunc([]string{"LENGTH", "EVENTS", "FROM s GROUP", "FROM a=", "month", "], b="}, func(s string) bool { return strings.Contains(program, s) })
			if size != divided.store.Bytes() || size > 0 && !keepsState {
				t.Fatalf("%s, seed %d: %d bytes are left, and %d are accounted for", program, seed, size, divided.store.Bytes())
			}
		}
	}
}

// TestInjectedTimerBoundBugIsDetected injects a bug: commits never decrease the stored lower bound of the timers. The comparison
// must then show missing rows.
func TestInjectedTimerBoundBugIsDetected(t *testing.T) {
	t.Parallel()
	plan, events := compile(t, version1Programs()[0]), mixedEvents(1, 120)
	mutant, dropped := newCellRun(t, plan, nil), 0
	mutant.tamper = func(changes *state.Changes) {
		changes.Cells = slices.DeleteFunc(changes.Cells, func(cell state.Cell) bool {
			bound, _, _ := mutant.store.Get(cell.Key)
			lowers := string(cell.Key) == "\x01wg" && cell.Value != nil && bytes.Compare(cell.Value, bound) < 0
			if lowers {
				dropped++
			}
			return lowers
		})
	}
	if got, want := mutant.processInRandomSteps(1, events), newCellRun(t, plan, nil).do(endOfTime, events...); dropped == 0 || len(got) >= len(want) {
		t.Errorf("%d of %d rows, although %d bounds were dropped", len(got), len(want), dropped)
	}
}
