package pipelinerunner_test

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// TestBackfillJoinsCompletely loads two streams one after the other, and joins them from the start. The larger size takes several reads.
func TestBackfillJoinsCompletely(t *testing.T) {
	t.Parallel()
	for _, events := range []int{50, 6000} {
		atLocation(t, func(l *location) {
			values := []string{`{"id": "a fault"}`}
			for i := range events {
				values = append(values, fmt.Sprintf(`{"id": %d, "at": %d}`, i, (i+1)*10_000))
			}
			for _, name := range []string{"a", "b"} {
				l.createStream(name)
				for batch := range slices.Chunk(values, 1000) {
					l.publish(name, batch...)
				}
			}
			const source = ` WITH (event.time = 'at', subscription.initial.position = 'Earliest') (id LONG, at LONG);`
			l.deploy(`CREATE SOURCE a` + source + `CREATE SOURCE b` + source +
				`INSERT INTO pairs SELECT a.id AS id FROM a WINDOW SLIDING_TIME(10 sec) JOIN b WINDOW SLIDING_TIME(10 sec) ON a.id == b.id;`)
			l.pass(5 * time.Second)
			if pairs, counts := len(l.messages("pairs")), l.info().Counts; pairs != events || counts.Late != 0 || counts.Faults != 2 {
				l.t.Errorf("%d pairs of %d, counts %+v", pairs, events, counts)
			}
		})
	}
}
