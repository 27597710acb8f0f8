package subscription

import (
	"fmt"
	"testing"
)

// One consumer takes one message at a time, so the later messages are in its queue when the first one fails.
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
		offer(m, 7, 7, 7, 8)
		take(m)
		check(m.Fail(ID{Number: 1}, 0))
		p, change := m.Position()
		if m.Stored(change); c.restart {
			retries := m.Retries()
			m = New(config, p)
			m.Delay(retries)
			m.Offer([]Message{{ID: ID{Number: 1}, Key: 7}})
			offer(m, 7, 7, 8)
			check(m.Join(2, 1))
		}
		before := drain()
		m.Tick(5)
		if got := fmt.Sprint(before, drain()); got != c.want || len(m.blocked) > 0 {
			t.Errorf("%s: before and after the delay %s, want %s; %d keys are blocked", c.name, got, c.want, len(m.blocked))
		}
	}
}
