package flow_test

import (
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/internal/datatest"
)

type temperature struct {
	at time.Time
	v  float64
}

// loadTemperatures returns eleven weeks of readings from a real machine, and the days on which it failed. If the data set is
// missing, it generates a similar series: a reading every five minutes that drifts around 86 degrees, and drops far below for
// some hours at each failure.
func loadTemperatures(t *testing.T) (out []temperature, failed []string) {
	if folder, found := datatest.Find(t); found {
		file, err := os.Open(filepath.Join(folder, "machine-temperature.csv"))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = file.Close() }()
		lines, err := csv.NewReader(file).ReadAll()
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range lines[1:] {
			at, err := time.Parse(time.DateTime, line[0])
			v, bad := strconv.ParseFloat(line[1], 64)
			if err != nil || bad != nil {
				t.Fatal(line, err, bad)
			}
			out = append(out, temperature{at, v})
		}
		return out, []string{"2013-12-16", "2014-02-08"}
	}
	rnd, at, level := rand.New(rand.NewPCG(1, 2)), time.Date(2013, 12, 2, 21, 15, 0, 0, time.UTC), 86.0
	for n := range 22_695 {
		level += (86-level)/200 + rnd.NormFloat64()
		v := level
		if n%10_000 > 9_900 {
			v = 20 + rnd.NormFloat64()*3
		}
		if out = append(out, temperature{at.Add(time.Duration(n) * 5 * time.Minute), v}); n%10_000 == 9_915 {
			failed = append(failed, out[n].at.Format(time.DateOnly))
		}
	}
	return out, failed
}

// TestTemperatureReplayDetectsFailures replays a machine's temperatures through hourly averages and a pattern that detects drops. The result
// must equal a naive computation, and include the days on which the machine failed.
func TestTemperatureReplayDetectsFailures(t *testing.T) {
	t.Parallel()
	readings, failed := loadTemperatures(t)
	plan := compile(t, `CREATE STREAM readings (temperature DOUBLE);
INSERT INTO hours SELECT windowStart() AS hour, avg(temperature) AS average, min(temperature) AS least, count() AS n FROM readings WINDOW TUMBLING_TIME(1 hour);
INSERT INTO failures SELECT b.hour AS hour, math:round(a.average * 1000) AS before, math:round(b.average * 1000) AS after, b.least AS least, b.n AS n
FROM EVERY a=hours[average >= 45] -> b=hours[average < 45] WITHIN 1 hour;`)
	run, now := plan.New(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	var got []string
	for part := range slices.Chunk(readings, 5000) {
		var events []flow.Event
		for _, r := range part {
			events = append(events, flow.Event{Origin: 1, At: now, Time: r.at.UnixMilli(), Payload: fmt.Appendf(nil, `{"temperature": %v}`, r.v)})
		}
		rows, faults := runStep(run, 0, events...)
		if len(faults) > 0 {
			t.Fatal(faults)
		}
		got = append(got, rows...)
		var err error
		if run, err = plan.Resume(run.State()); err != nil {
			t.Fatal(err)
		}
	}
	want, days := naiveTemperatureDrops(readings)
	if !slices.Equal(got, want) || run.Late != 0 {
		t.Errorf("%d late, and\n%s\nwant\n%s", run.Late, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	for _, day := range failed {
		if !slices.Contains(days, day) {
			t.Errorf("the failure of %s is not among %v", day, days)
		}
	}
}

// naiveTemperatureDrops computes the expected rows of TestTemperatureReplayDetectsFailures, and their days.
func naiveTemperatureDrops(readings []temperature) (rows, days []string) {
	type hour struct {
		at         time.Time
		sum, least float64
		n          int
	}
	var hours []hour
	for _, r := range readings {
		at := r.at.Truncate(time.Hour)
		if len(hours) == 0 || hours[len(hours)-1].at != at {
			hours = append(hours, hour{at: at, least: r.v})
		}
		h := &hours[len(hours)-1]
		h.sum, h.least, h.n = h.sum+r.v, min(h.least, r.v), h.n+1
	}
	for i := 1; i < len(hours); i++ {
		a, b := hours[i-1], hours[i]
		before, after := a.sum/float64(a.n), b.sum/float64(b.n)
		if before >= 45 && after < 45 && b.at.Sub(a.at) == time.Hour {
			rows = append(rows, fmt.Sprintf(`failures{"after":%.0f,"before":%.0f,"hour":%d,"least":%v,"n":%d}`, after*1000, before*1000, b.at.UnixMilli(), b.least, b.n))
			days = append(days, b.at.Format(time.DateOnly))
		}
	}
	return rows, days
}
