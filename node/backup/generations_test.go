package backup

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// wantAmbiguous checks that a restore fails and asks for --generation. A generation is one unbroken backup log with its
// snapshots; several can cover the same time.
func (w *harness) wantAmbiguous(at Point) {
	w.Helper()
	if _, err := w.restore(at); err == nil || !strings.Contains(err.Error(), "--generation") {
		w.Errorf("at %v: %v", at.Time, err)
	}
}

func TestRetentionKeepsOverlappingHistories(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.cfg.LogInterval, w.cfg.SnapshotInterval = time.Hour, 1000*time.Hour
		w.start()
		first := w.write(1, 8, 90*time.Minute)[0]
		ranges, err := w.cfg.Repository.Ranges(w.Context())
		w.must(err)
		w.cfg.DB, w.cfg.SnapshotInterval = memory.New(memory.Options{}), 24*time.Hour
		w.start()
		w.write(1, 8, 100*time.Hour)
		w.crash()
		w.advanceTime(2 * time.Hour)
		w.wantState(Point{Generation: ranges[0].Generation}, first.state)
		w.wantAmbiguous(Point{})
		w.wantDamage(0)
	})
}

func TestRetentionWithAClockThatIsBehind(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.cfg.LogInterval = time.Hour
		w.start()
		w.advanceTime(60 * time.Hour)
		w.crash()
		w.clock.aheadMs.Store(-(1000 * time.Hour).Milliseconds())
		w.start()
		behind := w.write(1, 8, time.Hour)[0]
		w.crash()
		w.clock.aheadMs.Store(0)
		w.start()
		w.wantRestorable(behind)
		w.advanceTime(100 * time.Hour)
		if ranges, err := w.cfg.Repository.Ranges(w.Context()); err != nil || len(ranges) != 1 || len(w.objects(logFolder)) > 80 {
			w.Errorf("ranges %v, error %v, %d segments", ranges, err, len(w.objects(logFolder)))
		}
	})
}

func TestNewestStateAfterAFutureDatedSegment(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.start()
		w.clock.aheadMs.Store((1000 * time.Hour).Milliseconds())
		w.write(1, 8, 5*time.Second)
		w.clock.aheadMs.Store(0)
		w.wantState(Point{}, w.write(2, 8, 10*time.Second)[1].state)
	})
}

func TestSnapshotOnAFullDisk(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		db := &flakyDB{DB: w.cfg.DB}
		w.cfg.DB = db
		db.full.Store(true)
		w.start()
		w.wantState(Point{}, w.captureState().state)
		db.full.Store(false)
		db.failSync.Store(true)
		_, err := w.shipper.DB().Apply(w.randomBatch(8))
		w.must(err)
		db.full.Store(true)
		if err := w.shipper.Snapshot(w.Context(), w.cfg.Repository); !errors.Is(err, kv.ErrSync) {
			w.Errorf("a snapshot with a batch that is not durable: %v", err)
		}
	})
}

func TestLagGrowsAcrossRestarts(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.bucket.down.Store(new(chunkFolder))
		for range 10 {
			w.start()
			w.advanceTime(time.Minute)
			w.crash()
		}
		if lag := w.shipper.Lag(); lag < 10*time.Minute {
			w.Errorf("lag %v without a snapshot", lag)
		}
		w.bucket.down.Store(nil)
		w.start()
		w.crash()
		w.bucket.down.Store(new(chunkFolder))
		if w.start(); w.shipper.Lag() > time.Minute {
			w.Errorf("lag %v after a snapshot", w.shipper.Lag())
		}
	})
}
