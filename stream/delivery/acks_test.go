package delivery

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/stream/subscription"
)

// commitAck acknowledges a message in a transaction, which ends as committed says.
func (w *world) commitAck(ack Ack, committed bool) error {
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

// A message that a transaction acknowledges is done exactly if the transaction is committed.
func TestSettle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newLog("a", "b", "c"), subscription.Config{Mode: subscription.Shared, Timeout: time.Minute, Backoff: time.Second, MaxBackoff: time.Minute})
		c := w.join(3)
		ids := w.want(c, "a", "b", "c")
		for id, want := range map[subscription.ID]error{ids[0]: nil, {Number: 9}: ErrNotHeld} {
			if err := w.commitAck(Ack{c.Number(), id}, true); !errors.Is(err, want) {
				t.Errorf("settling %v: %v, want %v", id, err, want)
			}
		}
		if err := w.commitAck(Ack{c.Number(), ids[0]}, true); !errors.Is(err, ErrNotHeld) {
			t.Errorf("settling a second time: %v", err)
		}
		if err := w.commitAck(Ack{c.Number() + 1, ids[1]}, true); !errors.Is(err, ErrNotHeld) {
			t.Errorf("settling what another consumer has: %v", err)
		}
		if err := w.commitAck(Ack{c.Number(), ids[1]}, false); err != nil {
			t.Error(err)
		}
		if err := w.commitAck(Ack{c.Number(), ids[1]}, true); err != nil {
			t.Errorf("settling again after a transaction that failed: %v", err)
		}

		// The consumer leaves and the timeout passes while the commit is under way: no other consumer has the message before it ends.
		x, err := w.subscriptions.PrepareAcks(t.Context(), "s", []Ack{{c.Number(), ids[2]}})
		if err != nil {
			t.Fatal(err)
		}
		other := w.join(3)
		c.Leave(true)
		w.quiet(other)
		left := make(chan struct{})
		go func() { other.Leave(false); w.subscriptions.Close(); close(left) }()
		synctest.Wait()
		if err := w.Store(t.Context(), x.Commit, nil); err != nil {
			t.Fatal(err)
		}
		x.Finish(true)
		<-left
		w = start(t, w.log, w.config.Config)
		w.quiet(w.join(3))
		w.subscriptions.Close()
	})
}
