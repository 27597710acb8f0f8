package flow_test

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

// erasedSet implements flow.Subjects.
type erasedSet map[string]bool

func (erasedSet) Of(key string) string {
	if strings.HasPrefix(key, "eu:") {
		return key
	}
	return ""
}

func (erasedSet) OfMessage(_, _ []byte) string { return "" }

func (s erasedSet) Erased(subject []byte) bool { return s[string(subject)] }

func (erasedSet) Hash(subject []byte) string { return hex.EncodeToString(subject) }

func (s erasedSet) HashErased(hash []byte) bool {
	subject, _ := hex.DecodeString(string(hash))
	return s.Erased(subject)
}

const visitStream = `CREATE STREAM s (mail STRING, note STRING, k STRING); `

// visit returns an event whose subject is only in its key.
func visit(at int64, who, note, k string) flow.Event {
	e := event(at, fmt.Sprintf(`{"mail":"%s@x","note":"%s-%[1]s","k":%[3]q}`, who, note, k))
	e.Key = []byte("eu:" + who)
	return e
}

func randomVisits(rnd *rand.Rand, from int64, people ...string) (events []flow.Event) {
	for i := range int64(24) {
		e := visit(from+10*i, people[rnd.IntN(len(people))], fmt.Sprint(rnd.IntN(9)), fmt.Sprint(rnd.IntN(2)))
		e.Time = e.At - 10*rnd.Int64N(6)
		events = append(events, e)
	}
	return events
}

func notOfAna(v value.Value) bool { return !strings.Contains(v.Str(), "ana") }

// erase runs a pass for eu:ana and others, and returns whether it has left values undecided.
func (c *cellRun) erase(othersHave func(value.Value) bool, others ...string) (undecided bool) {
	erased := erasedSet{"eu:ana": true}
	for _, name := range others {
		erased[name] = true
	}
	c.subjects = erased
	pass := flow.Erasure{OthersHave: othersHave}
	for more := true; more; c.commit() {
		c.table.Begin(&c.store)
		out := pass.Step(c.Run, c.subjects)
		if c.Err() != nil || len(out.Rows) > 0 {
			c.t.Fatal(c.Err(), out.Rows)
		}
		more, c.faults = out.More, append(c.faults, out.Faults...)
	}
	return pass.Undecided
}

func (c *cellRun) cellWith(text string) (found string) {
	_ = c.store.Memory.Scan(nil, nil, false, func(key, cell []byte) bool {
		if all := string(key) + " -> " + string(cell); strings.Contains(all, text) {
			found = all
		}
		return found == ""
	})
	return found
}

