package delivery

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/stream/subscription"
)

// If the last consumer's lease expires on a message's final attempt, the message is dead-lettered without waiting for another
// consumer. The subscription stops even if that write fails.
func TestExpiryOfLastLeaseStoresDeadLetters(t *testing.T) {
	t.Parallel()
	for name, storeErr := range map[string]error{"stored": nil, "broken": errors.New("disk")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newHarness(t, newFakeStream("bad", "good"), subscription.Config{Attempts: 1})
				defer w.subscriptions.Close()
				c := w.join(1)
				w.expectMessages(c, "bad")
				w.mu.Lock()
				w.storeErr = storeErr
				w.mu.Unlock()
				c.Lease(time.Minute)
				time.Sleep(2 * time.Minute)
				synctest.Wait()
				if w.subscriptions.Running("s") {
					t.Error("a subscription without consumers is still running")
				}
				if dead := []string{"bad"}; storeErr == nil && !slices.Equal(w.deadLetters, dead) {
					t.Errorf("the dead-letter stream has %q, want %q", w.deadLetters, dead)
				}
				w.mu.Lock()
				w.storeErr = nil
				w.mu.Unlock()
				want := "good"
				if storeErr != nil { // the failed attempt was not stored either
					want = "bad"
				}
				w.expectMessages(w.join(1), want)
			})
		})
	}
}

// When a lease expires, its consumer leaves and the unacknowledged messages are delivered again. In these tests, join(n) adds a
// consumer that may hold n unacknowledged messages, and "b/1" is the message b after one failed attempt.
func TestLeases(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a", "b", "c", "d"), subscription.Config{})
		defer w.subscriptions.Close()
		c := w.join(3)
		ids := w.expectMessages(c, "a", "b")
		c.Lease(time.Minute) // message "c" was queued for the consumer but not received, so the lease excludes it
		if _, err := w.subscriptions.Join(t.Context(), "s", 1, subscription.Exclusive, nil); !errors.Is(err, subscription.ErrExclusiveInUse) {
			t.Errorf("a second consumer: %v", err)
		}
		if err := w.subscriptions.WhileIdle(t.Context(), "s", func() error { return nil }); !errors.Is(err, ErrBusy) {
			t.Errorf("WhileIdle with an active consumer: %v", err)
		}
		if err := w.subscriptions.Consumer("s", c.Number()).Done(ids[0]); err != nil {
			t.Error(err)
		}
		if err := c.Done(subscription.ID{Number: 3}); !errors.Is(err, ErrNotHeld) {
			t.Errorf("a message that was queued but not received: %v", err)
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if n := w.subscriptions.Consumers("s"); n != 0 {
			t.Errorf("%d consumers after the lease", n)
		}
		w.expectMessages(w.join(3), "b/1", "c", "d")
	})
}

func TestExtendedLeases(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a", "b"), subscription.Config{Mode: subscription.Shared, Timeout: 3 * time.Minute})
		defer w.subscriptions.Close()
		c := w.join(1)
		id := w.expectMessages(c, "a")[0]
		if err := c.Extend(time.Minute); !errors.Is(err, ErrNotHeld) {
			t.Errorf("a consumer without a lease: %v", err)
		}
		c.Lease(time.Minute)
		other := w.join(2)
		if err := other.Done(w.expectMessages(other, "b")[0]); err != nil {
			t.Error(err)
		}
		for range 10 { // longer than the timeout
			time.Sleep(50 * time.Second)
			if err := c.Extend(time.Minute); err != nil {
				t.Fatal(err)
			}
		}
		if ready, _ := other.Ready(); ready {
			t.Error("another consumer has the message meanwhile")
		}
		w.expectMessages(other, "a/1")
		if err := c.Done(id); !errors.Is(err, ErrLeft) {
			t.Errorf("after the lease: %v", err)
		}
	})
}

func TestLeaseDoesNotReleaseAnotherConsumersMessage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a"), subscription.Config{Mode: subscription.Shared, Timeout: time.Minute})
		defer w.subscriptions.Close()
		slow := w.join(1)
		synctest.Wait()
		other := w.join(1)
		id := w.expectMessages(other, "a/1")[0] // it has timed out in the queue of slow
		slow.Lease(time.Minute)
		if err := other.Done(id); err != nil {
			t.Error(err)
		}
	})
}
