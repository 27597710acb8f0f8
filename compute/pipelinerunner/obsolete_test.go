package pipelinerunner_test

import (
	"testing"
	"time"
)

// TestStartRemovesObsoleteOutboxSubscriptions changes a pipeline while no runner is active, as when its location is down.
func TestStartRemovesObsoleteOutboxSubscriptions(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		restart := func(want int, after string, change func()) {
			l.t.Helper()
			l.stop()
			change()
			l.start()
			l.pass(10 * time.Second)
			if n := l.outboxSubscriptions(); n != want {
				l.t.Fatalf("after %s the outbox has %d subscriptions, want %d", after, n, want)
			}
		}
		restart(1, "the deployment", func() { l.deploy(querySink) })
		restart(1, "no change", func() {})
		restart(1, "a drop and a deployment", func() { l.drop(); l.deploy(querySink) })
		restart(0, "a drop", l.drop)
	})
}
