package partition

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

func TestIdlePullSleepsUntilSomethingHappens(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind     string
		happen   func(t *testing.T, s *Set)
		messages int // 0 for an error
	}{
		"a message in an owned partition":   {"shared", func(t *testing.T, s *Set) { publishOne(t, s.sub.Log.Fabric, "a") }, 1},
		"a message in an unowned partition": {"exclusive", func(t *testing.T, s *Set) { publishOne(t, s.sub.Log.Fabric, "a") }, 1},
		"a stop":                            {"exclusive", func(_ *testing.T, s *Set) { s.coordinator.Stop() }, 0},
		"a removal": {"shared", func(t *testing.T, s *Set) {
			_, err := s.sub.Log.Fabric.Commit(t.Context(), removeTransaction(s.sub.key))
			check(t, err)
		}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newUnclaimedSet(t, c.kind)
			awaitIdle(s.sub.Log.Fabric)
			ended := make(chan struct{}, 1)
			go func() {
				got, err := s.coordinator.Pull(t.Context(), s.sub, longPull)
				if len(got.Messages) != c.messages || (err != nil) != (c.messages == 0) {
					t.Errorf("%s: pulled %+v, %v", name, got, err)
				}
				ended <- struct{}{}
			}()
			lastPollAfter := func(d time.Duration) time.Duration {
				<-time.After(d)
				s.mu.Lock()
				defer s.mu.Unlock()
				return s.scheduler.lastPoll
			}
			if first := lastPollAfter(time.Minute); lastPollAfter(time.Minute) != first {
				t.Errorf("%s: an idle pull has polled", name)
			}
			c.happen(t, s)
			if <-time.After(2 * stallTimeout); len(ended) == 0 {
				t.Errorf("%s has not ended the pull", name)
			}
			<-ended
		})
	}
}

var longPull = stream.PullRequest{Max: 1, MaxBytes: 100, Lease: time.Hour, Wait: time.Hour}

// No commit announces that a message is due in a partition of another location.
func TestIdlePullWakesForAMessageParkedElsewhere(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		set := newUnclaimedSet(t, "exclusive")
		awaitIdle(set.sub.Log.Fabric)
		set.ClaimAll(t.Context())
		s := &subscriber{t: t, log: set.sub.Log, coordinator: set.coordinator, global: set.sub}
		s.publish("", time.Minute, "late")
		s.drainAndExpect(1)
		<-time.After(time.Second)
		disown := fabric.NewWrite(fabric.Update, fabric.PartitionsCollection, set.sub.Key(Whole()), value.Object(value.Member{Name: "term", Value: value.String("")}))
		_, err := s.log.Fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{disown}})
		check(t, err)
		request := longPull
		request.Wait = 70 * time.Second
		if got, err := set.coordinator.Pull(t.Context(), set.sub, request); err != nil || len(got.Messages) != 1 {
			t.Errorf("pulled %+v, %v", got, err)
		}
	})
}

// awaitIdle stands in for replication. Without it the collection of partitions never becomes strong, which keeps the fabric active.
func awaitIdle(f *fabric.Fabric) {
	for ; !f.IdleAlone(); <-time.After(time.Second) {
		f.SetStable(f.Seen())
	}
}
