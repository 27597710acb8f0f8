package flow_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

const twoStreams = "@App:language('2') @App:placement('one') @App:lateness('30 ms') CREATE STREAM s (k LONG, v LONG); CREATE STREAM t (k LONG, v LONG); "

// arrivalCheck tests that results do not depend on arrival order. It delivers the events of three origins (publishing
// locations) in a random order and in random steps (transactions), with a minimal state cache.
type arrivalCheck struct {
	*cellRun
	rnd    *rand.Rand
	mutate func(*flow.Step) // may be nil
	inputs [2][]naiveRow
	events []flow.Event // those that have not arrived
	rows   []flow.Row
}

// newArrivalCheck makes events with many ties and some gaps. Within a source they are out of order by at most the lateness.
func newArrivalCheck(t *testing.T, program string, seed uint64) *arrivalCheck {
	c := &arrivalCheck{cellRun: newCellRun(t, compile(t, program), nil), rnd: rand.New(rand.NewPCG(seed, 9))}
	sources, published := make([][]flow.Event, 6), int64(100)
	for i := range 60 {
		published += 10*(c.rnd.Int64N(3)/2) + 200*(c.rnd.Int64N(30)/29)
		x, source := naiveRow{at: published - 10*c.rnd.Int64N(4), k: c.rnd.Int64N(naiveKeys), v: c.rnd.Int64N(12), rank: i}, c.rnd.IntN(len(sources))
		input := source % len(c.plan.Inputs)
		c.inputs[input] = append(c.inputs[input], x)
		source = source/2*2 + input
		sources[source] = append(sources[source], flow.Event{Input: input, Origin: clock.Origin(1 + source/2), At: published, Count: uint16(i), Time: x.at,
			Payload: fmt.Appendf(nil, `{"k":%d,"v":%d}`, x.k, x.v)})
	}
	for burst := 1 + c.rnd.IntN(6); len(c.events) < 60; {
		source := &sources[c.rnd.IntN(len(sources))]
		n := min(len(*source), burst)
		c.events, *source = append(c.events, (*source)[:n]...), (*source)[n:]
	}
	return c
}

// deliver processes a backlog of events. upto is the time up to which the logs of all origins are complete, as known at the time now.
func (c *arrivalCheck) deliver(events []flow.Event, upto, now int64) {
	for more := true; more; {
		n, budget := min(len(events), 1+c.rnd.IntN(8)), 1+c.rnd.IntN(40)
		step := flow.Step{Events: slices.Clone(events[:n]), Now: now, Upto: upto, UptoObservedAt: now, Overdue: func() bool { budget--; return budget < 0 }}
		for _, e := range events[n:] {
			step.Unread = append(step.Unread, flow.Source{Input: e.Input, Origin: e.Origin})
		}
		if c.mutate != nil {
			c.mutate(&step)
		}
		c.table.Begin(&c.store)
		out := c.Do(&step)
		if c.Err() != nil || len(out.Faults) > 0 {
			c.t.Fatal(c.Err(), out.Faults)
		}
		if c.commit(); c.rnd.IntN(2) == 0 {
			c.reopen()
		}
		c.rows, events = append(c.rows, out.Rows...), events[out.Consumed:]
		more = out.More || len(events) > 0
	}
}

// compare checks the final rows, and that each provisional row (an early result of an open window) is finalized once.
func (c *arrivalCheck) compare(rows []naiveRow) error {
	var got, want []string
	open := map[string]bool{}
	for _, row := range c.rows {
		if r := row.Revision; r != nil {
			if open[r.ID] = !open[r.ID]; open[r.ID] != (r.Kind == flow.Provisional) {
				return fmt.Errorf("the %s row %s is out of sequence", r.Kind, row.Text)
			}
		}
		if row.Revision == nil || row.Revision.Kind == flow.Final {
			got = append(got, fmt.Sprintf("%05d %s", row.Time, row.Text))
		}
	}
	for id, isOpen := range open {
		if isOpen {
			return fmt.Errorf("the provisional row %s is never finalized", id)
		}
	}
	for _, x := range rows {
		want = append(want, fmt.Sprintf(`%05d {"k":%d,"v":%d}`, x.at, x.k, x.v))
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) || c.Late > 0 {
		return fmt.Errorf("%d late, rows\n%v, want\n%v", c.Late, got, want)
	}
	return nil
}

