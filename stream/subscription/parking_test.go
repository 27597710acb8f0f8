package subscription

import (
	"errors"
	"testing"
	"time"
)

// parkingMachine returns a Machine that has delivered three messages to consumer 1. It has parking enabled: messages that wait
// for a retry can be moved out of the window to storage.
func parkingMachine(t *testing.T, window int) *Machine {
	m := New(Config{Timeout: time.Second, Backoff: time.Minute, MaxBackoff: time.Minute, Window: window, Parks: true}, Position{})
	if err := m.Join(1, 3); err != nil {
		t.Fatal(err)
	}
	for number := range uint64(3) {
		m.Offer([]Message{{ID: ID{Number: number + 1}}})
		m.Next()
	}
	return m
}

// Three deliveries time out. The messages stay in memory, where their consumer can still acknowledge them, unless they fill
// more than half of the window or the consumer leaves.
func TestASlowConsumerMayAcknowledgeWhileThereIsRoom(t *testing.T) {
	t.Parallel()
	for window, want := range map[int]int{10: 0, 4: 3} {
		m := parkingMachine(t, window)
		m.Tick(time.Second)
		parked := m.Park()
		if holder, _ := m.Holder(ID{Number: 1}); len(parked) != want || (holder == 1) != (want == 0) {
			t.Errorf("a window of %d parks %v, and the holder is %d", window, parked, holder)
		}
		if m.Leave(1, false); len(m.Park()) != 3 {
			t.Errorf("a window of %d keeps the messages of a consumer that has left", window)
		}
	}
}

func TestACumulativeAcknowledgementSparesFailedMessages(t *testing.T) {
	t.Parallel()
	m := parkingMachine(t, 10)
	err := errors.Join(m.Fail(ID{Number: 2}, 0), m.DoneUpTo(ID{Number: 3}))
	if p, _ := m.Position(); err != nil || len(p.Left) != 1 || p.Left[0] != (Unacked{ID{Number: 2}, 1}) {
		t.Errorf("the position is %+v, %v", p, err)
	}
}

// The first of four messages with one key keeps timing out, and the others wait behind it. All stay in memory after the first
// timeout, in case the consumer is only slow. After the second they are parked, to make room for other keys.
func TestAKeyThatFillsTheWindowIsParkedAtItsSecondTimeout(t *testing.T) {
	t.Parallel()
	m := New(Config{Mode: KeyShared, Timeout: time.Second, Backoff: time.Minute, MaxBackoff: time.Minute, Window: 4, Parks: true}, Position{})
	if err := m.Join(1, 1); err != nil {
		t.Fatal(err)
	}
	for number := range uint64(4) {
		m.Offer([]Message{{ID: ID{Number: number + 1}, Key: 7}})
	}
	for timeouts, want := range []int{0, 4} {
		m.Tick(m.now + time.Hour)
		m.Next()
		m.Tick(m.now + time.Second)
		if parked := m.Park(); len(parked) != want || m.InTransit(ID{Number: 1}) != (want > 0) {
			t.Errorf("timeout %d parks %v", timeouts+1, parked)
		}
		m.MarkStored(m.Change())
	}
}
