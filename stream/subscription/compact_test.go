package subscription

import (
	"testing"
	"time"
)

// The window is the bounded set of messages that a subscription keeps in memory. Two delayed messages and a failed one must not
// block the delivery of a stream that is ten windows long. The position moves past them, and lists them in Left.
func TestDelayedMessagesDoNotHoldTheWindow(t *testing.T) {
	t.Parallel()
	const window, total, failing = 100, 1000, 95
	m := New(Config{Mode: Shared, Window: window, Backoff: time.Minute, MaxBackoff: time.Minute}, Position{})
	if err := m.Join(1, 1); err != nil {
		t.Fatal(err)
	}
	deliveries := map[uint64]int{}
	step := func(now time.Duration) bool {
		m.Tick(now)
		_, after, limit := m.Wanted()
		for n := after.Number + 1; n <= min(after.Number+uint64(limit), total); n++ {
			m.Offer([]Message{{ID: ID{Number: n}, Delay: map[uint64]time.Duration{1: time.Hour, 150: time.Hour}[n]}})
		}
		d, ok := m.Next()
		if !ok {
			return false
		}
		deliveries[d.ID.Number]++
		finish := m.Done
		if d.ID.Number == failing && d.Failed == 0 {
			finish = func(id ID) error { return m.Fail(id, 0) }
		}
		if err := finish(d.ID); err != nil || len(m.items) > window+window/2 {
			t.Fatalf("message %d, with %d in the window: %v", d.ID.Number, len(m.items), err)
		}
		return true
	}
	for step(0) {
	}
	p, change := m.Position()
	if len(deliveries) != total-2 || p.Upto.Number != total || len(p.Left) != 3 {
		t.Fatalf("%d messages were delivered, and the position is %v", len(deliveries), p)
	}
	m.MarkStored(change)
	for step(time.Hour) {
	}
	for n := uint64(1); n <= total; n++ {
		if want := map[uint64]int{failing: 1}[n] + 1; deliveries[n] != want {
			t.Errorf("message %d was delivered %d times, want %d", n, deliveries[n], want)
		}
	}
}
