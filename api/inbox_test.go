package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/internal/env"
)

// TestWorkersWaitForWrites has a location refuse writes before a worker asks for a message, and while it waits for one.
func TestWorkersWaitForWrites(t *testing.T) {
	t.Parallel()
	for _, waiting := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f, machine := alone(t), env.Real()
			s := &Service{clock: machine.Clock, limits: Limits{}.orDefaults(), streams: streaming.NewBook(machine.Clock)}
			defer s.streams.Close()
			b := &inbox{service: s, fabric: f, stream: "s", subscription: "worker"}
			if _, err := StreamsOf(s).Subscribe(t.Context(), b.call(), "s", "worker", FromLatest, SubscriptionSpec{Type: "shared"}); err != nil {
				t.Fatal(err)
			}
			if _, err := StreamsOf(s).Publish(t.Context(), b.call(), "s", []StreamMessage{{Payload: []byte("1"), Due: s.Now() + 1000}}); err != nil {
				t.Fatal(err)
			}
			if !waiting {
				f.RefuseWrites("test", "not now")
			}
			received := make(chan error, 1)
			go func() {
				_, err := b.Receive(t.Context(), 1)
				received <- err
			}()
			synctest.Wait()
			f.RefuseWrites("test", "not now")
			if time.Sleep(time.Minute); len(received) > 0 { // virtual time
				t.Fatalf("waiting %v: the worker has a message that it cannot acknowledge: %v", waiting, <-received)
			}
			if f.AllowWrites("test"); <-received != nil || len(b.held) != 1 {
				t.Errorf("waiting %v: the worker has %d messages", waiting, len(b.held))
			}
		})
	}
}
