package replication_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// activityCounter wraps a clock and a store, and counts the timers that are set and the batches that are written.
type activityCounter struct {
	env.Clock
	kv.DB
	timers, writes   atomic.Int64
	statePolls       atomic.Int64 // how often the runner has refreshed the machine's inputs
	pollsAtFirstSend atomic.Int64 // statePolls when the first message was sent to a peer
}

func (c *activityCounter) Timer(d time.Duration) env.Timer {
	c.timers.Add(1)
	return countingTimer{c.Clock.Timer(d), c}
}

type countingTimer struct {
	env.Timer
	counter *activityCounter
}

func (t countingTimer) Reset(d time.Duration) {
	t.counter.timers.Add(1)
	t.Timer.Reset(d)
}

func (c *activityCounter) Apply(b kv.Batch) (kv.Pending, error) {
	c.writes.Add(1)
	return c.DB.Apply(b)
}

// openSoleMember opens a fabric with a single location, and starts its replication runner.
func openSoleMember(t *testing.T, count *activityCounter) (*fabric.Fabric, *replication.Runner) {
	e := env.Real()
	count.Clock, count.DB = e.Clock, memory.New(memory.Options{})
	e.Clock = count
	var runner atomic.Pointer[replication.Runner]
	f, err := fabric.Open(fabric.Config{Name: "f", DB: count, Env: e, Options: fabric.Options{Number: 1}, OnDurable: func() {
		if r := runner.Load(); r != nil {
			r.Durable()
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if err := f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a", Address: "a:1"}); err != nil {
		t.Fatal(err)
	}
	r := replication.Start(replication.RunnerConfig{Machine: replication.Config{Fabric: "f", Location: "a", Self: 1}, Fabric: f, Clock: e.Clock,
		Log:      slog.New(slog.DiscardHandler),
		Founders: func() []clock.Origin { count.statePolls.Add(1); return nil },
		Send: func(string, mesh.Frame) error {
			count.pollsAtFirstSend.CompareAndSwap(0, count.statePolls.Load())
			return nil
		}})
	runner.Store(r)
	t.Cleanup(r.Close)
	return f, r
}

// TestIdleSoleMemberRarelyWakes leaves a single-location fabric idle for an hour: it must rarely wake and write nothing. Even so, a shared read
// snapshot is released soon, a new commit becomes stable at once, and a caller that waits for the watermark to advance is
// served.
func TestIdleSoleMemberRarelyWakes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		count := &activityCounter{}
		f, r := openSoleMember(t, count)
		time.Sleep(time.Minute)
		synctest.Wait()
		timers, writes := count.timers.Load(), count.writes.Load()
		time.Sleep(time.Hour)
		synctest.Wait()
		if n := count.timers.Load() - timers; n > 80 {
			t.Errorf("a fabric that nobody uses set %d timers in an hour", n)
		}
		if n := count.writes.Load() - writes; n > 0 {
			t.Errorf("a fabric that nobody uses wrote %d times in an hour", n)
		}
		if err := f.Core().CommonView(time.Now().UnixMilli()).Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if n := count.Metrics().SnapshotsOpened; n > 0 {
			t.Errorf("%d snapshots stay open after reading", n)
		}
		if err := f.SchemaUpdate(t.Context(), fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2}, nil)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if end := f.Progress().OwnEnd; r.Status().Stable.At(1) < end || r.Status().Watermark < end {
			t.Errorf("a second after a commit at %s the stable point is %s and the watermark %s", end, r.Status().Stable.At(1), r.Status().Watermark)
		}
		time.Sleep(time.Hour)
		// A session from an earlier fabric with the same name waits until the writes in its version vector can no longer arrive.
		seen := clock.Vector{}.With(9, clock.TimeOf(time.Now().UnixMilli()))
		began := time.Now()
		if _, err := f.Resume(t.Context(), seen); err != nil || time.Since(began) > 3*time.Second {
			t.Errorf("resuming took %s: %v", time.Since(began), err)
		}
	})
}

// TestNewPeerRefreshesIdleRunner connects a peer to a location that has long been idle and alone. The first message to it must be based on refreshed state.
func TestNewPeerRefreshesIdleRunner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		count := &activityCounter{}
		_, r := openSoleMember(t, count)
		time.Sleep(time.Hour)
		synctest.Wait()
		before := count.statePolls.Load()
		r.PeerUp("b")
		synctest.Wait()
		if count.pollsAtFirstSend.Load() <= before {
			t.Error("the hello to the peer was based on stale state, or was not sent")
		}
	})
}