// erasureQueries returns queries, each with whether its results after an erasure equal those of a run that never had the subject.
func erasureQueries() map[string]bool {
	queries := map[string]bool{}
	for window, exact := range map[string]bool{
		"": true, "TUMBLING_TIME(10 sec)": true, "TUMBLING_TIME(30 days)": true, "HOPPING_TIME(10 sec, 1 sec)": true, "SESSION(10 sec)": true,
		"SLIDING_TIME(10 sec)": true, "SLIDING_LENGTH(100)": true, "UNIQUE:EVER(note)": true,
		"HOPPING_TIME(90 ms, 30 ms)": false, "SESSION(25 ms)": false, "SLIDING_TIME(40 ms)": false, "SLIDING_LENGTH(3)": false, "TUMBLING_LENGTH(14)": false,
	} {
		if window != "" {
			window = "WINDOW " + window
		}
		for _, group := range []string{"", " GROUP BY k", " GROUP BY mail"} {
			queries["list:collect(note) AS a, min(note) AS b, max(note) AS c, first(note) AS d, last(note) AS e, distinctCount(note) AS f, distinctCount(k) AS g FROM s "+window+group] = exact
		}
		queries["list:collect(note) AS a, distinctCount(note) AS f FROM s "+window+" GROUP BY k"] = exact
	}
	for _, rate := range []string{"ALL EVERY 14 EVENTS", "LAST EVERY 14 EVENTS", "FIRST EVERY 10 sec", "ALL EVERY 10 sec", "SNAPSHOT EVERY 100 ms"} {
		for _, query := range []string{"note FROM s", "mail, count() AS n FROM s GROUP BY mail", "max(note) AS m FROM s WINDOW SLIDING_LENGTH(4)", "list:collect(note) AS l FROM s WINDOW HOPPING_TIME(40 ms, 20 ms)"} {
			queries[query+" OUTPUT "+rate] = false
		}
	}
	for from, exact := range map[string]bool{
		"s WINDOW SLIDING_TIME(10 sec) AS a JOIN s WINDOW SLIDING_LENGTH(100) AS b ON a.k == b.k":               true,
		"s WINDOW SLIDING_TIME(10 sec) AS a JOIN s WINDOW SLIDING_TIME(10 sec) AS b ON a.mail == b.mail":        true,
		"s WINDOW SLIDING_TIME(70 ms) AS a FULL OUTER JOIN s WINDOW SLIDING_LENGTH(3) AS b ON a.mail == b.note": false,
		"EVERY a=s -> b=s[mail == a.mail] WITHIN 10 sec":                                                        true,
		"EVERY a=s -> NOT s[note == a.mail] FOR 300 ms -> b=s[mail == a.mail]":                                  true,
		"EVERY a=s -> c=s[k == a.k]<2:3> -> b=s WITHIN 10 sec":                                                  false,
		"EVERY a=s -> b=s -> c=s OUTPUT ALL EVERY 10 sec":                                                       false,
		"a=s -> b=s[mail == a.mail]":                                                                            false,
	} {
		queries["a.note AS x, b.note AS y FROM "+from] = exact
	}
	queries["note FROM s WINDOW DELAY(1 sec)"] = true
	for _, query := range []string{"note FROM s#unique:deduplicate(mail, 10 sec, 'passed')", "note FROM s#geo:crosses(mail, 0, 0, geo:point(0, 0))",
		"memcache:get(mail) AS a, memcache:put(mail, note) AS b FROM s", "cache:get(mail) AS a, cache:put(mail, note) AS b FROM s"} {
		queries[query] = true
	}
	for _, query := range []string{"note FROM s#reorder:kslack(eventTimestamp(), 500)", "cache:get(k) AS a, cache:put('all', cache:get(k)) AS b, cache:put(k, note) AS c FROM s",
		"note, proximityWith FROM s#geo:proximity(mail, 1, 1, 5)", "note FROM s#geo:locationApproximate(k, 1, 1, 'ENTER', mail, 1, 0)"} {
		queries[query] = false
	}
	return queries
}

func TestErasureLeavesNoTraceInAnyOperator(t *testing.T) {
	t.Parallel()
	for query, exact := range erasureQueries() {
		for _, form := range []string{"INSERT INTO o SELECT %s;", "PARTITION WITH (mail OF s) BEGIN INSERT INTO o SELECT %s; END;"} {
			for _, language := range []string{"1", "2"} {
				t.Run(language+fmt.Sprintf(form, query), func(t *testing.T) {
					plan := compile(t, "@App:language('"+language+"') @App:lateness('60 ms') "+visitStream+fmt.Sprintf(form, query))
					held := false
					for seed := range uint64(testsize.Of(3, 30)) {
						tracked := seed%3 > 0
						held = checkErasure(t, plan, seed, tracked, exact && tracked, mayWait(query, tracked)) || held
					}
					if !held && exact {
						t.Error("the state never held the subject")
					}
				})
			}
		}
	}
}

