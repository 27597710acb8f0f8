package pipelinerunner_test

import (
	"strings"
	"testing"
	"time"
)

// A saved query publishes to the stream that its pipeline reads, and the limit on a message's depth (hop count) must end the
// loop. The filter only keeps the test finite if the depth is lost.
func TestLoopsThroughMessagesOfQuerySinksEnd(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createStream("counts")
		l.saveQuery("more", `FILTER @n < 20 INSERT {n: @n + 1} INTO counts`)
		l.deploy(`CREATE STREAM counts (n LONG);
			CREATE SINK more WITH (type = 'query-worker', query.worker.name = 'more') (n LONG); INSERT INTO more SELECT n FROM counts;`)
		l.publish("counts", `{"n":0}`)
		l.advance(time.Minute)
		if faults := l.messages("p-faults"); len(faults) != 1 || !strings.Contains(faults[0], "form a loop") || !strings.Contains(faults[0], `"n":16`) {
			l.t.Errorf("faults: %v", faults)
		}
	})
}
