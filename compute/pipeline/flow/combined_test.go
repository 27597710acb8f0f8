package flow_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// mixedStream2 declares the stream s (p, k, v) in version 2 of the pipeline language.
const mixedStream2 = "@App:language('2') " + mixedStream

// redeploy switches the test pipeline to another program, which takes over the stored state.
func (c *cellRun) redeploy(program string) {
	next := compile(c.t, program)
	run, err := next.OpenFrom(c.plan, c.table, c.Header())
	if err != nil {
		c.t.Fatal(err)
	}
	c.Run, c.plan = run, next
}

// wantAtEnd processes events, closes all windows, and compares the output rows. The first argument of do is the time up to
// which the input is complete. No event may be late or fail.
func (c *cellRun) wantAtEnd(want string, events ...flow.Event) {
	c.t.Helper()
	if got := strings.Join(c.do(endOfTime, events...), " "); got != want || c.Late > 0 || len(c.faults) > 0 {
		c.t.Errorf("got %s, %d late, %v; want %s", got, c.Late, c.faults, want)
	}
}

// The large partial matches exceed what a step (one transaction) caches of a scan. The match after them is updated and
// completed in one step, and must leave no state behind.
func TestMatchesOfALongScanAreDeleted(t *testing.T) {
	t.Parallel()
	c := newCellRun(t, compile(t, mixedStream+"INSERT INTO o SELECT a.p AS p FROM EVERY a=s[v == 1] -> b=s[v == 2 AND p < a.p]<2:2> WITHIN 1 sec;"), nil)
	c.do(0, slices.Repeat([]flow.Event{event(1, fmt.Sprintf(`{"v":1,"p":0,"k":%q}`, strings.Repeat("x", state.StepBytes/4)))}, 5)...)
	c.do(0, event(2, `{"v":1,"p":9}`))
	c.wantAtEnd(`o{"p":9}`, event(3, `{"v":2,"p":1}`), event(4, `{"v":2,"p":1}`))
	if c.store.Len() > 0 || c.store.Bytes() != 0 {
		t.Errorf("%d cells and %d bytes are left", c.store.Len(), c.store.Bytes())
	}
}

func TestAWindowWaitsForTheAbsencesOfItsQuery(t *testing.T) {
	t.Parallel()
	c := newCellRun(t, compile(t, mixedStream+"INSERT INTO o SELECT count() AS n FROM EVERY a=s -> NOT s FOR 5 min WINDOW TUMBLING_TIME(1 min);"), nil)
	c.do(361_000, event(59_000, `{}`))
	c.wantAtEnd(`o{"n":1}`)
}

func TestInputsOfOneStreamKeepTheirClocks(t *testing.T) {
	t.Parallel()
	const program = `CREATE SOURCE a WITH (stream = 's') (v LONG); CREATE SOURCE b WITH (stream = 's') (v LONG);
INSERT INTO copies SELECT v FROM a; INSERT INTO o SELECT count() AS n FROM b WINDOW TUMBLING_TIME(1 sec);`
	c := newCellRun(t, compile(t, program), nil)
	c.do(0, flow.Event{Input: 1, Origin: 1, At: 5, Payload: []byte(`{}`)})
	c.redeploy(program + "INSERT INTO added SELECT count() AS n FROM a;")
	c.wantAtEnd(`o{"n":1}`)
}

func TestReorderedDelayQueriesKeepTheirRows(t *testing.T) {
	t.Parallel()
	const low, high = "INSERT INTO o SELECT 'low' AS x FROM s[v < 5] WINDOW DELAY(1 min);", "INSERT INTO o SELECT 'high' AS x FROM s[v >= 5] WINDOW DELAY(1 min);"
	c := newCellRun(t, compile(t, mixedStream2+low+high), nil)
	c.do(0, event(1, `{"v":1}`))
	c.redeploy(mixedStream2 + high + low)
	c.wantAtEnd(`o{"x":"low"}`)
}

func TestDuplicatesOutOfOrder(t *testing.T) {
	t.Parallel()
	const query = "INSERT INTO o SELECT v FROM s WINDOW "
	for _, program := range []string{mixedStream2 + query + "UNIQUE:FIRST(k);", mixedStream + query + "UNIQUE:DEDUPLICATE(k, 1 sec);"} {
		newCellRun(t, compile(t, program), nil).wantAtEnd(`o{"v":1}`, event(20, `{"k":"a","v":2}`), event(10, `{"k":"a","v":1}`))
	}
}

