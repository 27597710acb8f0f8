package locationroute

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
)

func TestHandoverWaitsForWritesAndHoldsNewOnes(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		h, begun, entered := s.router.Handover(), make(chan func(), 1), make(chan bool, 1)
		h.Enter(s.t.Context())
		go func() { begun <- BeginHandovers(s.t.Context(), h) }()
		s.pass(maxWriteDrain / 2)
		if len(begun) > 0 || h.TryEnter() {
			s.t.Error("want the handover to wait, and to hold new writes")
		}
		h.Leave()
		end := <-begun
		go func() {
			h.Enter(s.t.Context())
			entered <- true
		}()
		short, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		if h.Enter(short); short.Err() != nil || len(entered) > 0 {
			s.t.Error("want only the write with the short deadline to go on, and in time")
		}
		end()
		if synctest.Wait(); len(entered) == 0 || !h.TryEnter() {
			s.t.Error("writes still wait")
		}
		BeginHandovers(s.t.Context(), h)() // writes that never end do not stop it
	})
}

// decliningMembers is a call that each member declines for its own reason.
type decliningMembers struct {
	*scriptedRegion
	reasons map[string]Declined
}

func (d decliningMembers) RunAt(_ context.Context, member string, _ clock.Vector) ([]byte, clock.Vector, error) {
	return nil, nil, d.reasons[member]
}

func TestCallsWaitWhileTheMembersChange(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fra     Declined
		key     string
		timeout time.Duration
		waits   bool
	}{
		{ErrNotMember, "new", time.Minute, true},
		{ErrNotMember, "bound", time.Minute, true},
		{ErrNotMember, "new", minRetryTime / 2, false},
		{"cannot be reached", "new", time.Minute, false},
		{"cannot be reached", "bound", time.Minute, false},
	} {
		inScriptedRegion(t, func(s *scriptedRegion) {
			s.expect("bound", "fra")
			ctx, cancel := context.WithTimeout(s.t.Context(), c.timeout)
			defer cancel()
			_, err := s.router.Call(ctx, decliningMembers{s, map[string]Declined{"fra": c.fra, "lon": ErrCopying}}, scriptedMembers, c.key)
			if s.router.PauseForMembers(ctx, err) != c.waits || errcode.From(err).InDoubt != (c.key == "bound") {
				s.t.Errorf("%+v: %v", c, err)
			}
			if s.router.PauseForMembers(ctx, err) {
				s.t.Errorf("%+v: a call whose handler returns this error would run twice", c)
			}
		})
	}
}
