package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

const testKey = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="

// fakeBucket is an object store in memory.
type fakeBucket struct {
	down     atomic.Pointer[string] // calls for names with this prefix hang for a minute and fail
	mu       sync.Mutex
	data     map[string][]byte
	modified map[string]time.Time

	archived map[string]bool // the archived objects, and whether a listing shows them as such
	advice   string          // of CheckVersioning
	gets     atomic.Int64
}

func (b *fakeBucket) call(ctx context.Context, name string, do func()) error {
	if prefix := b.down.Load(); prefix != nil && strings.HasPrefix(name, *prefix) {
		return errors.Join(errors.New("timeout"), env.Sleep(ctx, env.RealClock(), time.Minute))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	do()
	return nil
}

func (b *fakeBucket) Put(ctx context.Context, name string, data []byte) error {
	return b.call(ctx, name, func() {
		b.data[name], b.modified[name] = slices.Clone(data), time.Now()
		delete(b.archived, name)
	})
}

func (b *fakeBucket) Get(ctx context.Context, name string) (data []byte, err error) {
	b.gets.Add(1)
	var archived bool
	err = b.call(ctx, name, func() {
		data = slices.Clone(b.data[name])
		_, archived = b.archived[name]
	})
	if archived {
		return nil, ErrArchived
	}
	if err == nil && data == nil {
		err = fs.ErrNotExist
	}
	return data, err
}

func (b *fakeBucket) List(ctx context.Context, prefix string) (objects []Object, err error) {
	err = b.call(ctx, prefix, func() {
		for _, name := range slices.Sorted(maps.Keys(b.data)) {
			if strings.HasPrefix(name, prefix) {
				objects = append(objects, Object{name, int64(len(b.data[name])), b.modified[name], b.archived[name]})
			}
		}
	})
	return objects, err
}

func (b *fakeBucket) Delete(ctx context.Context, name string) error {
	return b.call(ctx, name, func() { delete(b.data, name) })
}

func (b *fakeBucket) CheckVersioning(ctx context.Context) (advice string, err error) {
	err = b.call(ctx, "", func() { advice = b.advice })
	return advice, err
}

type settableClock struct {
	env.Clock
	aheadMs atomic.Int64
}

func (c *settableClock) WallMs() int64 { return c.Clock.WallMs() + c.aheadMs.Load() }

// harness runs a store and the Shipper that backs it up to a fake bucket, in virtual time.
type harness struct {
	*testing.T
	cfg        Config
	bucket     *fakeBucket
	clock      *settableClock
	random     env.Rand
	shipper    *Shipper
	crash      func()       // stops the shipper without closing it
	gapStartMs atomic.Int64 // keeps Config.GapStartMs across restarts
}

func withHarness(t *testing.T, test func(w *harness)) {
	synctest.Test(t, func(t *testing.T) {
		w := &harness{T: t, bucket: &fakeBucket{data: map[string][]byte{}, modified: map[string]time.Time{}}, clock: &settableClock{Clock: env.RealClock()}, random: env.Seeded(1)}
		w.cfg = Config{DB: memory.New(memory.Options{}), Env: env.Env{Clock: w.clock, Rand: env.Seeded(2)}, Log: slog.New(slog.DiscardHandler), OnSnapshot: func(int64) {},
			LogInterval: 5 * time.Second, SnapshotInterval: 24 * time.Hour, Retention: 48 * time.Hour, BufferBytes: 1 << 20}
		w.cfg.CheckSnapshot = func(kv.Reader) error { return nil }
		w.cfg.SaveGapStart = w.gapStartMs.Store
		w.useKeys(testKey)
		test(w)
	})
}

func (w *harness) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *harness) useKeys(text string) {
	keys, err := encrypted.ParseKeys(text)
	w.must(err)
	w.cfg.Repository = &Repository{Bucket: w.bucket, Location: "fra", Keys: keys}
}

// stop shuts the shipper down cleanly, and returns the Handoff with which the next one can continue its log.
func (w *harness) stop() *Handoff {
	w.crash()
	h, err := w.shipper.Close(w.Context())
	w.must(err)
	return h
}