// checkChain compares a chain of queries with their naive reference implementations, and returns the number of result rows.
// Unless the queries keep state indefinitely, they must leave no entries (cells) in the state store.
func checkChain(t *testing.T, seed uint64, mutate func(*flow.Step), chain ...naiveQuery) (int, error) {
	program, from := twoStreams, "s"
	for _, q := range chain {
		program, from = program+"INSERT INTO "+from+"o SELECT "+strings.ReplaceAll(q.text, "$", from)+"; ", from+"o"
	}
	c := newArrivalCheck(t, program, seed)
	c.mutate = mutate
	c.deliver(c.events, endOfTime, 0)
	rows := c.inputs[0]
	for _, q := range chain {
		rows = q.apply(rows, c.inputs[1])
	}
	if err := c.compare(rows); err != nil {
		return 0, fmt.Errorf("%s with seed %d: %w", program, seed, err)
	}
	if keepsState := strings.Contains(program, "LENGTH") || strings.Contains(program, "EVENTS") || strings.Contains(program, "k OUTPUT"); !keepsState && c.store.Len() > 0 {
		return 0, fmt.Errorf("%s with seed %d leaves %d cells", program, seed, c.store.Len())
	}
	return len(rows), nil
}

func TestResultsAreIndependentOfArrivalOrder(t *testing.T) {
	t.Parallel()
	queries := naiveQueries()
	for i, first := range queries {
		total := 0
		for n := range testsize.Of(10, 4*len(queries)) {
			chain := []naiveQuery{first, queries[(3*i+n)%len(queries)], queries[(i+7*n)%len(queries)]}
			rows, err := checkChain(t, uint64(1000*i+n), nil, chain[:1+n%3]...)
			if total += rows; err != nil {
				t.Error(err)
				break
			}
		}
		if total == 0 {
			t.Errorf("%s gives no rows", first.text)
		}
	}
}

// checkChain detects bugs in event-time handling that are injected on purpose.
func TestInjectedEventTimeBugsAreDetected(t *testing.T) {
	t.Parallel()
	arrivals := uint16(0)
	for name, mutate := range map[string]func(*flow.Step){
		"an unread input taken as idle": func(s *flow.Step) { s.Unread = nil },
		"ties released by arrival": func(s *flow.Step) {
			for i := range s.Events {
				arrivals++
				s.Events[i].At, s.Events[i].Count = 1_000_000, arrivals
			}
		},
	} {
		if _, err := checkChain(t, 0, mutate, naiveQueries()[0]); err == nil {
			t.Errorf("the check misses %s", name)
		}
	}
}

// checkNetworkPartition withholds the third origin's events after the time 150 and delivers them last. It counts the rows of
// each revision kind in kinds.
func checkNetworkPartition(t *testing.T, q naiveQuery, seed uint64, tamper func(*state.Changes), kinds map[flow.RevisionKind]int) error {
	text := strings.ReplaceAll(q.text, "$", "s")
	c := newArrivalCheck(t, "@App:provisional('1 sec') "+twoStreams+"INSERT INTO o SELECT "+text+" HAVING v % 2 == 0;", seed)
	c.tamper = tamper
	byWithheld := map[bool][]flow.Event{}
	for _, e := range c.events {
		withheld := e.Origin == 3 && e.At > 150
		byWithheld[withheld] = append(byWithheld[withheld], e)
	}
	if c.deliver(byWithheld[false], 150, 1150); slices.ContainsFunc(c.rows, func(r flow.Row) bool { return r.Revision != nil }) {
		t.Error("a provisional row has come early")
	}
	c.deliver(nil, 150, 1300)
	c.deliver(nil, 0, 9000) // after a restart, the location does not know up to when the logs are complete
	c.deliver(byWithheld[true], endOfTime, endOfTime)
	for _, row := range c.rows {
		if row.Revision != nil {
			kinds[row.Revision.Kind]++
		}
	}
	if c.store.Len() > 0 {
		t.Errorf("%d cells are left", c.store.Len())
	}
	return c.compare(where(q.apply(c.inputs[0], nil), func(x naiveRow) bool { return x.v%2 == 0 }))
}

func TestProvisionalRowsAreFinalized(t *testing.T) {
	t.Parallel()
	dropProvisionalState := func(changes *state.Changes) {
		changes.Cells = slices.DeleteFunc(changes.Cells, func(cell state.Cell) bool { return strings.HasPrefix(string(cell.Key), "\x01wv") })
	}
	for window, size := range map[string]int64{"TUMBLING_TIME(50 ms)": 50, "HOPPING_TIME(150 ms, 50 ms)": 150} {
		q, kinds := unary(mixTotals+"WINDOW "+window+" GROUP BY k", inPeriods(size, 50, groupRows)), map[flow.RevisionKind]int{}
		for seed := range testsize.Of[uint64](6, 100) {
			if err := checkNetworkPartition(t, q, seed, nil, kinds); err != nil {
				t.Fatalf("%s, seed %d: %v", window, seed, err)
			}
		}
		if len(kinds) != 3 {
			t.Errorf("%s gives only %v", window, kinds)
		}
		if checkNetworkPartition(t, q, 0, dropProvisionalState, kinds) == nil {
			t.Errorf("%s: the check misses a provisional row that is never retracted", window)
		}
	}
}

