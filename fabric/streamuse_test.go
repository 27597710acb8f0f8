package fabric_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// openWithFeatureLevel opens a single-member fabric in memory. lowestLevel, which may be nil, reports the lowest feature level
// (cluster version) among the members.
func openWithFeatureLevel(t *testing.T, lowestLevel func() uint32) *fabric.Fabric {
	t.Helper()
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}, Feature: lowestLevel})
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a", Address: "a:1"}); err != nil {
		t.Fatal(err)
	}
	return f
}

func streamSpec(name string, local bool) fabric.CollectionSpec {
	return fabric.CollectionSpec{Name: name, Type: 2, Local: local, Stream: &fabric.StreamSpec{Retention: time.Hour}}
}

// A stream's watchers wake up when the stream is dropped or the fabric is closed.
func TestStreamWatchersWakeOnDropAndClose(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := openWithFeatureLevel(t, nil)
		var watches []<-chan struct{}
		for _, name := range []string{"dropped", "kept"} {
			in, err := f.CreateCollection(t.Context(), streamSpec(name, false), nil)
			if err != nil {
				t.Fatal(err)
			}
			watches = append(watches, f.Streams().Watch(in))
		}
		woken := func() (out []bool) {
			synctest.Wait()
			for _, ch := range watches {
				select {
				case <-ch:
					out = append(out, true)
				default:
					out = append(out, false)
				}
			}
			return out
		}
		if got := woken(); !slices.Equal(got, []bool{false, false}) {
			t.Errorf("before anything happened: %v", got)
		}
		if err := f.SchemaUpdate(t.Context(), fabric.DropCollection("dropped")); err != nil {
			t.Fatal(err)
		}
		if got := woken(); !slices.Equal(got, []bool{true, false}) {
			t.Errorf("after one stream was dropped: %v", got)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if got := woken(); !slices.Equal(got, []bool{true, true}) {
			t.Errorf("after the fabric was closed: %v", got)
		}
	})
}

// DurableEnd excludes batches that read snapshots already show but that are not synced yet.
func TestDurableEndExcludesUnsyncedBatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := &slowDB{DB: memory.New(memory.Options{})}
		f, err := founded(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = f.Close() }()
		in, err := f.CreateCollection(t.Context(), streamSpec("s", true), nil)
		if err != nil {
			t.Fatal(err)
		}
		publish := func(hold chan struct{}) {
			db.set(hold)
			go func() {
				if _, err := f.Commit(t.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batchOf("m")}}}); err != nil {
					t.Error(err)
				}
			}()
			synctest.Wait()
		}
		durable := func() (shown, durable int) {
			v := f.View()
			defer func() { _ = v.Close() }()
			end, err := f.Streams().DurableEnd(t.Context(), v, in)
			if err == nil {
				err = v.Batches(in, 0, func(b fabric.Batch) bool {
					if shown++; b.Number < end {
						durable++
					}
					return true
				})
			}
			if err != nil {
				t.Error(err)
			}
			return shown, durable
		}
		holds := []chan struct{}{make(chan struct{}), make(chan struct{}), make(chan struct{})}
		publish(holds[0])
		first := make(chan int, 1)
		go func() { _, n := durable(); first <- n }()
		if synctest.Wait(); len(first) > 0 {
			t.Errorf("a reader had %d messages when none was durable", <-first)
		}
		close(holds[0])
		if n := <-first; n != 1 {
			t.Errorf("a reader that waited for the first message had %d", n)
		}
		publish(holds[1])
		publish(holds[2])
		for i, hold := range holds[1:] {
			if shown, n := durable(); shown != 3 || n != i+1 {
				t.Errorf("%d of %d messages are durable, want %d of 3", n, shown, i+1)
			}
			more := f.Streams().Watch(in)
			close(hold)
			<-more
		}
		if shown, n := durable(); shown != 3 || n != 3 {
			t.Errorf("%d of %d messages are durable in the end", n, shown)
		}
	})
}

// An idle fabric becomes active when messages of a compacted stream expire, because deleting them needs the watermark to advance.
func TestDueCompactionWakesIdleFabric(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := openWithFeatureLevel(t, nil)
		defer func() { _ = f.Close() }()
		spec := streamSpec("s", false)
		spec.Stream.Compact = fabric.CompactAll // without compaction, deletion does not wait for the watermark
		in, err := f.CreateCollection(t.Context(), spec, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Commit(t.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batchOf("a")}}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Minute)
		if !f.IdleAlone() {
			t.Error("the fabric is not idle while its message is within the retention")
		}
		time.Sleep(15 * time.Minute)
		if f.IdleAlone() {
			t.Error("the fabric is idle while an expired message awaits deletion")
		}
		f.SetStable(f.Seen())
		f.SetWatermark(clock.TimeOf(time.Now().UnixMilli()))
		time.Sleep(5 * time.Minute)
		v := f.View()
		defer func() { _ = v.Close() }()
		if first, next, err := v.Bounds(in); first != 2 || next != 2 || err != nil {
			t.Errorf("the stream has %d to %d, %v", first, next, err)
		}
		if !f.IdleAlone() {
			t.Error("the fabric is not idle after the deletion")
		}
	})
}

// An idle fabric deletes the expired messages of an uncompacted stream, although its watermark stands still.
func TestIdleFabricDeletesExpiredMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := openWithFeatureLevel(t, nil)
		defer func() { _ = f.Close() }()
		in, err := f.CreateCollection(t.Context(), streamSpec("s", false), nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Commit(t.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batchOf("a")}}}); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			after time.Duration
			first uint64
		}{{50 * time.Minute, 1}, {25 * time.Minute, 2}} {
			time.Sleep(step.after)
			if !f.IdleAlone() {
				t.Error("the fabric is not idle")
			}
			v := f.View()
			if first, next, err := v.Bounds(in); first != step.first || next != 2 || err != nil {
				t.Errorf("%s later the stream has %d to %d, %v", step.after, first, next, err)
			}
			_ = v.Close()
		}
	})
}

// Salvage publishes the unreplicated messages of an evicted location exactly once.
func TestUnsentMessagesArePublishedAgain(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	w.onBoth(func(f *fabric.Fabric) {
		if _, err := f.CreateCollection(t.Context(), streamSpec("s", false), nil); err != nil {
			t.Fatal(err)
		}
	})
	after := w.evicted.Seen().At(2)
	if _, err := w.evicted.Commit(t.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batchOf("a", "b")}}}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if outcomes := w.recommitAfter(after); !slices.Equal(outcomes, []fabric.RecommitOutcome{fabric.RecommitDone}) {
			t.Errorf("the outcome is %v", outcomes)
		}
	}
	v := w.survivor.View()
	defer func() { _ = v.Close() }()
	if got := readStream(t, v, "s", 0); !slices.Equal(got, []string{"1:a", "1:b"}) {
		t.Errorf("the stream has %q", got)
	}
}