// mayWait reports whether a query can store a result that an erasure could remove only together with the values of others. That
// holds for all values of unknown origin.
func mayWait(query string, tracked bool) bool {
	selects, delays := strings.Contains(query, "max("), strings.Contains(query, "OUTPUT")
	sharesKey := strings.Contains(query, "locationApproximate(k") || strings.Contains(query, "cache:get(k)")
	return delays && (selects || strings.Contains(query, "list:collect")) || !tracked || sharesKey
}

func checkErasure(t *testing.T, plan *flow.Plan, seed uint64, tracked, exact, mayWait bool) (held bool) {
	rnd := rand.New(rand.NewPCG(seed, 1))
	before := append(randomVisits(rnd, 1100, "ana", "bob", "cem"), visit(1340, "bob", "0", "0"))
	after := randomVisits(rnd, 1350, "bob", "cem")
	run, without := newCellRun(t, plan, nil), newCellRun(t, plan, nil)
	var othersHave func(value.Value) bool // tracked state must not need it
	if tracked {
		run.subjects = erasedSet{}
	} else {
		othersHave = notOfAna
	}
	run.do(0, before...)
	without.do(0, slices.DeleteFunc(before, func(e flow.Event) bool { return string(e.Key) == "eu:ana" })...)
	held = run.cellWith("ana") != ""
	if undecided := run.erase(othersHave); undecided {
		if !mayWait || run.cellWith("ana") == "" {
			t.Fatalf("seed %d: the erasure waits without a reason", seed)
		}
		return held
	}
	if cell := run.cellWith("ana"); cell != "" {
		t.Fatalf("seed %d: the state has %q", seed, cell)
	}
	got, want := run.do(15_000, append(after, visit(1580, "ana", "1", "1"))...), without.do(15_000, after...)
	if strings.Contains(fmt.Sprint(got), "ana") || exact && !slices.Equal(got, want) {
		t.Fatalf("seed %d: got\n%v, want\n%v", seed, got, want)
	}
	return held
}

func TestErasureKeepsUntrackedValuesThatItCannotAttribute(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, visitStream+"INSERT INTO o SELECT list:collect(mail) AS l FROM s WINDOW TUMBLING_TIME(1 sec);"), nil)
	run.do(0, visit(1, "bob", "", ""))
	if !run.erase(unknownOrigin) {
		t.Error("the pass does not report the value")
	}
	if rows := run.do(60_000); !slices.Equal(rows, []string{`o{"l":["bob@x"]}`}) || run.erase(unknownOrigin) {
		t.Errorf("the window gives %v, or leaves a value", rows)
	}
}

// A total is no personal data, although no message has its value.
func TestStoredTotalsDelayNoErasure(t *testing.T) {
	t.Parallel()
	for _, program := range []string{
		"INSERT INTO o SELECT count() AS n FROM s OUTPUT SNAPSHOT EVERY 10 sec;",
		"INSERT INTO counts SELECT count() AS n FROM s WINDOW TUMBLING_LENGTH(2); INSERT INTO o SELECT max(n) AS m FROM counts;",
	} {
		run := newCellRun(t, compile(t, visitStream+program), nil)
		run.subjects = erasedSet{}
		events, _ := crowd(4, "Oak")
		run.do(0, events...)
		if run.erase(unknownOrigin) {
			t.Errorf("the erasure waits for %s", program)
		}
	}
}

// crowd returns a visit from each of ana, p1, p2 and so on, with falling notes, and the names of the subjects.
func crowd(size int, k string) (events []flow.Event, names []string) {
	for i := range size {
		who := fmt.Sprint("p", i)
		if i == 0 {
			who = "ana"
		}
		events, names = append(events, visit(int64(1+i), who, fmt.Sprint(99-i), k)), append(names, "eu:"+who)
	}
	return events, names
}

func unknownOrigin(value.Value) bool { return false }

