package subscription

import (
	"errors"
	"testing"
	"time"
)

// parkingMachine has delivered three messages to its consumer.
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

func TestTimedOutMessagesAreParkedWhenTheirConsumerLeaves(t *testing.T) {
	t.Parallel()
	m := parkingMachine(t, 3)
	m.Tick(time.Second)
	if parked := m.Park(); len(parked) != 0 {
		t.Errorf("%v are parked while their consumer is connected", parked)
	}
	if m.Leave(1, false); len(m.Park()) != 3 {
		t.Error("the window keeps the messages of a consumer that has left")
	}
}

func TestACumulativeAcknowledgementSparesFailedMessages(t *testing.T) {
	t.Parallel()
	m := parkingMachine(t, 10)
	err := errors.Join(m.Fail(ID{Number: 2}, 0), m.DoneUpTo(ID{Number: 3}))
	if p, _ := m.Position(); err != nil || len(p.Left) != 1 || p.Left[0] != (Left{ID{Number: 2}, 1}) {
		t.Errorf("the position is %+v, %v", p, err)
	}
}

func TestAKeyIsParkedAfterItsLateAcknowledgement(t *testing.T) {
	t.Parallel()
	m := New(Config{Mode: KeyShared, Timeout: time.Second, Backoff: time.Minute, MaxBackoff: time.Minute, Window: 4, Parks: true}, Position{})
	if err := m.Join(1, 2); err != nil {
		t.Fatal(err)
	}
	for number := range uint64(4) {
		m.Offer([]Message{{ID: ID{Number: number + 1}, Key: 7}})
		m.Next()
	}
	err := m.Fail(ID{Number: 1}, 0)
	if m.Tick(time.Second); err != nil || len(m.Park()) != 0 {
		t.Errorf("a timed-out message is parked behind a failed one (%v)", err)
	}
	if err := m.Done(ID{Number: 2}); err != nil || len(m.Park()) != 3 || !m.InTransit(ID{Number: 1}) {
		t.Errorf("the key stays in the window (%v)", err)
	}
}
