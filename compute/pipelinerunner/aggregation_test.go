package pipelinerunner_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
)

const aggregatedStreams = "@App:placement('one') CREATE STREAM s (a DOUBLE, b STRING, at LONG); CREATE STREAM ask (a DOUBLE, b STRING); "

// An aggregation g keeps one row per group and second in the table g_SECONDS. A join with it must read only the seconds that
// WITHIN selects. The pipeline's dead-letter stream p-faults stays empty, although the table is too large to scan.
func TestJoinsReadOnlyTheirPeriodsOfAnAggregation(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		program := aggregatedStreams + "CREATE AGGREGATION g SELECT a, b, count() AS n FROM s GROUP BY a, b AGGREGATE BY at EVERY sec;"
		for into, on := range map[string]string{"ab": "g.b == ask.b AND g.a == ask.a", "onlyA": "g.a == ask.a", "onlyB": "g.b == ask.b"} {
			program += "INSERT INTO " + into + " SELECT AGG_TIMESTAMP + n AS n FROM ask JOIN g ON " + on + " WITHIN 1001, 5000 PER 'sec';"
		}
		l.deploy(program)
		var earlier fabric.Transaction // more than a join can scan
		for i := range 17 {
			earlier.Writes = append(earlier.Writes, fabric.NewWrite(fabric.Upsert, "g_SECONDS", "", parse(fmt.Sprintf(`{"_key":"1969-%d","b":"%1000000s"}`, i, ""))))
		}
		_, err := l.fabric.Commit(l.t.Context(), earlier)
		l.check(err)
		for i := range 12 {
			l.publish("s", fmt.Sprintf(`{"a": %d, "b": "z", "at": %d}`, 10+i, 2000+i%3*1000))
		}
		l.publish("s", `{"a": 7, "b": "x", "at": 1500}`, `{"a": 7, "b": "x", "at": 2000}`, `{"a": 7.0, "b": "x", "at": 2999}`,
			`{"a": 7, "b": "y", "at": 3000}`, `{"a": 8, "b": "x", "at": 4000}`, `{"a": 7, "b": "x", "at": 5000}`)
		l.advance(time.Second)
		l.publish("ask", `{"a": 7.00, "b": "x"}`)
		l.advance(time.Second)
		l.wantMessages("p-faults", ``)
		l.wantMessages("ab", `{"n":2002}`)
		l.wantMessages("onlyA", `{"n":2002} {"n":3001}`)
		l.wantMessages("onlyB", `{"n":2002} {"n":4001}`)
	})
}

func TestAggregationsArePurged(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(aggregatedStreams + `CREATE AGGREGATION g WITH (purge.retentionPeriod.sec = '5 sec', purge.retentionPeriod.min = 'all')
			SELECT count() AS n FROM s AGGREGATE BY at EVERY sec, min;
			INSERT INTO out SELECT n FROM s JOIN g ON n > 0 WITHIN at, at + 1 PER 'sec';`)
		event := fmt.Sprintf(`{"at": %d}`, time.Now().Unix()*1000)
		for _, want := range []string{"[[1],[1]]", "[[],[2]]", "[[],[3]]"} {
			l.publish("s", event)
			l.advance(4 * time.Second)
			if got := l.query("RETURN [(FOR d IN g_SECONDS RETURN d.n), (FOR d IN g_MINUTES RETURN d.n)]"); got != want {
				l.t.Errorf("the counts are %s, want %s", got, want)
			}
		}
		l.wantMessages("out", `{"n":1} {"n":2}`) // the last event must not recreate its purged one-second bucket
		l.wantMessages("p-faults", ``)
	})
}
