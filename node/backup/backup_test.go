package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// The wrapper that records batches for the backup log passes the kv.DB conformance suite.
func TestRecorderPassesKVConformance(t *testing.T) {
	t.Parallel()
	kvtest.Run(t, func(*testing.T) kv.DB {
		s := NewShipper(Config{DB: memory.New(memory.Options{}), Env: env.Real(), Repository: &Repository{}, BufferBytes: 1 << 20})
		s.recorder.beginGeneration()
		return s.DB()
	})
}

// Point-in-time restore reproduces the store at any time that the backup covers, and refuses earlier and later times. The zero
// Point selects the newest state that can be restored.
func TestPointInTimeRestore(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		kvtest.Put(w, w.cfg.DB, "older", "a secret text", "\xffmachine", "1")
		early := w.captureState()
		w.advanceTime(time.Second)
		w.cfg.SnapshotInterval = 23 * time.Second
		w.start()
		kvtest.Put(w, w.shipper.DB(), "newer", "a secret text", "\xffmachine", "2")
		moments := append(w.write(20, 9, 0), w.write(60, 9, 999*time.Millisecond)...)
		w.advanceTime(time.Minute)
		idle := w.captureState()
		w.advanceTime(5 * time.Second)
		w.wantRestorable(append(moments, idle)...)
		w.wantState(Point{}, idle.state)
		w.wantRefused(&early.at, ErrNotCovered)
		w.wantRefused(new(time.Now().Add(time.Second)), ErrNotCovered)
		w.wantDamage(0)
		if ranges, _ := w.cfg.Repository.Ranges(w.Context()); len(ranges) != 1 || w.shipper.Lag() > 5*time.Second || w.shipper.Buffered() != 0 {
			w.Errorf("ranges %v, lag %v, buffered %d", ranges, w.shipper.Lag(), w.shipper.Buffered())
		}
		w.crash()
		for name, data := range w.bucket.data {
			if bytes.Contains(data, []byte("secret")) {
				w.Errorf("%s has plain text", name)
			}
		}
	})
}

// flakyDB yields before each write, so that concurrent writers interleave, and fails on demand.
type flakyDB struct {
	kv.DB
	full, failSync atomic.Bool // full makes Apply fail; failSync lets it succeed and fails the sync
}

type failedPending struct{}

func (failedPending) Wait() error { return kv.ErrSync }

func (db *flakyDB) Apply(b kv.Batch) (kv.Pending, error) {
	if runtime.Gosched(); db.full.Load() {
		return nil, kv.ErrFull
	}
	pending, err := db.DB.Apply(b)
	if db.failSync.Load() {
		pending = failedPending{}
	}
	return pending, err
}

func TestConcurrentWritersAndSnapshots(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.cfg.DB = &flakyDB{DB: w.cfg.DB}
		w.start()
		var moments []stateAtTime
		for range 30 {
			var writers sync.WaitGroup
			for i := range 20 {
				writers.Go(func() { kvtest.Commit(w, w.shipper.DB(), w.randomBatch(8)) })
				if i == 10 {
					writers.Go(func() { w.must(w.shipper.Snapshot(w.Context(), w.cfg.Repository)) })
				}
			}
			writers.Wait()
			moments = append(moments, w.captureState())
			w.advanceTime(5 * time.Second)
		}
		w.wantRestorable(moments...)
	})
}

func TestOnlyDurableBatchesAreShipped(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		db := &flakyDB{DB: w.cfg.DB}
		w.cfg.DB = db
		w.start()
		db.full.Store(true)
		if _, err := w.shipper.DB().Apply(w.randomBatch(8)); !errors.Is(err, kv.ErrFull) {
			w.Fatal(err)
		}
		full := w.captureState()
		w.advanceTime(time.Minute)
		db.full.Store(false)
		durable := w.write(1, 8, time.Second)[0]
		db.failSync.Store(true)
		_, err := w.shipper.DB().Apply(w.randomBatch(8))
		w.must(err)
		lost := w.captureState()
		w.advanceTime(time.Minute)
		w.wantRestorable(full)
		w.wantState(Point{}, durable.state)
		w.wantRefused(&lost.at, ErrNotCovered)
	})
}

func TestBackupResumesAfterObjectStoreOutage(t *testing.T) {
	t.Parallel()
	for name, valueBytes := range map[string]int{"within the buffer": 100, "beyond the buffer": 100_000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withHarness(t, func(w *harness) {
				w.start()
				w.bucket.down.Store(new("")) // an outage of all objects: the value is a name prefix
				moments := w.write(20, valueBytes, 3*time.Minute)
				if w.shipper.Lag() < time.Hour || w.shipper.Buffered() > w.cfg.BufferBytes+1024 {
					w.Errorf("lag %v, buffered %d", w.shipper.Lag(), w.shipper.Buffered())
				}
				w.bucket.down.Store(nil)
				w.advanceTime(2 * time.Minute)
				w.wantRestorable(moments[0], moments[8], w.write(1, 8, 5*time.Second)[0])
				if name == "within the buffer" {
					w.wantRestorable(moments[19])
				} else {
					w.wantRefused(&moments[10].at, ErrNotCovered)
				}
				if w.shipper.Lag() > 5*time.Second || w.shipper.Buffered() != 0 || w.cfg.DB.Metrics().SnapshotsOpened != 0 {
					w.Errorf("afterwards: lag %v, buffered %d, %+v", w.shipper.Lag(), w.shipper.Buffered(), w.cfg.DB.Metrics())
				}
			})
		})
	}
}

