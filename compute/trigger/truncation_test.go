package trigger_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/value"
)

// The function is handling message 1 when the stream is truncated.
func TestTriggerSkipsTruncatedMessages(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		truncated := make(chan struct{})
		l.deploy(functions.DeployRequest{Name: "copy", Stream: "in"}, func(event value.Value, ask func(string, ...string)) error {
			<-truncated
			return copyToOut(event, ask)
		})
		l.publish("in", "1", "2", "3")
		<-time.After(time.Second / 2)
		l.check(l.fabric.Truncate(l.Context(), "in"))
		l.publish("in", "4")
		synctest.Wait()
		close(truncated)
		<-time.After(10 * time.Second)
		l.expect("out", "4")
	})
}
