package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func TestCrashesLeaveNoGap(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.cfg.Session = "a"
		w.start()
		var moments []stateAtTime
		// No further snapshot succeeds. In some rounds no segment does either, so that crashes follow each other without an upload.
		for round, down := range []string{chunkFolder, chunkFolder, "", "", chunkFolder, chunkFolder, "", chunkFolder} {
			w.bucket.down.Store(&down)
			moments = append(moments, w.write(2+round, 8, 2*time.Second)...)
			var handoff *Handoff
			if w.crash(); round == 1 {
				handoff = w.stop()
			}
			w.advanceTime(time.Minute)
			moments = append(moments, w.captureState())
			w.resume(handoff)
		}
		for range 2 { // without a new snapshot, then with it
			moments = append(moments, w.write(1, 8, 15*time.Second)...)
			w.wantRestorable(moments...)
			w.wantState(Point{}, w.captureState().state)
			w.wantDamage(0)
			w.bucket.down.Store(nil)
			w.advanceTime(2 * time.Minute)
		}
		if left := kvtest.Dump(w, w.cfg.DB, []byte(entryPrefix), []byte(entriesEnd)); left != "" {
			w.Errorf("uploaded entries remain: %q", left)
		}
	})
}

func TestIdleJournalIsNotWritten(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.cfg.Session = "a"
		w.start()
		noSnapshots := chunkFolder
		w.bucket.down.Store(&noSnapshots)
		for lastWrites := range 3 {
			moments := w.write(1, 8, 20*time.Second)
			before := kvtest.Dump(w, w.cfg.DB, nil, nil)
			if w.advanceTime(time.Minute); kvtest.Dump(w, w.cfg.DB, nil, nil) != before {
				w.Fatal("an idle store was written")
			}
			moments = append(append(moments, w.captureState()), w.write(lastWrites, 8, 0)...)
			w.crash()
			objects := len(w.objects(logFolder))
			w.start()
			if added := len(w.objects(logFolder)) - objects; added > 5 {
				w.Errorf("the recovery has uploaded %d objects", added)
			}
			w.wantRestorable(append(moments, w.write(1, 8, 5*time.Second)...)...)
		}
		w.wantDamage(0)

		w.advanceTime(time.Minute)
		w.crash()
		w.clock.aheadMs.Store(-20_000)
		if next := NewShipper(w.cfg); next.Recover("a") && !errors.Is(next.recovery.upload(w.Context()), errUnrecoverable) {
			w.Error("the log continues although the clock was set back into the idle time")
		}
	})
}

// flakyBucket refuses every third upload.
type flakyBucket struct {
	Bucket
	puts int
}

func (b *flakyBucket) Put(ctx context.Context, name string, data []byte) error {
	if b.puts++; b.puts%3 == 0 {
		return errors.New("slow down")
	}
	return b.Bucket.Put(ctx, name, data)
}

func TestRecoveryContinuesAfterFailedUpload(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.cfg.Session = "a"
		w.start()
		w.bucket.down.Store(new(string))
		w.write(6, 8, 5*time.Second)
		w.crash()
		w.bucket.down.Store(nil)
		w.cfg.Repository.Bucket = &flakyBucket{Bucket: w.bucket}
		next := NewShipper(w.cfg)
		next.Recover("a")
		for attempts := 0; next.finishRecovery(w.Context()) != nil; attempts++ {
			if attempts == 6 {
				w.Fatal("each attempt starts over")
			}
		}
		w.wantState(Point{}, w.captureState().state)
	})
}

func (w *harness) copyStore() kv.DB {
	db := memory.New(memory.Options{})
	it, err := w.cfg.DB.Scan(nil, nil)
	w.must(err)
	for it.Next() {
		kvtest.Put(w, db, string(it.Key()), string(it.Value()))
	}
	w.must(it.Close())
	return db
}

func TestIncompleteJournalIsNotLinked(t *testing.T) {
	t.Parallel()
	for name, afterCrash := range map[string]func(*harness){
		"overflow":      func(w *harness) { w.write(1, 2<<20, 0) },
		"other process": func(w *harness) { w.cfg.Session = "b" },
		"discarded":     func(w *harness) { w.must(DiscardJournal(w.cfg.DB)) },
		"erased":        func(w *harness) { w.must(EraseJournal(w.shipper.DB())) },
		"erased during the recovery": func(w *harness) {
			next := NewShipper(w.cfg)
			next.Recover("a")
			w.must(EraseJournal(next.DB()))
			w.must(next.finishRecovery(w.Context()))
		},
		"stale copy of an idle store": func(w *harness) {
			w.start()
			w.advanceTime(time.Minute)
			w.cfg.DB = w.copyStore()
			w.write(1, 8, time.Minute)
			w.crash()
		},
		"stale copy that crashes again": func(w *harness) {
			w.cfg.DB = w.copyStore()
			w.write(1, 8, 0)
			w.stop()
			NewShipper(w.cfg).Recover("a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withHarness(t, func(w *harness) {
				w.cfg.Session = "a"
				w.start()
				w.write(4, 8, 2*time.Second)
				w.write(1, 8, 0)
				w.crash()
				afterCrash(w)
				down := w.captureState()
				w.advanceTime(time.Second)
				w.start()
				w.wantRestorable(w.write(1, 8, 5*time.Second)...)
				w.wantRefused(&down.at, ErrNotCovered)
				w.wantDamage(0)
			})
		})
	}
}

func TestJournalVersion1(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		for name, content := range map[string]string{"snapshots/fra/0000000000-000000000000000a-0-10": "{}", "log/fra/000000000000000a-000000000000-20": ""} {
			_, err := w.cfg.Repository.writeVerified(w.Context(), name, []byte(content))
			w.must(err)
		}
		entry, err := w.cfg.Repository.encode("journal", []byte("\x01\x01a\x011"), nil, nil)
		w.must(err)
		kvtest.Put(w, w.cfg.DB, "\xfee\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x00", string(append(binary.BigEndian.AppendUint64(nil, 20), entry...)))
		kvtest.Put(w, w.cfg.DB, "\xfeh", `{"version":1,"session":"a","store":{},"first":2,"open":3,"untilMs":20,"logs":[{"generation":10,"base":2,"recovered":0,"end":0}]}`)
		w.cfg.Session = "a"
		w.start()
		w.wantRestorable(stateAtTime{time.UnixMilli(20), ""}, stateAtTime{time.UnixMilli(21), "a=1 "})
	})
}
