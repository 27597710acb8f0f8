package partition

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

const smallWindow = 20

// subscriber pulls from a local or global subscription that has a small window and allows three attempts. These tests cover
// parking: delayed and failed messages are stored aside, so that they do not occupy the window.
type subscriber struct {
	t           *testing.T
	log         stream.Log
	coordinator *Coordinator
	global      *Subscription // nil for the local one
}

func forLocalAndGlobal(t *testing.T, kind string, test func(t *testing.T, s *subscriber)) {
	for _, scope := range []string{"local", "global"} {
		t.Run(kind+"/"+scope, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				set := newUnclaimedSet(t, kind)
				s := &subscriber{t: t, log: set.sub.Log, coordinator: set.coordinator}
				if set.sub.Spec.Attempts, set.sub.Spec.DeadLetter = 3, "dead"; scope == "global" {
					s.global = set.sub
					set.ClaimAll(t.Context())
				} else {
					c := s.cursor()
					c.Spec = stream.Spec{Type: kind, Attempts: 3, DeadLetter: "dead"}
					s.commit(c.Transaction())
				}
				test(t, s)
			})
		})
	}
}

func (s *subscriber) cursor() *stream.Cursor {
	c := s.log.Cursor("l")
	_, err := c.Load()
	check(s.t, err)
	return c
}

func (s *subscriber) commit(t fabric.Transaction, err error) {
	check(s.t, err)
	_, err = s.log.Fabric.Commit(s.t.Context(), t)
	check(s.t, err)
}

func (s *subscriber) restart() {
	s.coordinator.Stop()
	s.coordinator = startCoordinator(s.t)
}

func numberedPayloads(name string, n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprint(name, i))
	}
	return out
}

func (s *subscriber) publish(key string, delay time.Duration, payloads ...string) {
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, len(payloads))
	for _, p := range payloads {
		batch = codec.AppendMessage(batch, &codec.Message{Key: []byte(key), Due: time.Now().Add(delay).UnixMilli(), Payload: []byte(p)})
	}
	s.commit(fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batch}}}, nil)
}

func (s *subscriber) pull(n int) (got stream.PullResult) {
	r, err := stream.PullRequest{Max: n, MaxBytes: 1 << 30, Window: smallWindow, Lease: time.Minute, Wait: time.Second / 2}, error(nil)
	if c := s.cursor(); s.global == nil {
		got, err = c.Pull(s.t.Context(), s.coordinator.subscriptions, r, c.LoadExisting)
	} else {
		got, err = s.coordinator.Pull(s.t.Context(), s.global, r)
	}
	check(s.t, err)
	return got
}

// acknowledgeAll sends the acknowledgement a, which may report a failure, for every message of a pull.
func (s *subscriber) acknowledgeAll(got stream.PullResult, a stream.Acknowledgement) error {
	var list []stream.Acknowledgement
	for i := range got.Messages {
		a.ID = stream.MessageID(&got.Messages[i].Message)
		list = append(list, a)
	}
	if s.global != nil {
		return s.coordinator.AcknowledgeLease(s.t.Context(), s.global, got.Lease, list)
	}
	return s.cursor().AcknowledgeLease(s.t.Context(), s.coordinator.subscriptions, got.Lease, list)
}

// acknowledgeInTransaction acknowledges a pull in a transaction that fails, and then in one that commits.
func (s *subscriber) acknowledgeInTransaction(got stream.PullResult) {
	var acks stream.Acks
	for _, m := range got.Messages {
		check(s.t, acks.Add(m.Receipt, smallWindow))
	}
	_ = acks.Commit(s.t.Context(), func([]fabric.PositionWrite) error { return errors.New("conflict") })
	check(s.t, acks.Commit(s.t.Context(), func(p []fabric.PositionWrite) error { s.commit(fabric.Transaction{Positions: p}, nil); return nil }))
}

// drainAndExpect pulls and acknowledges all deliverable messages, and checks their payloads and the remaining backlog.
func (s *subscriber) drainAndExpect(backlog int64, want ...string) {
	s.t.Helper()
	var payloads []string
	for pulls, got := 0, s.pull(7); len(got.Messages) > 0; pulls, got = pulls+1, s.pull(7) {
		for _, m := range got.Messages {
			payloads = append(payloads, string(m.Payload))
		}
		if pulls%2 == 0 {
			check(s.t, s.acknowledgeAll(got, stream.Acknowledgement{}))
		} else {
			s.acknowledgeInTransaction(got)
		}
		synctest.Wait()
	}
	if got, _ := s.backlogAndSkipped(); got != backlog || !slices.Equal(payloads, want) {
		s.t.Fatalf("received %.9q and left %d, want %.9q and %d", payloads, got, want, backlog)
	}
}

