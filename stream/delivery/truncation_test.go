package delivery

import (
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A truncation from another location can keep messages that arrived before those that it removes. The consumer reads its queue
// before the runner is woken.
func TestTruncationKeepsLaterMessagesInTheWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream(), subscription.Config{Mode: subscription.KeyShared})
		defer w.subscriptions.Close()
		publish := func(payload string, at clock.Time) {
			w.publish(Message{Key: []byte("k"), Payload: []byte(payload), Stamp: clock.Stamp{Time: at}})
		}
		publish("held", 6)
		publish("queued", 1)
		publish("a", 7)
		publish("read ahead", 2)
		publish("b", 8)
		c := w.join(3)
		held := w.expectMessages(c, "held")
		synctest.Wait()
		w.mu.Lock()
		w.truncated = clock.Stamp{Time: 5}
		w.mu.Unlock()
		w.expectMessages(c, "a", "b")
		if w.expectNoMessage(c); !c.Holds(held[0]) {
			t.Error("the consumer has lost a message that the truncation kept")
		}
	})
}
