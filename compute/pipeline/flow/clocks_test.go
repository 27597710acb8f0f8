package flow_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

const (
	sumProgram = `CREATE STREAM s (v LONG); INSERT INTO o SELECT sum(v) AS sum FROM s WINDOW TUMBLING_TIME(2 sec);`
	past       = 1_767_225_600_000
	day        = 86_400_000
	now        = past + 300*day
)

func timedEvent(published, at int64, payload string) flow.Event {
	return flow.Event{Origin: 1, At: published, Time: at, Payload: []byte(payload)}
}

// A malformed message, or one with a wrong time, must not make valid messages late. It comes before or between two valid ones,
// both live and in a backfill.
func TestBadMessageDoesNotMakeValidOnesLate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		validTime int64
		wrong     flow.Event
	}{
		"a day ahead":                {now, timedEvent(now, now+day, `{"v": 100}`)},
		"half a minute ahead":        {now, timedEvent(now, now+30_000, `{"v": 100}`)},
		"microseconds":               {now, timedEvent(now, now*1000, `{"v": 100}`)},
		"poison a day ahead":         {now, timedEvent(now, now+day, `"junk"`)},
		"poison in a backfill":       {past, timedEvent(now, 0, `"junk"`)},
		"microseconds in a backfill": {past, timedEvent(now, past*1000, `{"v": 100}`)},
	} {
		for position := range 2 {
			run := compile(t, sumProgram).New()
			rows, _ := runStep(run, now, slices.Insert([]flow.Event{timedEvent(now, c.validTime, `{"v": 1}`), timedEvent(now, c.validTime+100, `{"v": 2}`)}, position, c.wrong)...)
			closed, _ := runStep(run, now+4000)
			if rows = append(rows, closed...); !slices.Equal(rows, []string{`o{"sum":3}`}) || run.Late > 0 {
				t.Errorf("%s at position %d: %q, %d late", name, position, rows, run.Late)
			}
		}
	}
}

// An event from the future does not advance the watermark. Its window closes only when that time is reached, even after a restart.
func TestFutureEventsWaitForTheirWindow(t *testing.T) {
	t.Parallel()
	plan := compile(t, sumProgram)
	run := plan.New()
	runStep(run, 0, timedEvent(now, now+day, `{"v": 7}`))
	run, err := plan.Resume(run.State())
	if err != nil {
		t.Fatal(err)
	}
	if rows, _ := runStep(run, now+day); len(rows) > 0 {
		t.Errorf("before the end of the window: %q", rows)
	}
	if mark := flow.WatermarkIn(run.Header()); mark != now+day-1000 {
		t.Errorf("the watermark is %d", mark)
	}
	if rows, _ := runStep(run, now+day+3000); !slices.Equal(rows, []string{`o{"sum":7}`}) {
		t.Errorf("after it: %q", rows)
	}
}
