package figures_test

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/node/figures"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// testMetrics has one figure (metric) that is downsampled by its mean, and one by its maximum.
var testMetrics = []figures.Figure{{Name: "writes"}, {Name: "lag", Max: true}}

const startMs = int64(1_800_000_000_000) // on an hour boundary

func open(t *testing.T, db kv.DB, list []figures.Figure) *figures.Recorder {
	t.Helper()
	r, err := figures.Open(db, []byte("f"), list)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// latestValues returns the newest value of each metric in the time range figures.Spans[span].
func latestValues(r *figures.Recorder, span int, now int64) (out []float64) {
	_, columns := r.Read(figures.Spans[span], now)
	for _, c := range columns {
		out = append(out, c[len(c)-1])
	}
	return out
}

// Samples are aggregated into the coarser steps of the longer time ranges.
func TestSamplesAreDownsampled(t *testing.T) {
	t.Parallel()
	db := memory.New(memory.Options{})
	r := open(t, db, testMetrics)
	step, now := figures.Interval.Milliseconds(), startMs
	for i := range int64(13) { // two minutes and ten seconds
		now = startMs + i*step
		if err := r.Add(now, []float64{float64(i), float64(20 - i)}); err != nil {
			t.Fatal(err)
		}
	}
	for _, r := range []*figures.Recorder{r, open(t, db, testMetrics)} { // after a restart too
		if got := latestValues(r, 0, now); got[0] != 12 || got[1] != 8 {
			t.Errorf("the last ten seconds are %v", got)
		}
		if got := latestValues(r, 2, startMs+step); got[0] != 5.5 || got[1] != 20 {
			t.Errorf("the first two minutes are %v: want the mean of 0 to 11 and the largest of 20 to 9", got)
		}
		if got := latestValues(r, 3, now); got[0] != 6 || got[1] != 20 {
			t.Errorf("the hour is %v", got)
		}
	}
}

func TestSpans(t *testing.T) {
	t.Parallel()
	r := open(t, memory.New(memory.Options{}), testMetrics)
	now := startMs + 40*24*time.Hour.Milliseconds()
	for _, at := range []int64{startMs, now} { // the first is over a month old, so its ring buffer slots now stand for later times
		if err := r.Add(at, []float64{1, math.NaN()}); err != nil {
			t.Fatal(err)
		}
	}
	for _, span := range figures.Spans {
		at, columns := r.Read(span, now)
		if len(at) != len(columns[0]) || at[len(at)-1] != now || at[1]-at[0] != span.Step().Milliseconds() {
			t.Fatalf("%s: %d steps until %d", span.Name, len(at), at[len(at)-1])
		}
		known := 0
		for i := range at {
			if !math.IsNaN(columns[0][i]) {
				known++
			}
			if !math.IsNaN(columns[1][i]) {
				t.Errorf("%s: a value that was never recorded: %v", span.Name, columns[1][i])
			}
		}
		if known != 1 {
			t.Errorf("%s has %d values instead of one", span.Name, known)
		}
	}
}

// Reopening with a different list of metrics keeps the history of those that remain.
func TestChangedMetricListKeepsHistory(t *testing.T) {
	t.Parallel()
	db := memory.New(memory.Options{})
	if err := open(t, db, testMetrics).Add(startMs, []float64{1, 2}); err != nil {
		t.Fatal(err)
	}
	r := open(t, db, []figures.Figure{{Name: "new"}, {Name: "lag", Max: true}})
	if got := latestValues(r, 0, startMs); !math.IsNaN(got[0]) || got[1] != 2 {
		t.Errorf("got %v, want a gap and 2", got)
	}
	if err := r.Add(startMs+figures.Interval.Milliseconds(), []float64{3, 4}); err != nil {
		t.Fatal(err)
	}
}

// Append stores the same data as Recorder.Add.
func TestAppendIsAddWithoutARecorder(t *testing.T) {
	t.Parallel()
	db, other := memory.New(memory.Options{}), memory.New(memory.Options{})
	list := []figures.Figure{{Name: "writes", Sum: true}, {Name: "lag", Max: true}, {Name: "load"}}
	r := open(t, db, list)
	for i := range int64(400) { // wraps around the one-hour ring buffer
		now, values := startMs+i*figures.Interval.Milliseconds(), []float64{float64(i), float64(i % 7), float64(i % 5)}
		if err := errors.Join(r.Add(now, values), figures.Append(other, []byte("f"), list, now, values)); err != nil {
			t.Fatal(err)
		}
	}
	now := startMs + 400*figures.Interval.Milliseconds()
	for _, span := range figures.Spans {
		_, want := r.Read(span, now)
		if _, got := open(t, other, list).Read(span, now); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: %v, want %v", span.Name, got, want)
		}
	}
}