func (s *subscriber) backlogAndSkipped() (backlog, skipped int64) {
	synctest.Wait()
	v, coll, err := s.log.Open()
	check(s.t, err)
	defer closeView(v)
	if s.global == nil {
		backlog, skipped, err = s.log.Backlog(v, coll, &fabric.Position{Name: "l"}, &s.cursor().Record)
		check(s.t, err)
		return backlog, skipped
	}
	all, err := s.global.Backlogs(v, coll, s.global.Partitions())
	for _, n := range all {
		backlog += n
	}
	expired, skippedErr := s.global.Skipped(v, coll)
	check(s.t, errors.Join(err, skippedErr))
	return backlog, int64(expired)
}

func (s *subscriber) countMessages(name string) int64 {
	v, coll, err := stream.NewLog(s.log.Fabric, name, "").Open()
	check(s.t, err)
	defer closeView(v)
	n, err := stream.CountAfter(v, coll, subscription.ID{})
	check(s.t, err)
	return n
}

func TestDelayedMessagesDoNotOccupyTheWindow(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"exclusive", "shared", "key-shared"} {
		forLocalAndGlobal(t, kind, func(t *testing.T, s *subscriber) {
			late := numberedPayloads("late", 3*smallWindow)
			s.publish("k", time.Minute, late...)
			s.publish("k", 0, "now", "too")
			check(t, s.acknowledgeAll(s.pull(1), stream.Acknowledgement{UpTo: kind == "exclusive"}))
			s.drainAndExpect(3*smallWindow, "too")
			s.restart()
			<-time.After(time.Minute)
			s.drainAndExpect(0, late...)
		})
	}
}

func TestAKeyWaitsBehindItsParkedRetry(t *testing.T) {
	t.Parallel()
	forLocalAndGlobal(t, "key-shared", func(t *testing.T, s *subscriber) {
		all := numberedPayloads("a", 3*smallWindow)
		s.publish("a", 0, all...)
		for attempt := range uint16(3) {
			got := s.pull(1)
			if m := got.Messages[0]; string(m.Payload) != all[0] || m.Failed != attempt {
				t.Fatalf("attempt %d delivers %+v", attempt, m.Delivery)
			}
			if check(t, s.acknowledgeAll(got, stream.Acknowledgement{Failed: true, Delay: 10 * time.Second})); attempt == 2 {
				break
			}
			if err := s.acknowledgeAll(got, stream.Acknowledgement{}); err == nil || errcode.From(err).Code != errcode.MessageNotHeld {
				t.Errorf("the acknowledgement of a parked message gives %v", err)
			}
			s.restart()
			s.publish("q", 0, "other") // in the same key group
			s.drainAndExpect(3*smallWindow, "other")
			<-time.After(10 * time.Second)
		}
		if s.drainAndExpect(0, all[1:]...); s.countMessages("dead") != 1 {
			t.Errorf("%d dead letters, want 1", s.countMessages("dead"))
		}
	})
}

// A consumer may acknowledge a message that it has reported as failed, as long as no other consumer has received it.
func TestAcknowledgementAfterAFailure(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"exclusive", "shared", "key-shared"} {
		for i, rest := range [][]string{{"b", "c"}, {"a", "c"}, {"a", "b"}} {
			forLocalAndGlobal(t, kind, func(t *testing.T, s *subscriber) {
				s.publish("a", 0, "a", "b", "c")
				s.publish("q", 0, "held") // in the same key group; stays unacknowledged to keep the lease alive
				got := s.pull(4)
				subset := func(from, to int) stream.PullResult {
					return stream.PullResult{Lease: got.Lease, Messages: got.Messages[from:to]}
				}
				check(t, s.acknowledgeAll(subset(0, 3), stream.Acknowledgement{Failed: true, Delay: 10 * time.Second}))
				synctest.Wait()
				for range 2 {
					check(t, s.acknowledgeAll(subset(i, i+1), stream.Acknowledgement{UpTo: kind == "exclusive"}))
				}
				if backlog, _ := s.backlogAndSkipped(); backlog != 3 {
					t.Errorf("the backlog is %d, want 3", backlog)
				}
				check(t, s.acknowledgeAll(subset(3, 4), stream.Acknowledgement{}))
				s.drainAndExpect(2)
				<-time.After(10 * time.Second)
				s.drainAndExpect(0, rest...)
			})
		}
	}
}

