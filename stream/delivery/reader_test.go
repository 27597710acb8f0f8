package delivery

import (
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/stream/subscription"
)

// TestReadsOnlyWhatIsNew checks that the stream is read once per message when messages are published and acknowledged one at a time.
func TestReadsOnlyWhatIsNew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("first"), subscription.Config{})
		defer w.subscriptions.Close()
		c := w.join(10)
		w.expectMessages(c, "first")
		synctest.Wait()
		before := w.readCalls
		const messages = 50
		for i := range messages {
			text := strconv.Itoa(i)
			w.publish(Message{Payload: []byte(text)})
			if err := c.Done(w.expectMessages(c, text)[0]); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if n := w.readCalls - before; n != messages {
			t.Errorf("the stream was read %d times for %d messages", n, messages)
		}
	})
}
