package flow_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// A subject's value comes with other owners in each of her joined rows, which must not make it look shared.
func TestErasureFindsAValueThatWasJoinedWithManySubjects(t *testing.T) {
	t.Parallel()
	const pairs = `INSERT INTO pairs SELECT a.mail AS mail FROM s[k == 'a'] WINDOW SLIDING_LENGTH(1) AS a JOIN s[k == 'b'] WINDOW SLIDING_LENGTH(1) AS b ON a.k != b.k;`
	for _, query := range []string{
		"mail, count() AS n FROM pairs GROUP BY mail",
		"distinctCount(mail) AS n FROM pairs",
		"mail, count() AS n FROM pairs GROUP BY mail OUTPUT ALL EVERY 100 EVENTS",
		"mail, count() AS n FROM pairs WINDOW SLIDING_LENGTH(5) GROUP BY mail OUTPUT ALL EVERY 100 EVENTS",
	} {
		run := newCellRun(t, compile(t, visitStream+pairs+"INSERT INTO o SELECT "+query+";"), nil)
		run.subjects = erasedSet{}
		run.do(0, visit(1, "ana", "", "a"))
		for i := range int64(20) {
			run.do(0, visit(2+i, fmt.Sprint("shop", i), "", "b"))
		}
		run.erase(nil)
		if cell := run.cellWith("ana"); cell != "" {
			t.Errorf("%s: the state has %q", query, cell)
		}
	}
}

func TestComputedValueStaysUntilAllItsSubjectsAreErased(t *testing.T) {
	t.Parallel()
	for _, source := range []string{
		"k, count() AS n FROM s GROUP BY k",
		"k, count() AS n FROM s WINDOW TUMBLING_LENGTH(2) GROUP BY k",
		"k, count() AS n FROM s WINDOW SLIDING_LENGTH(5) GROUP BY k",
		"list:get(unionSet(list:create(k)), 0) AS k, count() AS n FROM s",
	} {
		for _, store := range []string{
			" OUTPUT ALL EVERY 10 sec;",
			"; INSERT INTO p SELECT last(k) AS k FROM o WINDOW TUMBLING_TIME(10 sec);",
			"; INSERT INTO p SELECT k, count() AS n FROM o GROUP BY k OUTPUT ALL EVERY 10 sec;",
		} {
			for _, others := range [][]string{nil, {"eu:bob"}} {
				run := newCellRun(t, compile(t, visitStream+"INSERT INTO o SELECT "+source+store), nil)
				run.subjects = erasedSet{}
				run.do(1000, visit(1, "bob", "", "Elm Street"), visit(2, "ana", "", "Elm Street"))
				run.erase(nil, others...)
				name, street, rows := run.cellWith("ana"), run.cellWith("Elm"), fmt.Sprint(run.do(60_000))
				if stays := others == nil; name != "" || (street != "") != stays || strings.Contains(rows, "Elm") != stays {
					t.Errorf("%s%s erasing also %v: the state has %q and %q, and gives %s", source, store, others, name, street, rows)
				}
			}
		}
	}
}

func TestErasureKeepsAnEqualNumberOfAnotherSubject(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, `CREATE STREAM s (who STRING, v INT);
		INSERT INTO o SELECT max(2 * v) AS m FROM s WINDOW TUMBLING_TIME(1 sec) GROUP BY who;`), nil)
	run.do(0, event(1, `{"who":"eu:ana","v":6}`), event(2, `{"who":"eu:bob","v":3}`))
	undecided := run.erase(unknownOrigin) // only her message has a 6
	if rows := run.do(60_000); undecided || !slices.Equal(rows, []string{`o{"m":6}`}) {
		t.Errorf("the window gives %v; undecided: %t", rows, undecided)
	}
}

// BenchmarkProvenance compares an event of 200 subjects outside and inside a region. The state is measured after 20,000 events.
func BenchmarkProvenance(b *testing.B) {
	for _, c := range []struct{ name, query string }{
		{"filter", "mail FROM s"},
		{"count", "mail, count() AS n FROM s WINDOW TUMBLING_TIME(1 day) GROUP BY mail"},
		{"max", "k, max(note) AS m FROM s WINDOW TUMBLING_TIME(1 day) GROUP BY k"},
		{"last", "k, last(note) AS m FROM s WINDOW TUMBLING_TIME(1 day) GROUP BY k"},
		{"collect", "list:collect(note) AS l FROM s WINDOW TUMBLING_LENGTH(300)"},
		{"sliding_count", "mail, count() AS n FROM s WINDOW SLIDING_TIME(10 sec) GROUP BY mail"},
		{"sliding_max", "mail, max(note) AS m FROM s WINDOW SLIDING_TIME(10 sec) GROUP BY mail"},
	} {
		for _, subjects := range []flow.Subjects{nil, erasedSet{}} {
			b.Run(fmt.Sprintf("%s/regional=%t", c.name, subjects != nil), func(b *testing.B) {
				run := &cellRun{t: b, plan: compile(b, visitStream+"INSERT INTO o SELECT "+c.query+";"), cache: state.NewCache(64 << 20), subjects: subjects}
				run.open(nil)
				events, now := make([]flow.Event, 1000), int64(0)
				for i := range events {
					events[i] = visit(0, fmt.Sprintf("person-%03d", i%200), fmt.Sprint(i*7919%1009), strings.Repeat("k", i%7))
				}
				step := func() {
					for i := range events {
						now++
						events[i].At = now
					}
					run.do(0, events...)
				}
				for range 20 {
					step()
				}
				size := run.store.Bytes()
				for b.Loop() {
					step()
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(events)), "ns/event")
				b.ReportMetric(float64(size), "state-bytes")
			})
		}
	}
}