func TestCrashLosesUnshippedWritesButStopShipsThem(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.start()
		shipped, unshipped := w.write(1, 8, 5*time.Second)[0], w.write(1, 8, time.Second)[0]
		w.crash()
		w.bucket.down.Store(new(chunkFolder))
		w.start()
		w.write(1, 8, 10*time.Second)
		w.wantState(Point{}, shipped.state) // the newest log has no snapshot yet
		if p, err := w.cfg.Repository.Plan(w.Context(), Point{}); err != nil || !p.LaterLog.After(unshipped.at) || !p.Time.Before(unshipped.at) {
			w.Errorf("plan %+v, error %v", p, err)
		}
		w.bucket.down.Store(nil)
		w.advanceTime(2 * time.Minute)
		last := w.write(1, 8, 0)[0]
		w.stop()
		w.wantRestorable(shipped, last)
		w.wantRefused(&unshipped.at, ErrNotCovered)
		w.wantDamage(0)
	})
}

func TestSnapshotsShareChunks(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		for i := range 600 {
			kvtest.Put(w, w.cfg.DB, fmt.Sprintf("doc-%04d", i), strings.Repeat("x", 10_000))
		}
		w.start()
		before := len(w.objects(chunkFolder))
		w.crash()
		kvtest.Put(w, w.cfg.DB, "doc-0000a", strings.Repeat("y", 30_000))
		w.start()
		if added := len(w.objects(chunkFolder)) - before; before < 5 || added > 2 {
			w.Errorf("%d chunks, then %d more", before, added)
		}
		w.wantState(Point{}, w.captureState().state)
	})
}

func TestRetention(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		foreign := chunkFolder + "fra/notes.txt"
		w.must(w.bucket.Put(w.Context(), foreign, []byte("x")))
		w.cfg.LogInterval = time.Hour
		w.start()
		moments := w.write(20, 8, 12*time.Hour)
		w.wantRestorable(moments[16:]...)
		w.wantRefused(&moments[13].at, ErrNotCovered)
		if chunks, segments := len(w.objects(chunkFolder)), len(w.objects(logFolder)); chunks > 5 || segments > 80 || len(w.objects(foreign)) != 1 {
			w.Errorf("%d chunks, %d segments, %v", chunks, segments, w.objects(foreign))
		}
		w.crash()
		w.clock.aheadMs.Store((1000 * time.Hour).Milliseconds())
		w.start()
		w.wantRestorable(moments[16:]...)
		w.wantDamage(0)
	})
}

func TestDamageIsRefusedAndRepaired(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		kvtest.Put(w, w.cfg.DB, "a", "1")
		w.start()
		w.flipBit(w.objects(chunkFolder)[0].Name)
		w.wantRefused(nil, ErrDamaged)
		w.wantDamage(1)
		w.must(w.shipper.Snapshot(w.Context(), w.cfg.Repository))
		w.wantDamage(0)
		moments := w.write(10, 8, 5*time.Second)
		log := w.objects(logFolder)
		other, err := w.bucket.Get(w.Context(), log[4].Name)
		w.must(err)
		w.must(w.bucket.Put(w.Context(), log[5].Name, other))
		w.wantRefused(nil, ErrDamaged)
		w.must(w.bucket.Delete(w.Context(), log[5].Name))
		w.wantRefused(nil, ErrNotCovered)
		w.wantRefused(&moments[9].at, ErrNotCovered)
		w.wantRestorable(moments[0])
		w.wantDamage(1)
	})
}

func TestKeyRotation(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.start()
		before := w.write(1, 8, 5*time.Second)[0]
		w.crash()
		key := encrypted.NewKey()
		w.useKeys(key)
		w.start()
		after := w.write(1, 8, 5*time.Second)[0]
		w.wantRestorable(after)
		w.wantRefused(&before.at, encrypted.ErrKey)
		w.useKeys(key + "," + testKey)
		w.wantRestorable(before, after)
	})
}

// A generation is an unbroken sequence of log segments. After the clock is set back, two generations cover the same time, so a
// restore to that time must name one.
func TestClockSetBackStartsNewGeneration(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.start()
		w.write(2, 8, time.Minute)
		w.clock.aheadMs.Store(-60_000)
		w.advanceTime(10 * time.Second)
		m := w.write(1, 8, 5*time.Second)[0]
		ranges, err := w.cfg.Repository.Ranges(w.Context())
		w.must(err)
		w.wantAmbiguous(Point{Time: &m.at})
		for _, at := range []Point{{}, {nil, ranges[1].Generation}, {&m.at, ranges[1].Generation}} {
			w.wantState(at, m.state)
		}
	})
}

// Never regenerate testdata/version1.json: later versions must be able to read it as it is.
func TestFormatVersion1(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		sample, err := os.ReadFile("testdata/version1.json")
		w.must(err)
		w.must(json.Unmarshal(sample, &w.bucket.data))
		w.wantState(Point{Time: new(time.Date(2000, 1, 1, 0, 0, 1, 0, time.UTC))}, "a=1 b=2 c=3 ")
		w.wantState(Point{}, "c=3 d=4 ")
	})
}
