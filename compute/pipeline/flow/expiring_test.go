package flow_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// naiveWindow is a reference model of a sliding window, grouped by k. With shared, the length limit applies to all groups
// together. With unique, a row replaces an earlier one with the same v.
type naiveWindow struct {
	length, ms     int64
	shared, unique bool
	rows           []reading
	out            []string
}

func (w *naiveWindow) emit(own reading, at int64) {
	var values []int64
	for _, x := range w.rows {
		if x.key == own.key {
			values = append(values, x.v)
		}
	}
	first, highest := "null", "null"
	if len(values) > 0 {
		first, highest = fmt.Sprint(values[0]), fmt.Sprint(slices.Max(values))
	}
	w.out = append(w.out, fmt.Sprintf(`o{"f":%s,"hi":%s,"k":%q,"n":%d,"t":%d,"v":%d}`, first, highest, own.key, len(values), at, own.v))
}

func (w *naiveWindow) remove(i int, at int64) {
	x := w.rows[i]
	w.rows = slices.Delete(w.rows, i, i+1)
	w.emit(x, at)
}

func (w *naiveWindow) expire(at int64) {
	for w.ms > 0 && len(w.rows) > 0 && w.rows[0].time+w.ms <= at {
		w.remove(0, w.rows[0].time+w.ms)
	}
}

func (w *naiveWindow) add(x reading) {
	w.expire(x.time)
	if i := slices.IndexFunc(w.rows, func(y reading) bool { return y.v == x.v }); i >= 0 && w.unique {
		w.remove(i, x.time)
	}
	var counted []int
	for i, y := range w.rows {
		if w.shared || y.key == x.key {
			counted = append(counted, i)
		}
	}
	if w.length > 0 && int64(len(counted)) == w.length {
		w.remove(counted[0], x.time)
	}
	w.rows = append(w.rows, x)
	w.emit(x, x.time)
}

func TestAllEventsOutputMatchesNaiveWindow(t *testing.T) {
	t.Parallel()
	for window, empty := range map[string]naiveWindow{
		"SLIDING_TIME(200 ms)":           {ms: 200},
		"SLIDING_TIME(210 ms)":           {ms: 210, shared: true},
		"UNIQUE:SLIDING_TIME(v, 300 ms)": {ms: 300, unique: true},
		"SLIDING_LENGTH(1)":              {length: 1},
		"SLIDING_LENGTH(4)":              {length: 4, shared: true},
		"UNIQUE:SLIDING_LENGTH(v, 2)":    {length: 2, unique: true},
		"UNIQUE:SLIDING_LENGTH(v, 5)":    {length: 5, unique: true, shared: true},
	} {
		program := mixedStream + "INSERT ALL EVENTS INTO o SELECT k, v, count() AS n, max(v) AS hi, first(v) AS f, eventTimestamp() AS t FROM s WINDOW " + window + " GROUP BY k;"
		if empty.shared {
			program = "@App:language('2') " + program
		}
		plan := compile(t, program)
		for seed := range testsize.Of[uint64](2, 30) {
			rnd, model, at := rand.New(rand.NewPCG(seed, 3)), empty, int64(1000)
			var events []flow.Event
			for range 100 {
				at += 10 + 10*rnd.Int64N(6)
				x := reading{time: at, key: fmt.Sprint(rnd.IntN(3)), v: rnd.Int64N(9)}
				model.add(x)
				events = append(events, event(at, fmt.Sprintf(`{"k":%q,"v":%d}`, x.key, x.v)))
			}
			for i := 1; model.ms > 0 && i < len(events); i += 3 {
				events[i-1], events[i] = events[i], events[i-1]
			}
			model.expire(endOfTime)
			run := newCellRun(t, plan, nil)
			if got := run.processInRandomSteps(seed, events); !slices.Equal(got, model.out) || model.ms > 0 && run.store.Len() > 0 {
				t.Fatalf("%s, seed %d: %d cells are left after\n%s\nwant\n%s", window, seed, run.store.Len(), got, model.out)
			}
		}
	}
}

// Rows expire from a sliding window even if no further event arrives.
func TestRowsExpireWhileInputIsIdle(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, mixedStream+"INSERT EXPIRED EVENTS INTO o SELECT v FROM s WINDOW SLIDING_TIME(5 sec);"), nil)
	if rows := run.do(2000, event(1000, `{"v":7}`)); len(rows) > 0 || run.MillisUntilDue() != 4300 {
		t.Errorf("%q, and waits %d", rows, run.MillisUntilDue())
	}
	if rows := run.do(6300); !slices.Equal(rows, []string{`o{"v":7}`}) || run.MillisUntilDue() != 0 {
		t.Errorf("%q, and waits %d", rows, run.MillisUntilDue())
	}
}

func TestCronWindowsFollowTheirSchedule(t *testing.T) {
	t.Parallel()
	const (
		hour    = 3_600_000
		program = mixedStream + "INSERT INTO o SELECT windowStart() / 3600000 AS h, count() AS n FROM s WINDOW CRON('0 6,14 * * *');"
	)
	plan := compile(t, program)
	rows := newCellRun(t, plan, nil).processInRandomSteps(1, []flow.Event{event(6*hour, `{}`), event(14*hour, `{}`), event(14*hour-1, `{}`), event(29*hour, `{}`), event(55*hour, `{}`)})
	if want := []string{`o{"h":6,"n":2}`, `o{"h":14,"n":2}`, `o{"h":54,"n":1}`}; !slices.Equal(rows, want) {
		t.Errorf("%q, want %q", rows, want)
	}
	if plan.LostStates(compile(t, program)) != nil || plan.LostStates(compile(t, strings.Replace(program, "14", "15", 1))) == nil {
		t.Error("the identity of the window does not follow its schedule")
	}
}
