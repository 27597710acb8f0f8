package pipelinerunner_test

import (
	"context"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute"
)

// A pipeline queues the calls of its sinks in an outbox stream, and reads them through a subscription. The test changes the
// pipeline while no runner is active, as when its location is down. The next runner must remove the subscriptions that no
// definition needs.
func TestStartRemovesObsoleteOutboxSubscriptions(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		restart := func(want int, after string, change func()) {
			l.t.Helper()
			l.stop()
			change()
			l.start()
			l.advance(10 * time.Second)
			if n := l.outboxSubscriptions(); n != want {
				l.t.Fatalf("after %s the outbox has %d subscriptions, want %d", after, n, want)
			}
		}
		restart(1, "the deployment", func() { l.deploy(querySink) })
		restart(1, "no change", func() {})
		restart(1, "a drop and a deployment", func() { l.dropPipeline(); l.deploy(querySink) })
		restart(0, "a drop", l.dropPipeline)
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

// TestSnapshotInstallIsNotMistakenForDrop empties the fabric, as the first chunk of a snapshot does. The runner must not mistake that for a
// dropped pipeline: removing its subscription could take effect after the last chunk.
func TestSnapshotInstallIsNotMistakenForDrop(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.restartWith(func(db compute.Database) compute.Database { return subscriptionGuard{db, l.t} })
		l.deploy(querySink)
		l.advance(time.Second)
		l.check(l.fabric.Reset())
		l.advance(10 * time.Second)
	})
}
