package partition

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
)

// TestMergedAcksOfOneSubscription merges several sets of acknowledgements for one subscription into one commit, as an interactive transaction does.
func TestMergedAcksOfOneSubscription(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newUnclaimedSet(t, "shared")
		f := s.sub.Log.Fabric
		publishOne(t, f, "a")
		publishOne(t, f, "b")
		got, err := s.coordinator.Pull(t.Context(), s.sub, pullTwo)
		if err != nil || len(got.Messages) != 2 {
			t.Fatalf("pulled %+v, %v", got, err)
		}
		acks := acksOf(t, got.Messages[0])
		acks.Merge(acksOf(t, got.Messages[1]))
		acks.Merge(acksOf(t, got.Messages[0]))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		check(t, commitAcks(ctx, f, acks))
		s.coordinator.Stop()
		if again, err := startCoordinator(t).Pull(t.Context(), s.sub, pullTwo); err != nil || len(again.Messages) > 0 {
			t.Errorf("acknowledged messages are delivered again: %+v, %v", again, err)
		}
	})
}

func TestAPanickingCommitAcknowledgesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newUnclaimedSet(t, "shared")
		publishOne(t, s.sub.Log.Fabric, "a")
		got, err := s.coordinator.Pull(t.Context(), s.sub, pullTwo)
		check(t, err)
		acks := acksOf(t, got.Messages[0])
		func() {
			defer func() { _ = recover() }()
			_ = acks.Commit(t.Context(), func([]fabric.PositionWrite) error { panic("commit") })
		}()
		check(t, commitAcks(t.Context(), s.sub.Log.Fabric, acks)) // the lease still holds the message
	})
}
