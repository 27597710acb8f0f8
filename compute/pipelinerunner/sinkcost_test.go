package pipelinerunner_test

import (
	"runtime"
	"slices"
	"testing"
	"time"
)

// TestSinkCostIsLinear checks that the allocations per row are about the same for backlogs of 40 and 400 rows.
func TestSinkCostIsLinear(t *testing.T) {
	perRow := func(rows int) (objects, bytes float64) {
		atLocation(t, func(l *location) {
			l.createStream("done")
			l.saveQuery("add", `INSERT {v: @v} INTO done`)
			l.deploy(querySink)
			var before, after runtime.MemStats
			objects = testing.AllocsPerRun(1, func() {
				runtime.ReadMemStats(&before)
				l.publish("s", slices.Repeat([]string{`{"v":"a"}`}, rows)...)
				l.advance(time.Second)
				runtime.ReadMemStats(&after)
			})
			if bytes = float64(after.TotalAlloc - before.TotalAlloc); len(l.messages("done")) != 2*rows { // the first run is a warm-up
				l.t.Fatalf("%d of %d rows have reached the sink", len(l.messages("done")), 2*rows)
			}
		})
		return objects / float64(rows), bytes / float64(rows)
	}
	fewObjects, fewBytes := perRow(40)
	if objects, bytes := perRow(400); objects > 1.5*fewObjects || bytes > 1.5*fewBytes {
		t.Errorf("a row allocates %.0f objects and %.0f bytes among 40, and %.0f and %.0f among 400", fewObjects, fewBytes, objects, bytes)
	}
}
