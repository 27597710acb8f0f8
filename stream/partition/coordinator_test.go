package partition

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startCoordinator(t *testing.T) *Coordinator {
	c := Start(Config{Clock: env.Real().Clock, Rand: env.Real().Rand})
	t.Cleanup(c.Stop)
	return c
}

// newUnclaimedSet creates a single-location fabric with a stream "s" and a global subscription "g", whose partitions have no
// owner yet. To own a partition, a location claims it: it becomes the partition's home and starts a new term of ownership.
func newUnclaimedSet(t *testing.T, kind string) *Set { return newUnclaimedSetWithQuota(t, kind, nil) }

func newUnclaimedSetWithQuota(t *testing.T, kind string, checkGrowth func() error) *Set {
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}, CheckGrowth: checkGrowth})
	check(t, err)
	t.Cleanup(func() { _ = f.Close() })
	check(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}))
	check(t, stream.Ensure(t.Context(), f, "s", false))
	check(t, reserved.Ensure(t.Context(), f, reserved.Partitions))
	sub := &Subscription{Log: stream.NewLog(f, "s", ""), Name: "g", Spec: stream.Spec{Type: kind, Scope: stream.ScopeGlobal}}
	sub.Count = Count(sub.Spec.Mode())
	v, in, err := sub.Log.Open()
	check(t, err)
	defer closeView(v)
	check(t, sub.Seek(v, in, stream.FromEarliest, env.Real().Rand))
	w, err := sub.Write()
	check(t, err)
	_, err = f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}})
	check(t, err)
	return startCoordinator(t).Set(sub)
}

// TestClaimOutlivesItsRequest checks that a claim completes even if its request is cancelled, and that a second claim keeps the
// term. Whole is the partition with all messages.
func TestClaimOutlivesItsRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newUnclaimedSet(t, "exclusive")
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		_ = s.coordinator.claim(cancelled, s.sub, 0, Whole()) // may return either success or the context's error
		synctest.Wait()
		first, err := s.sub.ownership(Whole(), 1)
		if err != nil || first.Term == "" {
			t.Fatalf("the term is %q, %v", first.Term, err)
		}
		check(t, s.coordinator.claim(t.Context(), s.sub, 0, Whole()))
		if second, err := s.sub.ownership(Whole(), 1); err != nil || second.Term != first.Term {
			t.Errorf("the term %q has become %q, %v", first.Term, second.Term, err)
		}
	})
}

// While a claim is in flight, this location can already be the partition's home but still have the old term. Consumers must
// wait until the claim finishes.
func TestConsumersWaitForClaimInFlight(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newUnclaimedSet(t, "exclusive")
		s.ClaimAll(t.Context())
		claim, _ := s.coordinator.claims.Begin(1, []Status{{Key: s.sub.Key(Whole()), Home: 2}})
		result := &claimResult{done: make(chan struct{})}
		s.coordinator.results[claim] = result
		owns := make(chan bool, 1)
		go func() {
			owned, err := s.Owns(t.Context(), Whole())
			owns <- owned && err == nil
		}()
		if synctest.Wait(); len(owns) > 0 {
			t.Error("a consumer joins before the claim has finished")
		}
		if close(result.done); !<-owns {
			t.Error("a consumer does not join after the claim")
		}
	})
}

// A worker is a function or pipeline that consumes a subscription. Between its pulls, the partition with the messages published
// at this location (origin 1) stays pinned here for joinGracePeriod. Other partitions, and those of ordinary clients, are
// unpinned when the last consumer leaves.
func TestWorkerKeepsItsPartitionBetweenPulls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newUnclaimedSet(t, "shared")
		for name, c := range map[string]struct {
			worker bool
			origin clock.Origin
			kept   bool
		}{
			"worker, own partition":   {true, 1, true},
			"worker, other partition": {true, 2, false},
			"client, own partition":   {false, 1, false},
		} {
			busy, ended := s.pinCallbacks(OfOrigin(c.origin), c.worker)
			if ended(); busy() != c.kept {
				t.Errorf("%s: kept is %v, want %v", name, busy(), c.kept)
			}
			if <-time.After(joinGracePeriod); busy() {
				t.Errorf("%s: the partition is kept although no consumer has joined again", name)
			}
		}
	})
}

// TestOpenReloadsCheckpointAdvancedElsewhere advances a partition's checkpoint as another location would, before ownership returns within the
// same term. Open must resume from that checkpoint.
func TestOpenReloadsCheckpointAdvancedElsewhere(t *testing.T) {
	t.Parallel()
	s := newUnclaimedSet(t, "exclusive")
	key := s.sub.Key(Whole())
	term := fabric.NewWrite(fabric.UpsertPatch, fabric.PartitionsCollection, key, value.Object(value.Member{Name: "term", Value: value.String("t")}))
	steps := []fabric.Transaction{{Writes: []fabric.Write{term}}}
	for i, state := range []string{"a", "b"} {
		w := fabric.PartitionWrite{Key: key, Term: "t", Checkpoint: Checkpoint{Done: clock.VectorOf(clock.Row{Origin: 1, Time: clock.Time(i + 1)})}, State: []byte(state)}
		steps = append(steps, fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: "s", Partition: &w}}})
	}
	for i, want := range []string{"", "a", "b"} {
		_, err := s.sub.Log.Fabric.Commit(t.Context(), steps[i])
		check(t, err)
		o, err := s.Open(Whole(), func() bool { return false })
		if err != nil || string(o.State) != want {
			t.Fatalf("after step %d it continues from %+v, %v, want the state %q", i, o, err, want)
		}
	}
}

func publishOne(t *testing.T, f *fabric.Fabric, payload string) {
	batch := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &codec.Message{Payload: []byte(payload)})
	_, err := f.Commit(t.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batch}}})
	check(t, err)
}

func commitAcks(ctx context.Context, f *fabric.Fabric, acks stream.Acks) error {
	return acks.Commit(ctx, func(positions []fabric.PositionWrite) error {
		_, err := f.Commit(ctx, fabric.Transaction{Positions: positions})
		return err
	})
}

func acksOf(t *testing.T, m stream.LeasedMessage) (acks stream.Acks) {
	check(t, acks.Add(m.Receipt, 1))
	return acks
}

var pullTwo = stream.PullRequest{Max: 2, MaxBytes: 100, Lease: time.Hour, Wait: time.Second}

// TestStopEndsLeases stops a coordinator that has leased two messages, one of them acknowledged. Its successor delivers the other one again.
func TestStopEndsLeases(t *testing.T) {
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
		check(t, commitAcks(t.Context(), f, acksOf(t, got.Messages[0])))
		s.coordinator.Stop()
		if err := got.Messages[1].Receipt.Fail(0); !errors.Is(err, delivery.ErrNotHeld) {
			t.Errorf("the lease outlives its coordinator: %v", err)
		}
		if _, err := s.coordinator.Pull(t.Context(), s.sub, pullTwo); err == nil || errcode.From(err).Code != errcode.ShuttingDown {
			t.Errorf("a stopped coordinator answers %v", err)
		}
		again, err := startCoordinator(t).PullAsWorker(t.Context(), f, "s", "g", pullTwo)
		if err != nil || len(again.Messages) != 1 || string(again.Messages[0].Payload) != "b" {
			t.Errorf("the next coordinator delivers %+v, %v", again, err)
		}
	})
}
