package pipelinerunner_test

import (
	"context"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute"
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

// subscriptionGuard fails a test that removes a subscription.
type subscriptionGuard struct {
	compute.Database
	t *testing.T
}

func (g subscriptionGuard) Unsubscribe(_ context.Context, _, subscription string) error {
	g.t.Errorf("the runner removes %s", subscription)
	return nil
}

// TestSnapshotIsNoDrop empties the fabric, as the first chunk of a snapshot does. A removal could take effect after the last chunk.
func TestSnapshotIsNoDrop(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.restartWith(func(db compute.Database) compute.Database { return subscriptionGuard{db, l.t} })
		l.deploy(querySink)
		l.pass(time.Second)
		l.check(l.fabric.Reset())
		l.pass(10 * time.Second)
	})
}