func (w *harness) start() { w.resume(nil) }

// resume starts a new shipper, which continues the previous log if from is not nil.
func (w *harness) resume(from *Handoff) {
	ctx, cancel := context.WithCancel(w.Context())
	w.cfg.GapStartMs = w.gapStartMs.Load()
	shipper := NewShipper(w.cfg)
	if from != nil {
		shipper.Resume(*from)
		kvtest.Put(w, shipper.DB(), fmt.Sprint("start-", w.random.Uint64()), "written before Run")
	} else {
		shipper.Recover(w.cfg.Session)
	}
	var running sync.WaitGroup
	running.Go(func() { shipper.Run(ctx) })
	w.shipper, w.crash = shipper, func() {
		cancel()
		running.Wait()
	}
	w.Cleanup(w.crash)
	w.advanceTime(time.Second)
}

func (w *harness) advanceTime(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// stateAtTime is a dump of the store and the time at which it was taken.
type stateAtTime struct {
	at    time.Time
	state string
}

func (w *harness) captureState() stateAtTime {
	w.advanceTime(time.Millisecond)
	return stateAtTime{time.UnixMilli(w.clock.WallMs()), kvtest.Dump(w, w.cfg.DB, nil, []byte(JournalPrefix))}
}

func (w *harness) randomBatch(valueBytes int) kv.Batch {
	key := func() []byte { return fmt.Appendf(nil, "key-%02d", env.Below(w.random, 30)) }
	b := w.shipper.DB().NewBatch()
	if b.Delete(key()); env.Below(w.random, 8) == 0 {
		b.DeleteRange(key(), key())
	}
	b.Set(key(), env.Bytes(w.random, valueBytes))
	return b
}

// write commits random batches with a pause after each, and returns the state right after each commit.
func (w *harness) write(batches, valueBytes int, pause time.Duration) (moments []stateAtTime) {
	for range batches {
		before := time.Now()
		if kvtest.Commit(w, w.shipper.DB(), w.randomBatch(valueBytes)); time.Since(before) > 0 {
			w.Fatal("the backup blocked a write")
		}
		moments = append(moments, w.captureState())
		w.advanceTime(pause)
	}
	return moments
}

func (w *harness) restore(at Point) (string, error) {
	p, err := w.cfg.Repository.Plan(w.Context(), at)
	if err != nil {
		return "", err
	}
	db := memory.New(memory.Options{})
	err = p.Restore(w.Context(), db, nil, func(int64, int64) {})
	return kvtest.Dump(w, db, nil, nil), err
}

func (w *harness) wantState(at Point, want string) {
	w.Helper()
	if got, err := w.restore(at); err != nil || got != want {
		w.Fatalf("at %v: error %v, state %.60q, want %.60q", at.Time, err, got, want)
	}
}

// wantRestorable checks that a restore to each of the times yields the state recorded for it.
func (w *harness) wantRestorable(moments ...stateAtTime) {
	w.Helper()
	for _, m := range moments {
		w.wantState(Point{Time: &m.at}, m.state)
	}
}

func (w *harness) wantRefused(at *time.Time, wantErr error) {
	w.Helper()
	if _, err := w.restore(Point{Time: at}); !errors.Is(err, wantErr) {
		w.Fatalf("at %v: got %v, want %v", at, err, wantErr)
	}
}

// wantDamage checks that Verify reports count problems.
func (w *harness) wantDamage(count int) {
	w.Helper()
	if report, err := w.cfg.Repository.Verify(w.Context(), func(int64, int64) {}); err != nil || len(report.Damage) != count {
		w.Fatalf("verify: %v, %q; want %d findings", err, report.Damage, count)
	}
}

func (w *harness) objects(prefix string) []Object {
	objects, err := w.bucket.List(w.Context(), prefix)
	w.must(err)
	return objects
}

func (w *harness) flipBit(name string) {
	w.must(w.bucket.call(w.Context(), name, func() { w.bucket.data[name][headerBytes] ^= 1 }))
}