func TestSnapshotsComeForEachPeriod(t *testing.T) {
	t.Parallel()
	const every, until = 30, 2400
	q := unary("", func(rows []naiveRow) (out []naiveRow) {
		for end := int64(every); end <= until; end += every {
			before := where(rows, func(x naiveRow) bool { return x.at < end })
			out = append(out, groupRows(before, end-1)...)
		}
		return out
	})
	for seed := range testsize.Of[uint64](3, 50) {
		c := newArrivalCheck(t, twoStreams+"INSERT INTO o SELECT "+strings.ReplaceAll(mixTotals, "$", "s")+"GROUP BY k OUTPUT SNAPSHOT EVERY 30 ms;", seed)
		c.deliver(c.events, until+100, 0)
		c.rows = slices.DeleteFunc(c.rows, func(row flow.Row) bool { return row.Time >= until })
		if err := c.compare(q.apply(c.inputs[0], nil)); err != nil {
			t.Fatalf("seed %d: %.500v", seed, err)
		}
	}
}

func TestAbsencesAndPairsInAnyOrderOfArrival(t *testing.T) {
	t.Parallel()
	const start, pair, absence = mixPair + "EVERY a=s -> ", "b=t[k == a.k AND v < 6] AND c=t[k == a.k AND v >= 6]", "NOT s[k == a.k] FOR 20 ms"
	// A stage models one element of a pattern. It returns the row b with the time at which the element matched, the remaining rows,
	// and whether it matched.
	type stage func(b naiveRow, later []naiveRow) (naiveRow, []naiveRow, bool)
	matchBoth := func(b naiveRow, later []naiveRow) (naiveRow, []naiveRow, bool) {
		low := slices.IndexFunc(later, func(x naiveRow) bool { return x.right && x.v < 6 })
		high := slices.IndexFunc(later, func(x naiveRow) bool { return x.right && x.v >= 6 })
		if low < 0 || high < 0 {
			return b, nil, false
		}
		return naiveRow{at: later[max(low, high)].at, v: later[low].v}, later[max(low, high)+1:], true
	}
	matchAbsence := func(b naiveRow, later []naiveRow) (naiveRow, []naiveRow, bool) {
		b.at += 20
		return b, where(later, func(x naiveRow) bool { return x.at >= b.at }), !slices.ContainsFunc(later, func(x naiveRow) bool { return !x.right && x.at < b.at })
	}
	matchOne := func(_ naiveRow, later []naiveRow) (naiveRow, []naiveRow, bool) {
		if i := slices.IndexFunc(later, func(x naiveRow) bool { return x.right }); i >= 0 {
			return later[i], later[i+1:], true
		}
		return naiveRow{}, nil, false
	}
	for text, stages := range map[string][]stage{
		pair: {matchBoth}, pair + " -> " + absence: {matchBoth, matchAbsence}, absence + " -> " + pair: {matchAbsence, matchBoth},
		absence + " -> b=t[k == a.k]": {matchAbsence, matchOne}, "b=t[k == a.k] -> " + absence: {matchOne, matchAbsence},
	} {
		q := naivePattern(start+text+" WITHIN 60 ms", func(a naiveRow, later []naiveRow) (naiveRow, bool) {
			b, later, found := a, where(later, func(x naiveRow) bool { return x.k == a.k }), true
			for i := 0; found && i < len(stages); i++ {
				b, later, found = stages[i](b, later)
			}
			return b, found && b.at-a.at <= 60
		})
		matches := 0
		for seed := range testsize.Of[uint64](8, 100) {
			program := twoStreams + "INSERT INTO o SELECT " + q.text
			if strings.HasSuffix(text, absence) && seed%2 == 0 { // language 1 reorders these too
				program = strings.TrimPrefix(program, "@App:language('2')")
			}
			c := newArrivalCheck(t, program, seed)
			c.deliver(c.events, endOfTime, 0)
			if err := c.compare(q.apply(c.inputs[0], c.inputs[1])); err != nil {
				t.Fatalf("%s, seed %d: %v", program, seed, err)
			}
			matches += len(c.rows)
		}
		if matches == 0 {
			t.Errorf("%s never matches", text)
		}
	}
}
