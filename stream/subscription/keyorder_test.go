package subscription

import (
	"fmt"
	"testing"
)

// Later messages of a key wait until a failed one is retried or dead-lettered. The consumer takes one message at a time, so
// they are already in its queue when the first one fails.
func TestKeyWaitsForRetry(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		attempts uint16
		restart  bool
		want     string
	}{
		{"retry", 0, false, "[4] [1 2 3]"},
		{"new machine", 0, true, "[4] [1 2 3]"},
		{"dead letter", 1, false, "[1 2 3 4] []"},
	} {
		config := Config{Mode: KeyShared, Window: 10, Backoff: 5, MaxBackoff: 5, Attempts: c.attempts}
		m := New(config, Position{})
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		drain := func() (got []uint64) {
			for d, ok := m.Next(); ok; d, ok = m.Next() {
				got = append(got, d.ID.Number)
				check(m.Done(d.ID))
			}
			return got
		}
		check(m.Join(1, 1))
		offerKeys(m, 7, 7, 7, 8)
		deliverAll(m)
		check(m.Fail(ID{Number: 1}, 0))
		p, change := m.Position()
		if m.MarkStored(change); c.restart {
			retries := m.Retries()
			m = New(config, p)
			m.RestoreRetries(retries)
			m.Offer([]Message{{ID: ID{Number: 1}, Key: 7}})
			offerKeys(m, 7, 7, 8)
			check(m.Join(2, 1))
		}
		before := drain()
		m.Tick(5)
		if got := fmt.Sprint(before, drain()); got != c.want || len(m.blocked) > 0 {
			t.Errorf("%s: before and after the delay %s, want %s; %d keys are blocked", c.name, got, c.want, len(m.blocked))
		}
	}
}

// A consumer whose limit drops to 0, as after a leased pull, keeps a key only while it has unacknowledged messages of that key.
func TestStoppedConsumerKeepsOnlyKeysInFlight(t *testing.T) {
	t.Parallel()
	m := New(Config{Mode: KeyShared, Window: 20}, Position{})
	expectDeliveries := func(err error, want string) {
		t.Helper()
		var got []uint64
		for d, ok := m.Next(); ok; d, ok = m.Next() {
			got = append(got, d.ID.Number)
		}
		if err != nil || fmt.Sprint(got) != want {
			t.Errorf("delivered %v, want %s: %v", got, want, err)
		}
	}
	offerKeys(m, 7, 7, 8, 7, 8, 9, 7)
	expectDeliveries(m.Join(1, 3), "[1 2 3]")
	m.SetLimit(1, 0)
	expectDeliveries(nil, "[]")
	expectDeliveries(m.Join(2, 20), "[6]")
	offerKeys(m, 10, 11, 12, 13, 14, 15)
	expectDeliveries(nil, "[8 9 10 11 12 13]")
	expectDeliveries(m.Done(ID{Number: 1}), "[]")
	expectDeliveries(m.Done(ID{Number: 2}), "[4 7]")
	m.Release(ID{Number: 3})
	expectDeliveries(nil, "[3 5]")
}
