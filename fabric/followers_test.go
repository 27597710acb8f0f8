package fabric_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/fabrictest"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func configOf(number uint32) fabric.Config {
	return fabric.Config{Name: "test", Env: env.Real(), Options: fabric.Options{Number: number}}
}

// openFollowed opens a followed fabric: the read-only instance that a follower machine updates from the batches that the
// running fabric writes to the store.
func openFollowed(t testing.TB, s *fabrictest.Store, cfg fabric.Config) *fabric.Fabric {
	cfg.DB = s
	f, err := s.Followers.Open(cfg)
	noError(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// openRunning opens a running fabric. A new one gets the collection c.
func openRunning(t testing.TB, db kv.DB, cfg fabric.Config) *fabric.Fabric {
	cfg.DB = db
	f, err := fabric.Open(cfg)
	noError(t, err)
	t.Cleanup(func() { _ = f.Close() })
	if !f.Here() {
		noError(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "here"}))
		create(t, f, "c", nil)
	}
	return f
}

func runAndFollow(t testing.TB) (s *fabrictest.Store, running, followed *fabric.Fabric) {
	s = &fabrictest.Store{DB: memory.New(memory.Options{})}
	followed = openFollowed(t, s, configOf(1))
	return s, openRunning(t, s, configOf(1)), followed
}

func insertion(key string) fabric.Write {
	return fabric.NewWrite(fabric.Insert, "c", key, value.Object())
}

func errorOf[T any](_ T, err error) error { return err }

func TestFollowedNeverWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, running, f := runAndFollow(t)
		noError(t, running.Close())
		ctx, before := t.Context(), s.Metrics().Batches
		_, _, unique := f.CreateIndex(ctx, "c", fabric.IndexSpec{Type: "persistent", Fields: []string{"a"}, Unique: true})
		for i, err := range []error{
			unique, f.Reset(), f.Flush(ctx), f.Truncate(ctx, "c"), fabric.Mark(ctx, f),
			errorOf(f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{insertion("k")}})),
			errorOf(f.CommitChunk(ctx, &fabric.Chunk{})), errorOf(f.ApplyRemote([]codec.Entry{{}})),
			f.SchemaUpdate(ctx, fabric.DropCollection("c")), f.Create(ctx, member.Change{}), f.AppendMember(ctx, member.Change{}),
			f.InstallChunk(fabric.SnapshotMark{ID: "x"}, nil, true, nil, 1), f.Promises().AwaitMembership(ctx, nil),
		} {
			if fabric.CodeOf(err) != fabric.ReadOnly {
				t.Errorf("call %d: %v", i, err)
			}
		}
		noError(t, f.View().Close())
		time.Sleep(time.Hour)
		if m := s.Metrics(); m.Batches != before || m.SnapshotsOpened != 0 {
			t.Errorf("%d batches, %d open snapshots", m.Batches-before, m.SnapshotsOpened)
		}
		if p := f.Progress(); p.Vouched != p.OwnEnd {
			t.Errorf("the follower declares its log complete up to %s, which is not its end", p.Vouched)
		}
	})
}

func TestFollowedWakesWaiters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, running, _ := runAndFollow(t)
		var durable atomic.Bool
		cfg := configOf(1)
		cfg.OnDurable = func() { durable.Store(true) }
		f := openFollowed(t, s, cfg)
		now, _ := fabric.ParseToken("now")
		feed, err := f.Changes(now, "c")
		noError(t, err)
		done := make(chan error)
		go func() { done <- f.Await(t.Context(), clock.Vector{{Origin: 1, Time: f.Seen().At(1) + 1}}) }()
		go func() { done <- errorOf(feed.Next(t.Context())) }()
		synctest.Wait()
		commit(t, running, insertion("k"))
		noError(t, errors.Join(<-done, <-done))
		if synctest.Wait(); !durable.Load() {
			t.Error("OnDurable was not called")
		}
	})
}

func TestFollowerViewsMatchTheirVector(t *testing.T) {
	t.Parallel()
	s, running, followed := runAndFollow(t)
	commit(t, running, insertion("000"))
	check := func(f *fabric.Fabric) {
		v := f.View()
		defer func() { _ = v.Close() }()
		newest, err := v.Scan("c", "", 1, true)
		if err != nil || newest[0].Stamp.Time != v.Vector().At(1) {
			t.Errorf("a view at %s shows %v: %v", v.Vector(), newest, err)
		}
		_, _, _ = f.Status(), f.Progress(), fabric.LastKnownLevel(f)
	}
	reopen := func() {
		cfg := configOf(1)
		cfg.DB = s
		f, err := s.Followers.Open(cfg)
		if err != nil {
			t.Error(err)
			return
		}
		runtime.Gosched()
		check(f)
		_ = f.Close()
	}
	var readers sync.WaitGroup
	var done atomic.Bool
	defer readers.Wait()
	defer done.Store(true)
	for _, read := range []func(){reopen, func() { check(followed) }, func() { fabric.Mirror(followed, fabric.ReportOf(running)) }} {
		readers.Go(func() {
			for ; !done.Load() && !t.Failed(); runtime.Gosched() {
				read()
			}
		})
	}
	for i := 1; i < 300; i++ {
		key := fmt.Sprintf("%03d", i)
		if commit(t, running, insertion(key)); text(t, followed, "c", key) == "" {
			t.Fatalf("%s is acknowledged and missing", key)
		}
	}
}

