package partition

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/stream"
)

func (s *subscriber) truncate() { check(s.t, s.log.Fabric.Truncate(s.t.Context(), "s")) }

// The lease keeps the subscription running with the messages that it has read ahead. With key-shared it also holds the key.
func TestTruncationRemovesLeasedAndReadAheadMessages(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"shared", "key-shared", "failover", "exclusive"} {
		forLocalAndGlobal(t, kind, func(t *testing.T, s *subscriber) {
			s.publish("a", 0, "1", "2", "3")
			leased := s.pull(1)
			s.truncate()
			s.publish("a", 0, "4")
			synctest.Wait()
			if got := s.pull(7).Messages; len(got) != 1 || string(got[0].Payload) != "4" {
				t.Fatalf("pulled %d messages, want only message 4", len(got))
			}
			if err := s.acknowledgeAll(leased, stream.Acknowledgement{}); err == nil || errcode.From(err).Code != errcode.MessageNotHeld {
				t.Errorf("acknowledging a truncated message: %v, want MessageNotHeld", err)
			}
			if backlog, skipped := s.backlogAndSkipped(); backlog != 1 || skipped != 0 {
				t.Errorf("backlog %d and %d skipped, want 1 and 0", backlog, skipped)
			}
			<-time.After(2 * time.Minute) // the lease of message 4 ends
			s.drainAndExpect(0, "4")
		})
	}
}

func TestTruncationEndsLeaseWithoutAnotherMessage(t *testing.T) {
	t.Parallel()
	forLocalAndGlobal(t, "exclusive", func(_ *testing.T, s *subscriber) {
		s.publish("", 0, "1", "2")
		s.pull(1)
		synctest.Wait()
		s.truncate()
		synctest.Wait()
		s.drainAndExpect(0)
	})
}

func TestTruncationCancelsRetriesOfRunningSubscription(t *testing.T) {
	t.Parallel()
	forLocalAndGlobal(t, "key-shared", func(t *testing.T, s *subscriber) {
		s.publish("a", 0, "parked", "behind")
		check(t, s.acknowledgeAll(s.pull(1), stream.Acknowledgement{Failed: true, Delay: time.Hour}))
		s.publish("b", time.Second, "leased", "recalled")
		s.drainAndExpect(4)
		<-time.After(time.Second)
		s.pull(1)
		s.truncate()
		s.publish("b", 0, "new b")
		s.drainAndExpect(0, "new b")
		s.publish("a", 0, "new a")
		s.drainAndExpect(0, "new a")
		<-time.After(time.Hour)
		s.drainAndExpect(0)
	})
}

// The stored position lists message 1 as unacknowledged, and no consumer is there to update it.
func TestBacklogOfIdleSubscriptionOmitsTruncatedMessages(t *testing.T) {
	t.Parallel()
	forLocalAndGlobal(t, "shared", func(t *testing.T, s *subscriber) {
		for range 2 { // the second time, the stream has been truncated before
			s.publish("", 0, "1", "2")
			s.pull(1)
			check(t, s.acknowledgeAll(s.pull(1), stream.Acknowledgement{}))
			s.restart()
			before, _ := s.backlogAndSkipped()
			s.truncate()
			if after, _ := s.backlogAndSkipped(); before != 1 || after != 0 {
				t.Fatalf("the backlog went from %d to %d, want from 1 to 0", before, after)
			}
		}
	})
}