func TestCumulativeAcknowledgementOfAParkedMessage(t *testing.T) {
	t.Parallel()
	forLocalAndGlobal(t, "exclusive", func(t *testing.T, s *subscriber) {
		s.publish("", 0, "earlier", "failed", "later")
		got := s.pull(3)
		got.Messages = got.Messages[1:2]
		check(t, s.acknowledgeAll(got, stream.Acknowledgement{Failed: true, Delay: 10 * time.Second}))
		synctest.Wait()
		check(t, s.acknowledgeAll(got, stream.Acknowledgement{UpTo: true}))
		s.restart()
		<-time.After(time.Minute)
		s.drainAndExpect(0, "later")
	})
}

func TestParkedMessagesOutliveTheRetention(t *testing.T) {
	t.Parallel()
	for _, compact := range []bool{false, true} {
		forLocalAndGlobal(t, "shared", func(t *testing.T, s *subscriber) {
			s.publish("", 0, "stale")
			check(t, s.acknowledgeAll(s.pull(1), stream.Acknowledgement{Failed: true, Delay: 10 * time.Second}))
			s.publish("", 20*time.Second, "kept")
			s.drainAndExpect(2)
			if s.global == nil { // the fixture's unused global subscription would keep the messages in the stream
				check(t, Each(s.log, func(g *Subscription) error { _, err := s.coordinator.Remove(t.Context(), g); return err }))
			}
			retention := time.Minute
			check(t, s.log.Fabric.Streams().Alter(t.Context(), "s", fabric.StreamChange{Retention: &retention, Compact: &compact}))
			if <-time.After(2*time.Minute + 2*retention - 5*time.Second); s.countMessages("s") != 0 && !compact {
				t.Fatal("the stream still has messages")
			}
			if compact {
				s.drainAndExpect(0, "stale", "kept")
				return
			}
			s.drainAndExpect(0, "kept")
			if _, skipped := s.backlogAndSkipped(); skipped != 1 {
				t.Errorf("%d messages are skipped, want 1", skipped)
			}
		})
	}
}

func TestTruncationAndSeekClearParkedMessages(t *testing.T) {
	t.Parallel()
	forLocalAndGlobal(t, "key-shared", func(t *testing.T, s *subscriber) {
		s.publish("a", 0, "failed", "behind")
		check(t, s.acknowledgeAll(s.pull(1), stream.Acknowledgement{Failed: true, Delay: 10 * time.Second}))
		s.drainAndExpect(2)
		check(t, s.log.Fabric.Truncate(t.Context(), "s"))
		if backlog, _ := s.backlogAndSkipped(); backlog != 0 {
			t.Errorf("the backlog is %d after the truncation", backlog)
		}
		s.publish("a", 10*time.Second, "delayed")
		s.publish("a", 0, "new")
		s.drainAndExpect(1, "new")
		v, coll, err := s.log.Open()
		check(t, err)
		defer closeView(v)
		if c := s.cursor(); s.global == nil {
			check(t, c.Seek(v, coll, stream.FromLatest))
			s.commit(c.Transaction())
		} else {
			s.global, err = Lookup(s.log, "g")
			check(t, errors.Join(err, s.global.Seek(v, coll, stream.FromLatest, env.Real().Rand)))
			w, err := s.global.Write()
			s.commit(fabric.Transaction{Writes: []fabric.Write{w}}, err)
			s.coordinator.Set(s.global).ClaimAll(t.Context())
		}
		<-time.After(10 * time.Second)
		s.drainAndExpect(0)
	})
}

// TestDelayedMessagesInLegacyPositionAreParked stores a position that lists a full window of delayed messages as unacknowledged, as older
// versions did. They must be parked. In the second round they already are, as after a snapshot has rolled the position back.
func TestDelayedMessagesInLegacyPositionAreParked(t *testing.T) {
	t.Parallel()
	forLocalAndGlobal(t, "exclusive", func(t *testing.T, s *subscriber) {
		late := numberedPayloads("late", smallWindow)
		s.publish("", time.Minute, late...)
		s.publish("", 0, "done", "next")
		p := subscription.Position{Upto: subscription.ID{Number: 2}}
		for i := range uint32(smallWindow) {
			p.Left = append(p.Left, subscription.Unacked{ID: subscription.ID{Number: 1, Index: i}})
		}
		for range 2 {
			if c := s.cursor(); s.global == nil {
				c.Position = p
				s.commit(c.Transaction())
			} else {
				o, err := s.coordinator.Set(s.global).Open(Whole(), func() bool { return false })
				check(t, err)
				writes, _, err := o.PositionWrites(&p)
				s.commit(fabric.Transaction{Positions: writes}, err)
			}
			s.restart()
			s.drainAndExpect(smallWindow, "next")
		}
		<-time.After(time.Minute)
		s.drainAndExpect(0, late...)
	})
}

