package flow_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

const (
	sums = `CREATE STREAM s (v LONG); INSERT INTO o SELECT sum(v) AS sum FROM s WINDOW TUMBLING_TIME(2 sec);`
	past = 1_767_225_600_000
	day  = 86_400_000
	now  = past + 300*day
)

func timed(published, at int64, payload string) flow.Event {
	return flow.Event{Origin: 1, At: published, Time: at, Payload: []byte(payload)}
}

// TestWrongMessagesMakeNoOthersLate puts one message before or between two good ones, live and in a backfill.
func TestWrongMessagesMakeNoOthersLate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		good  int64
		wrong flow.Event
	}{
		"a day ahead":                {now, timed(now, now+day, `{"v": 100}`)},
		"half a minute ahead":        {now, timed(now, now+30_000, `{"v": 100}`)},
		"microseconds":               {now, timed(now, now*1000, `{"v": 100}`)},
		"poison a day ahead":         {now, timed(now, now+day, `"junk"`)},
		"poison in a backfill":       {past, timed(now, 0, `"junk"`)},
		"microseconds in a backfill": {past, timed(now, past*1000, `{"v": 100}`)},
	} {
		for place := range 2 {
			run := compile(t, sums).New()
			rows, _ := do(run, now, slices.Insert([]flow.Event{timed(now, c.good, `{"v": 1}`), timed(now, c.good+100, `{"v": 2}`)}, place, c.wrong)...)
			closed, _ := do(run, now+4000)
			if rows = append(rows, closed...); !slices.Equal(rows, []string{`o{"sum":3}`}) || run.Late > 0 {
				t.Errorf("%s at place %d: %q, %d late", name, place, rows, run.Late)
			}
		}
	}
}

// TestFutureEventsWaitForTheirWindow has no event that sets the clock, and a restart before the clock starts.
func TestFutureEventsWaitForTheirWindow(t *testing.T) {
	t.Parallel()
	plan := compile(t, sums)
	run := plan.New()
	do(run, 0, timed(now, now+day, `{"v": 7}`))
	run, err := plan.Resume(run.State())
	if err != nil {
		t.Fatal(err)
	}
	if rows, _ := do(run, now+day); len(rows) > 0 {
		t.Errorf("before the end of the window: %q", rows)
	}
	if mark := flow.WatermarkIn(run.State()); mark != now+day-1000 {
		t.Errorf("the watermark is %d", mark)
	}
	if rows, _ := do(run, now+day+3000); !slices.Equal(rows, []string{`o{"sum":7}`}) {
		t.Errorf("after it: %q", rows)
	}
}