func TestEqualNumbersAreOneKey(t *testing.T) {
	t.Parallel()
	const tumbling = " FROM s WINDOW TUMBLING_TIME(1 sec)"
	for _, query := range []string{
		"INSERT INTO o SELECT count() AS n" + tumbling + " GROUP BY v",
		"INSERT INTO o SELECT 1 + distinctCount(v) AS n" + tumbling,
		"INSERT INTO o SELECT 1 + distinctCount(v) AS n FROM s WINDOW SLIDING_LENGTH(5) HAVING p == 2",
		"INSERT INTO o SELECT sum(p) AS n FROM s WINDOW UNIQUE:EVER(v) HAVING p == 2",
		"INSERT INTO o SELECT b.p AS n FROM a=s -> b=s[v == a.v]",
		"INSERT INTO o SELECT b.p AS n FROM s[p == 1] WINDOW SLIDING_TIME(1 sec) AS a JOIN s[p == 2] AS b ON a.v == b.v",
		"PARTITION WITH (v OF s) BEGIN INSERT INTO o SELECT count() AS n" + tumbling + "; END",
	} {
		newCellRun(t, compile(t, mixedStream2+query), nil).wantAtEnd(`o{"n":2}`, event(1, `{"p":1,"v":7.0}`), event(2, `{"p":2,"v":7}`))
	}
}

func TestWindowsWithoutEffectAreRefused(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"CREATE WINDOW w (v LONG) DELAY(2 sec); INSERT INTO o SELECT a.v FROM a=w -> b=w",
		"CREATE WINDOW w (v LONG) UNIQUE:FIRST(v); INSERT INTO o SELECT a.v FROM a=s -> b=w",
		"CREATE TABLE t (_key STRING); INSERT INTO o SELECT v FROM s WINDOW DELAY(1 sec) JOIN t ON t._key == k WINDOW SLIDING_LENGTH(5)",
	} {
		if _, err := pipeline.Read(mixedStream2 + text); err == nil || !strings.Contains(err.Error(), "would have no effect") {
			t.Errorf("%s gives %v", text, err)
		}
	}
}

// heldJoin is a join whose watermark stalls while the input is not known to be complete (Step.Upto is 0), as during a network partition.
const heldJoin = "@App:placement('one') " + mixedStream +
	"INSERT INTO o SELECT a.v FROM s[p == 0] WINDOW SLIDING_TIME(1 sec) AS a JOIN s[p == 1] WINDOW SLIDING_TIME(1 sec) AS b ON a.k == b.k;"

func sideEvent(side int, at int64) flow.Event {
	return event(at, fmt.Sprintf(`{"p":%d,"k":"a"}`, side))
}

// Joining a backlog of old rows does not read all the newer rows that the join has stored.
func TestJoinOfBacklogSkipsNewerRows(t *testing.T) {
	t.Parallel()
	const seconds = 300
	c, pairs := newCellRun(t, compile(t, heldJoin), nil), 0
	for range 2 { // the second round is the backlog
		for i := range int64(seconds) {
			pairs += len(c.do(0, sideEvent(0, 1+1000*i), sideEvent(1, 1+1000*i)))
		}
	}
	if reads := len(c.store.gets); pairs != 4*seconds || reads > 50*seconds {
		t.Errorf("%d pairs, %d reads", pairs, reads)
	}
}

func TestAJoinFindsAllPairsInAnyOrder(t *testing.T) {
	t.Parallel()
	c, rnd := newCellRun(t, compile(t, heldJoin), nil), rand.New(rand.NewPCG(1, 2))
	var times [2][]int64
	for range 400 {
		side, at, want := rnd.IntN(2), 1+rnd.Int64N(8000), 0
		for _, other := range times[1-side] {
			if max(at-other, other-at) < 1000 {
				want++
			}
		}
		times[side] = append(times[side], at)
		if got := len(c.do(0, sideEvent(side, at))); got != want {
			t.Fatalf("the row at %d has %d partners, want %d", at, got, want)
		}
	}
}
