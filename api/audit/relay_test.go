package audit

import (
	"encoding/json"
	"strconv"
	"strings"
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

// The reply to a batch is lost, and the follower's entries reach the log a second time by one of several ways.
func TestRepeatedEntriesAreRecordedOnce(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"same owner", "next owner", "becomes the owner", "further set", "spool"} {
		synctest.Test(t, func(t *testing.T) {
			owner, follower, further := newFixture(t), newFixture(t), newFixture(t)
			defer owner.shutdown(t)
			defer follower.shutdown(t)
			defer further.shutdown(t)
			deliver := func(to *fixture, result error) func(Batch) error {
				return func(b Batch) error {
					data, _ := json.Marshal(b)
					var received Batch
					if err := json.Unmarshal(data, &received); err != nil || !to.Merge(received) {
						t.Fatal(way, err)
					}
					return result
				}
			}
			backlog, signIn := new(Backlog), Entry{Status: 200, Operation: "signIn", Coalesce: true}
			relay := follower.StartRelay(backlog)
			follower.Record(signIn)
			_ = relay.Send(deliver(owner, nil))
			follower.Record(signIn)
			follower.Record(Entry{Status: 200, Operation: "dropCollection"})
			_ = relay.Send(deliver(owner, errUnavailable))
			if way != "same owner" {
				owner.Close()
				owner.Log = New(owner.cfg)
			}
			spool := NewSpool(relay, spoolInMemory{})
			if way == "spool" {
				_ = spool.Save()
			}
			follower.Record(signIn)
			switch way {
			case "becomes the owner":
				relay.Close()
				owner.Adopt(backlog)
			case "further set":
				next := further.StartRelay(new(Backlog))
				_ = relay.Send(deliver(further, nil))
				_ = next.Send(deliver(owner, nil))
			default:
				_ = relay.Send(deliver(owner, nil))
			}
			owner.Flush(t.Context())
			_ = spool.Send(func(b Batch) error { return owner.WriteSpooled(t.Context(), b) })
			if list := owner.read(t); len(list) != 2 || eventCount(list[0]) != 3 || eventCount(list[1]) != 1 {
				t.Errorf("%s: the log has %v", way, list)
			}
		})
	}
}

func TestBatchesOfEachVersionAreRecorded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		owner := newFixture(t)
		defer owner.shutdown(t)
		const key = "0946684799000-fra-a.b-00000001"
		var b Batch
		if err := json.Unmarshal([]byte(`{"Entries":[{"Operation":"old","Status":200,"Count":2},
			{"Operation":"new","Status":200,"Count":1,"Record":{"Key":"`+key+`","FirstAt":946684799000,"LastAt":946684799500,"Count":3}}]}`), &b); err != nil {
			t.Fatal(err)
		}
		owner.Merge(b)
		if list := owner.read(t); len(list) != 2 || !strings.Contains(list[0].String(), key) || eventCount(list[0]) != 3 || eventCount(list[1]) != 2 {
			t.Errorf("the log has %v", list)
		}
	})
}
