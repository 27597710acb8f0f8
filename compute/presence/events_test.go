package presence_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/compute/room"
	"github.com/selvedge-db/selvedge/internal/env"
)

// linkEvents returns two locations, of which the first sends to the second, and a function that counts the new mail of a subscriber there.
func linkEvents(t *testing.T, await func(context.Context, clock.Stamp) bool) (fra, syd *presence.Rooms, count func() int) {
	syd = presence.New("syd", env.Real(), func(string, []byte) error { return nil })
	fra = presence.New("fra", env.Real(), func(_ string, frame []byte) error { return syd.Receive("fra", frame) })
	t.Cleanup(syd.Close)
	syd.AwaitCommit = await
	syd.SetPeers(map[string]bool{"fra": true})
	fra.SetPeers(map[string]bool{"syd": true})
	s := subscribe(t, syd, presence.Subscription{Name: "__keyevent@0__:expired"})
	return fra, syd, func() (n int) {
		synctest.Wait()
		for {
			mail, err := s.Take()
			if err != nil {
				t.Fatal(err)
			}
			if n += len(mail); len(mail) == 0 {
				return n
			}
		}
	}
}

func expiries(from, to int, atMs int64) room.KeyEvents {
	events := room.KeyEvents{Keyevent: true, Commit: clock.Stamp{Time: 1, Origin: 1}}
	for i := from; i < to; i++ {
		events.Events = append(events.Events, room.KeyEvent{Name: "expired", Key: []byte(strconv.Itoa(i)), ExpiredMs: atMs})
	}
	return events
}

func TestEventsWaitForTheirCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		arrived := make(chan bool)
		fra, _, count := linkEvents(t, func(ctx context.Context, _ clock.Stamp) bool {
			select {
			case has := <-arrived:
				return has
			case <-ctx.Done():
				return false
			}
		})
		for n := range 3 { // the last still waits when the rooms close
			fra.PublishEvents(expiries(0, n+1, 0), false)
		}
		early := count()
		arrived <- false
		lost := count()
		arrived <- true
		if got := count(); early != 0 || lost != 0 || got != 2 {
			t.Errorf("%d events before their commit, %d of a lost one, and %d of 2", early, lost, got)
		}
	})
}

func TestMassExpiryIsDeliveredOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const batch, total = 10_000, 50_000 // more than a location remembers
		fra, syd, count := linkEvents(t, func(context.Context, clock.Stamp) bool { return true })
		fra.PublishEvents(expiries(total, total+1, 9), false) // it must not hide the earlier expiries that follow
		count()
		for from := 0; from < total; from += batch {
			syd.PublishEvents(expiries(from, from+batch, 5), true)
			if got := count(); got != batch {
				t.Fatalf("got %d events from key %d on", got, from)
			}
		}
		fra.PublishEvents(expiries(0, 10, 5), false)
		fra.PublishEvents(expiries(total-10, total, 5), false)
		if got := count(); got != 0 {
			t.Errorf("got %d events twice", got)
		}
		fra.PublishEvents(expiries(0, 3000, 6), false)
		if got := count(); got != 3000 {
			t.Errorf("got %d events of later expiries", got)
		}
	})
}