func TestLargeMessagesAreParkedInSeveralCommits(t *testing.T) {
	t.Parallel()
	forLocalAndGlobal(t, "key-shared", func(t *testing.T, s *subscriber) {
		all := []string{"first", string(make([]byte, 4<<20-1)), "third", "fourth"}
		s.publish("a", 0, all...)
		check(t, s.acknowledgeAll(s.pull(1), stream.Acknowledgement{Failed: true}))
		<-time.After(time.Second)
		s.drainAndExpect(0, all...)
	})
}

// TestAPullCostsTheSameWithAnyBacklog counts allocations, so it does not run in parallel.
func TestAPullCostsTheSameWithAnyBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newUnclaimedSet(t, "key-shared")
		set.ClaimAll(t.Context())
		s := &subscriber{t: t, log: set.sub.Log, coordinator: set.coordinator, global: set.sub}
		cost := func(batches int) float64 {
			for i := range batches {
				s.publish(string(rune('a'+i%KeyGroups)), 0, numberedPayloads("m", 100)...)
			}
			return testing.AllocsPerRun(KeyGroups, func() {
				got, err := s.coordinator.Pull(t.Context(), s.global, stream.PullRequest{Max: 5, MaxBytes: 1000, Lease: time.Minute})
				check(t, errors.Join(err, s.acknowledgeAll(got, stream.Acknowledgement{})))
				synctest.Wait()
			})
		}
		if short, long := cost(32), cost(320); long > 1.5*short {
			t.Errorf("a pull allocates %.0f times with a short backlog, and %.0f times with a long one", short, long)
		}
	})
}

func TestAnotherLocationClaimsOverdueMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		set := newUnclaimedSet(t, "exclusive")
		set.ClaimAll(t.Context())
		s := &subscriber{t: t, log: set.sub.Log, coordinator: set.coordinator, global: set.sub}
		s.publish("", time.Minute, "late")
		s.drainAndExpect(1)
		v, coll, err := s.log.Open()
		check(t, err)
		defer closeView(v)
		for later, want := range map[time.Duration]int{0: 0, time.Minute: 1} {
			var other Scheduler
			status, err := set.sub.Status(v, Whole())
			check(t, errors.Join(err, other.Observe(v, coll, s.log.Core), status.ReadOverdue(v, coll, set.sub.parkedTable(Whole()), time.Now().Add(later).UnixMilli())))
			other.Select(0, 2, []Status{status})
			if got := other.Select(stallTimeout, 2, []Status{status}); len(got) != want {
				t.Errorf("after %v it claims %v", later, got)
			}
		}
	})
}

// Dropping a stream ends its consumers, even one that cannot accept more messages.
func TestDroppingStreamEndsConsumerWithFullWindow(t *testing.T) {
	t.Parallel()
	forLocalAndGlobal(t, "exclusive", func(t *testing.T, s *subscriber) {
		s.publish("", 0, "held")
		receipt := s.pull(1).Messages[0].Receipt
		check(t, s.log.Fabric.SchemaUpdate(t.Context(), fabric.DropCollection("s")))
		if synctest.Wait(); receipt.Consumer() != nil {
			t.Error("the consumer outlives its stream")
		}
	})
}

func (s *subscriber) installSnapshot() {
	t := s.t
	snapshot, err := s.log.Fabric.OpenSnapshot(t.Context())
	check(t, err)
	for index, last := 0, false; !last; index++ {
		var chunk []byte
		chunk, last, err = snapshot.Chunk(index)
		check(t, err)
		check(t, s.log.Fabric.InstallChunk(fabric.SnapshotMark{ID: snapshot.ID(), Next: uint32(index)}, chunk, last, snapshot.Vector(), 1))
	}
	check(t, snapshot.Close())
	if s.log = stream.NewLog(s.log.Fabric, "s", ""); s.global != nil {
		s.global, err = Lookup(s.log, "g")
		check(t, err)
	}
}

func TestParkedMessagesSurviveASnapshot(t *testing.T) {
	t.Parallel()
	forLocalAndGlobal(t, "key-shared", func(t *testing.T, s *subscriber) {
		s.publish("a", 0, "failed", "behind")
		s.publish("a", time.Minute, "delayed")
		check(t, s.acknowledgeAll(s.pull(1), stream.Acknowledgement{Failed: true, Delay: 30 * time.Second}))
		s.drainAndExpect(3)
		s.installSnapshot()
		s.publish("a", 0, "new")
		s.drainAndExpect(4)
		<-time.After(30 * time.Second)
		s.drainAndExpect(1, "failed", "behind", "new")
		s.installSnapshot()
		<-time.After(30 * time.Second)
		s.drainAndExpect(0, "delayed")
	})
}