func TestFollowerFailsOnCorruptBatch(t *testing.T) {
	t.Parallel()
	s, running, f := runAndFollow(t)
	bad := slices.Values([]kv.Operation{{Key: layout.NewKeys(1).OrderRecord(99), Value: []byte{99}}})
	if err := s.Followers.Apply(bad, func() error { return kv.ErrFull }); !errors.Is(err, kv.ErrFull) || f.Failure() != nil || text(t, f, "c", "k") != "" {
		t.Fatalf("a refused batch: %v, %v", err, f.Failure())
	}
	noError(t, s.Followers.Apply(bad, func() error { return nil }))
	commit(t, running, insertion("k"))
	v := f.View()
	defer func() { _ = v.Close() }()
	_, _, get := f.Get(t.Context(), "c", "k")
	for i, err := range []error{f.Failure(), get, errorOf(v.Count("c"))} {
		if fabric.CodeOf(err) != fabric.Failed {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

// After a remote write to the system fabric, the next commit in another fabric needs a mark: an empty local system entry to
// depend on. A follower must request it through Config.Mark.
func TestFollowedSystemFabricIsMarked(t *testing.T) {
	t.Parallel()
	s, system, _ := runAndFollow(t)
	noError(t, system.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "there", Address: "b:1"}))
	receive := func(body []byte) {
		seen := system.Seen()
		stamp := clock.Stamp{Origin: 2, Time: max(seen.At(1), seen.At(2)) + 1}
		refused, err := system.ApplyRemote([]codec.Entry{{Stamp: stamp, Prev: seen.At(2), Deps: seen.Without(2), Body: body}})
		if err != nil || len(refused) > 0 {
			t.Fatal(refused, err)
		}
		noError(t, system.Flush(t.Context()))
	}
	mark := codec.AppendChange(nil, codec.Change{Kind: codec.Mark})
	receive(mark) // a fabric that is opened now cannot tell this mark from a write
	calls, following, cfg := 0, configOf(1), configOf(2)
	following.Mark = func(ctx context.Context) error { calls++; return fabric.Mark(ctx, system) }
	cfg.System = openFollowed(t, s, following)
	f := openRunning(t, s, cfg)
	for i, step := range []struct {
		body  []byte
		calls int
	}{{mark, 1}, {codec.AppendInsert(nil, "c", 1, "k", []byte("{}")), 2}, {mark, 2}} {
		receive(step.body)
		past, err := f.Past(1, commit(t, f, insertion(fmt.Sprint(i))).Stamp.Time)
		if err != nil || calls != step.calls || past.System != system.Seen().At(1) || fabric.Ahead(system.Core()) {
			t.Fatalf("step %d: %d calls, and the commit depends on %s of %s: %v", i, calls, past.System, system.Seen(), err)
		}
	}
}

// A fabric that returns to a machine must not read stale values from that machine's state cache.
func TestReturningFabricIgnoresStaleStateCache(t *testing.T) {
	t.Parallel()
	db, here := memory.New(memory.Options{}), configOf(1)
	here.Options.StateCache = state.NewCache(1 << 20)
	for i, cfg := range []fabric.Config{here, here, configOf(1), here} {
		f := openRunning(t, db, cfg)
		coll, _ := f.Collection("c")
		id, v := fabric.CollectionTable(coll, "t"), f.View()
		table, err := f.Streams().Tables().Open(v, id)
		noError(t, err)
		if cell, _ := table.Get([]byte("k")); i > 0 && string(cell) != fmt.Sprint(i-1) {
			t.Fatalf("run %d reads %q", i, cell)
		}
		noError(t, v.Close())
		noError(t, errorOf(f.Commit(t.Context(), fabric.Transaction{Cells: []fabric.CellsWrite{cellsOf(id, fmt.Sprint("k=", i))}})))

		now, _ := fabric.ParseToken("now")
		feed, err := f.Changes(now, "c")
		noError(t, err)
		tx, err := f.Begin(fabric.TxOptions{})
		noError(t, err)
		noError(t, errorOf(tx.Write(insertion("k"))))
		noError(t, f.Close())
		for _, err := range []error{errorOf(tx.Commit(t.Context(), fabric.TxCommit{})), errorOf(feed.Next(t.Context()))} {
			if fabric.CodeOf(err) != fabric.Closed {
				t.Errorf("after Close: %v", err)
			}
		}
	}
}
