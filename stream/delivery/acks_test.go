package delivery

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/stream/subscription"
)

// commitAck acknowledges a message in a transaction, which commits if committed is set and aborts otherwise.
func (w *harness) commitAck(ack Ack, committed bool) error {
	w.Helper()
	x, err := w.subscriptions.PrepareAcks(w.Context(), "s", []Ack{ack})
	if err != nil {
		return err
	}
	if committed {
		if err := w.Store(w.Context(), x.Commit, nil); err != nil {
			w.Fatal(err)
		}
	}
	x.Finish(committed)
	return nil
}

// An acknowledgement in a transaction takes effect if and only if the transaction commits.
func TestTransactionalAckTakesEffectOnlyOnCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a", "b", "c"), subscription.Config{Mode: subscription.Shared, Timeout: time.Minute, Backoff: time.Second, MaxBackoff: time.Minute})
		c := w.join(3)
		ids := w.expectMessages(c, "a", "b", "c")
		for id, want := range map[subscription.ID]error{ids[0]: nil, {Number: 9}: ErrNotHeld} {
			if err := w.commitAck(Ack{c.Number(), id}, true); !errors.Is(err, want) {
				t.Errorf("acknowledging %v: %v, want %v", id, err, want)
			}
		}
		if err := w.commitAck(Ack{c.Number(), ids[0]}, true); !errors.Is(err, ErrNotHeld) {
			t.Errorf("acknowledging a second time: %v", err)
		}
		if err := w.commitAck(Ack{c.Number() + 1, ids[1]}, true); !errors.Is(err, ErrNotHeld) {
			t.Errorf("acknowledging another consumer's message: %v", err)
		}
		if err := w.commitAck(Ack{c.Number(), ids[1]}, false); err != nil {
			t.Error(err)
		}
		if err := w.commitAck(Ack{c.Number(), ids[1]}, true); err != nil {
			t.Errorf("acknowledging again after a transaction that failed: %v", err)
		}

		// The consumer leaves and the timeout expires during the commit. The message must not be redelivered before the commit ends.
		x, err := w.subscriptions.PrepareAcks(t.Context(), "s", []Ack{{c.Number(), ids[2]}})
		if err != nil {
			t.Fatal(err)
		}
		other := w.join(3)
		c.Leave(true)
		w.expectNoMessage(other)
		left := make(chan struct{})
		go func() { other.Leave(false); w.subscriptions.Close(); close(left) }()
		synctest.Wait()
		if err := w.Store(t.Context(), x.Commit, nil); err != nil {
			t.Fatal(err)
		}
		x.Finish(true)
		<-left
		w = newHarness(t, w.fakeStream, w.config.Config)
		w.expectNoMessage(w.join(3))
		w.subscriptions.Close()
	})
}
