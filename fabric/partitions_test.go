package fabric_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// TestPartitionHandoverFencesPreviousOwner passes a partition (slice) of a global subscription from one owning location (home) to another. Each
// owner first writes a new term, which fences off the commits of the previous owner.
func TestPartitionHandoverFencesPreviousOwner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd")
		fra, syd := all[0], all[1]
		if _, err := fra.CreateCollection(t.Context(), streamSpec("s", false), nil); err != nil {
			t.Fatal(err)
		}
		if err := reserved.Ensure(t.Context(), fra.Fabric, reserved.Partitions); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		key := fabric.PartitionKey("one", "0")
		beginTerm := func(ctx context.Context, p *testLocation) error {
			w := fabric.NewWrite(fabric.UpsertPatch, fabric.PartitionsCollection, key, value.Object(value.Member{Name: "term", Value: value.String(p.name)}))
			_, err := p.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
			return err
		}
		advance := func(p *testLocation, to clock.Time) fabric.Code {
			w := fabric.PartitionWrite{Key: key, Term: p.name, Checkpoint: fabric.Checkpoint{Done: clock.VectorOf(clock.Row{Origin: 1, Time: to})}}
			_, err := p.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "c", p.name+to.String(), value.Object())},
				Positions: []fabric.PositionWrite{{Stream: "s", Partition: &w}}})
			return fabric.CodeOf(err)
		}
		if code := advance(fra, 1); code != fabric.PartitionMoved {
			t.Errorf("before it has begun: %q", code)
		}
		if err := beginTerm(t.Context(), fra); err != nil {
			t.Fatal(err)
		}
		var busy atomic.Bool
		busy.Store(true)
		fra.Promises().PinHome(fabric.PartitionsCollection, key, 0, busy.Load) // fra keeps its ownership while busy is true
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := beginTerm(short, syd); err == nil {
			t.Error("the slice was taken from a location that is busy with it")
		}
		if code := advance(fra, 2); code != "" {
			t.Errorf("at its home: %q", code)
		}
		busy.Store(false)
		fra.Promises().RecheckPins()
		if err := beginTerm(t.Context(), syd); err != nil {
			t.Fatal(err)
		}
		if code := advance(fra, 3); code != fabric.PartitionMoved {
			t.Errorf("after another location has begun: %q", code)
		}
		if code := advance(syd, 4); code != "" {
			t.Errorf("at its new home: %q", code)
		}
		time.Sleep(time.Second)
		for _, p := range all {
			d, _, err := p.Get(t.Context(), fabric.PartitionsCollection, key)
			if err != nil {
				t.Fatal(err)
			}
			doc, err := d.Value()
			if err != nil {
				t.Fatal(err)
			}
			r, _, err := fabric.CheckpointIn(doc, "reached")
			if n, _ := p.Core().CommonView(0).Count("c"); r.Done.At(1) != 4 || n != 2 || err != nil {
				t.Errorf("%s has %v and %d results, %v", p.name, r, n, err)
			}
		}
	})
}

// Messages are deleted once their retention is over and every partition has consumed them, or after twice the retention.
func TestGlobalSubscriptionDelaysRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := openWithFeatureLevel(t, nil)
		defer func() { _ = f.Close() }()
		in, err := f.CreateCollection(t.Context(), streamSpec("s", false), nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := reserved.Ensure(t.Context(), f, reserved.Partitions); err != nil {
			t.Fatal(err)
		}
		// This is the stored form of a subscription. With 0 slices, it has one partition for each publishing location.
		declared := value.Object(value.Member{Name: "id", Value: value.String("one")}, value.Member{Name: "slices", Value: value.Int(0)},
			value.Member{Name: "start", Value: value.String(fabric.CheckpointText(&fabric.Checkpoint{}))})
		commit := func(tx fabric.Transaction) clock.Stamp {
			t.Helper()
			receipt, err := f.Commit(t.Context(), tx)
			if err != nil {
				t.Fatal(err)
			}
			return receipt.Stamp
		}
		commit(fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, fabric.PartitionsCollection, fabric.SubscriptionKey(in, "work"), declared)}})
		publish := func() clock.Stamp {
			return commit(fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batchOf("m")}}})
		}
		first := publish()
		publish()
		countRemaining := func() (n int64, skipped uint64) {
			f.SetStable(f.Seen())
			f.SetWatermark(clock.TimeOf(time.Now().UnixMilli()))
			time.Sleep(5 * time.Minute) // lets background maintenance run
			v := f.View()
			defer func() { _ = v.Close() }()
			n, err := v.Count("s")
			if err != nil {
				t.Fatal(err)
			}
			if skipped, err = v.Skipped(in, "one"); err != nil {
				t.Fatal(err)
			}
			return n, skipped
		}
		time.Sleep(time.Hour + time.Minute)
		if n, skipped := countRemaining(); n != 2 || skipped != 0 {
			t.Errorf("after the retention %d messages are left, %d skipped", n, skipped)
		}
		reached := fabric.Checkpoint{Done: clock.VectorOf(clock.Row{Origin: first.Origin, Time: first.Time})}
		doc := value.Object(value.Member{Name: "term", Value: value.String("t")}, value.Member{Name: "reached", Value: value.String(fabric.CheckpointText(&reached))})
		commit(fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, fabric.PartitionsCollection, fabric.PartitionKey("one", fabric.OriginPartition(first.Origin)), doc)}})
		if n, skipped := countRemaining(); n != 1 || skipped != 0 {
			t.Errorf("when one of two is handled %d are left, %d skipped", n, skipped)
		}
		time.Sleep(time.Hour)
		commit(fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, fabric.PartitionsCollection, "other", doc)}}) // wakes the idle background maintenance
		if n, skipped := countRemaining(); n != 0 || skipped != 1 {
			t.Errorf("after twice the retention %d messages are left, %d skipped", n, skipped)
		}
	})
}