func TestErasureWaitsInsteadOfLosingTheResultsOfOthers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		query        string
		size, erased int
		want         string
	}{
		{"max(note) AS m FROM s WINDOW TUMBLING_TIME(1 sec)", 12, 8, `o{"m":"92-p7"}`},
		{"first(note) AS m FROM s WINDOW SESSION(1 sec)", 12, 8, `o{"m":"92-p7"}`},
		{"k, count() AS n FROM s WINDOW TUMBLING_TIME(1 sec) GROUP BY k", 12, 11, `o{"k":"Oak","n":12}`},
		{"distinctCount(k) AS n FROM s WINDOW HOPPING_TIME(1 sec, 1 sec)", 12, 11, `o{"n":1}`},
		{"list:collect(note) AS l FROM s WINDOW TUMBLING_LENGTH(2) OUTPUT ALL EVERY 10 sec", 2, 1, `o{"l":["99-ana","98-p1"]}`},
		{"max(note) AS m, count() AS n FROM s WINDOW TUMBLING_LENGTH(3) OUTPUT ALL EVERY 10 sec", 3, 1, `o{"m":"99-ana","n":3}`},
		{"k, count() AS n FROM s WINDOW TUMBLING_LENGTH(12) GROUP BY k OUTPUT ALL EVERY 10 sec", 12, 12, `o{"k":"Oak","n":12}`},
	} {
		run := newCellRun(t, compile(t, visitStream+"INSERT INTO o SELECT "+c.query+";"), nil)
		run.subjects = erasedSet{}
		events, names := crowd(c.size, "Oak")
		run.do(0, events...)
		waits := run.erase(unknownOrigin, names[:c.erased]...)
		rows := run.do(60_000)
		if !waits || !slices.Equal(rows, []string{c.want}) || len(run.faults) > 0 {
			t.Errorf("%s: waits is %t, and it gives %v and %v", c.query, waits, rows, run.faults)
		}
		if run.erase(unknownOrigin, names[:c.erased]...) || run.cellWith("ana") != "" {
			t.Errorf("%s: the erasure waits after the result has left, and the state has %q", c.query, run.cellWith("ana"))
		}
	}
}

func TestErasureKeepsAKeyedValueOfSeveralSubjects(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		"cache:get(k) AS a, cache:put(k, str:concat(ifThenElse(note == '99-ana', '', cache:get(k)), note)) AS b FROM s": `"a":"99-ana98-p1"`,
		"averageExist FROM s#geo:locationApproximate(k, 1, 0, ifThenElse(note == '-bob', 'EXIT', 'ENTER'), mail, 1, 0)": `"averageExist":true`,
	} {
		run := newCellRun(t, compile(t, visitStream+"INSERT INTO seen SELECT "+query+"; INSERT INTO o SELECT * FROM seen OUTPUT ALL EVERY 10 sec;"), nil)
		run.subjects = erasedSet{}
		events, names := crowd(2, "Oak")
		run.do(60_000, events...)
		waits := run.erase(nil)
		rows := run.do(0, visit(70_000, "bob", "", "Oak"))
		stillWaits := run.erase(nil) // it must not remove the row that has read the value
		if rows = append(rows, run.do(200_000)...); !waits || !stillWaits || len(rows) != 1 || !strings.Contains(rows[0], want) || len(run.faults) > 0 {
			t.Errorf("%s: waits is %t and %t, and it gives %v and %v", query, waits, stillWaits, rows, run.faults)
		}
		if run.erase(nil, append(names, "eu:bob")...) || run.cellWith("ana") != "" {
			t.Errorf("%s: the value outlasts its last subject: %q", query, run.cellWith("ana"))
		}
	}
}

