package audit

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// A follower machine relays its audit entries to the owner (the leader of the location), which stores them in order and with their counts.
func TestRelayKeepsOrderAndCounts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		owner, follower := newFixture(t), newFixture(t)
		defer owner.shutdown(t)
		defer follower.shutdown(t)
		backlog := new(Backlog)
		relay := follower.StartRelay(backlog)
		follower.Record(Entry{Status: 200, Operation: "first"})
		time.Sleep(time.Second)
		owner.Record(Entry{Status: 200, Operation: "second"})
		for i := range 2 * maxQueued {
			follower.Record(Entry{Status: 401, Address: strconv.Itoa(i / 2)})
		}
		follower.Record(Entry{Status: 200, Operation: "last"})
		<-relay.Ready()
		_ = relay.Send(func(b Batch) error { owner.Merge(b); return nil })
		list, sum := owner.read(t), int64(0)
		for _, e := range list {
			sum += eventCount(e)
		}
		if len(list) != Burst+4 || sum != 2*maxQueued+3 || len(follower.read(t)) != 0 {
			t.Fatalf("%d entries represent %d events", len(list), sum)
		}
		for at, want := range map[int]string{0: "first", 1: "second", len(list) - 1: "last"} {
			if got, _ := list[at].Get("operation"); got.Str() != want {
				t.Errorf("entry %d is %q, want %q", at, got.Str(), want)
			}
		}

		for range maxQueued + 2 {
			follower.Record(Entry{Status: 200})
		}
		_ = relay.Send(func(b Batch) error { owner.Merge(Batch{Lost: b.Lost}); return nil })
		follower.Record(Entry{Status: 200})
		relay.Close()
		if owner.Counters().Lost != 2 || follower.Counters().Lost != 0 || follower.reports.Load() != 1 {
			t.Errorf("owner %+v, follower %+v", owner.Counters(), follower.Counters())
		}
		follower.StartRelay(backlog).Close() // the next connection fails too, and then the machine becomes the owner
		owner.Adopt(backlog)
		if got := len(owner.read(t)); got != len(list)+1 {
			t.Errorf("%d entries, want the undelivered one besides %d", got, len(list))
		}
	})
}
