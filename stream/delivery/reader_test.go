package delivery

import (
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/stream/subscription"
)

// TestReadsOnlyWhatIsNew counts how often the stream is read for messages that come one by one and are acknowledged.
func TestReadsOnlyWhatIsNew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newLog("first"), subscription.Config{})
		defer w.subscriptions.Close()
		c := w.join(10)
		w.want(c, "first")
		synctest.Wait()
		before := w.reads
		const messages = 50
		for i := range messages {
			text := strconv.Itoa(i)
			w.publish(Message{Payload: []byte(text)})
			if err := c.Done(w.want(c, text)[0]); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if n := w.reads - before; n != messages {
			t.Errorf("the stream was read %d times for %d messages", n, messages)
		}
	})
}