// The input can have the value only from erased subjects, although others have contributed to it.
func TestErasureResetsNoKeyedValueOfUnknownOrigin(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		"cache:get(k) AS a, cache:put(k, note) AS b FROM s":                                                             `"a":"99-ana"`,
		"averageExist FROM s#geo:locationApproximate(k, 1, 0, ifThenElse(note == '-bob', 'EXIT', 'ENTER'), mail, 1, 0)": `"averageExist":true`,
	} {
		run := newCellRun(t, compile(t, visitStream+"INSERT INTO o SELECT "+query+";"), nil)
		events, _ := crowd(1, "Oak")
		run.do(0, events...)
		waits := run.erase(notOfAna)
		if rows := fmt.Sprint(run.do(0, visit(20, "bob", "", "Oak"))); !waits || !strings.Contains(rows, want) {
			t.Errorf("%s: waits is %t, and it gives %s", query, waits, rows)
		}
	}
}

func TestCommonKeyDelaysAnErasureOnlyWithoutAKnownHolder(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, visitStream+"INSERT INTO o SELECT k, count() AS n FROM s GROUP BY k;"), nil)
	run.subjects = erasedSet{}
	events, names := crowd(12, "Oak")
	run.do(0, events...)
	if run.erase(nil, names[:6]...) {
		t.Error("the erasure waits although a listed holder is left")
	}
	for _, othersHave := range []bool{true, false} {
		if waits := run.erase(func(value.Value) bool { return othersHave }, names...); waits == othersHave {
			t.Errorf("with the evidence %t, waits is %t", othersHave, waits)
		}
	}
	if rows := run.do(0, visit(20, "bob", "", "Oak")); !slices.Equal(rows, []string{`o{"k":"Oak","n":13}`}) || run.erase(nil, names...) {
		t.Errorf("a new holder gives %v, or does not end the wait", rows)
	}
}

func TestRowsListTheirSubjectsAndConditions(t *testing.T) {
	t.Parallel()
	hash := func(who string) string { return `["` + erasedSet{}.Hash([]byte("eu:"+who)) + `"]` }
	both := "[" + hash("ana") + "," + hash("p1") + "]"
	for _, c := range []struct {
		query  string
		size   int
		erased erasedSet
		want   string // the end of the list
	}{
		{"k FROM s", 2, nil, "eu:p1"},
		{"k, count() AS n FROM s GROUP BY k", 2, nil, both},
		{"k, count() AS n FROM s GROUP BY k", 9, nil, hash("p6") + ",[7]]"},
		{"k, count() AS n FROM s WINDOW SLIDING_LENGTH(5) GROUP BY k", 2, nil, "[" + hash("p1") + "," + hash("ana") + "]"},
		{"max(note) AS m FROM s", 2, nil, both + " eu:ana"},
		{"max(note) AS m FROM s", 2, erasedSet{"eu:ana": true}, both + " eu:ana"},
		{"max(note) AS m FROM s WINDOW SLIDING_LENGTH(50)", 40, nil, "[[7]]"},
	} {
		run := newCellRun(t, compile(t, visitStream+"INSERT INTO o SELECT "+c.query+";"), nil)
		events, _ := crowd(c.size, "Oak")
		run.table.Begin(&run.store)
		rows := run.Do(&flow.Step{Events: events, Now: 1, Subjects: erasedSet{}}).Rows
		if got := strings.Join(rows[len(rows)-1].Subjects(c.erased, 7), " "); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s with %d subjects: got %s, want %s", c.query, c.size, got, c.want)
		}
	}
}

func TestErasureOfALargeStateTakesSeveralSteps(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, visitStream+"INSERT INTO o SELECT distinctCount(note) AS n FROM s WINDOW TUMBLING_TIME(10 sec);"), nil)
	run.subjects = erasedSet{}
	events := []flow.Event{visit(1, "bob", "", "")}
	for i := range 600 {
		events = append(events, visit(2, "ana", fmt.Sprintf("%010000d", i), ""))
	}
	run.do(0, events...)
	steps := run.steps
	run.erase(nil)
	steps = run.steps - steps
	if rows := run.do(60_000); steps < 2 || !slices.Equal(rows, []string{`o{"n":1}`}) {
		t.Errorf("%d steps leave %v", steps, rows)
	}
}
