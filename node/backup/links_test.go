package backup

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// links returns the link objects in the bucket. A link records that one generation (an unbroken backup log) continues another
// after a clean stop, so that a restore can span both.
func (w *harness) links() []Object {
	return slices.DeleteFunc(w.objects(logFolder), func(o Object) bool { return !strings.Contains(o.Name, "after") })
}

func TestCleanStopsLeaveNoGap(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.start()
		w.bucket.down.Store(new(chunkFolder))
		var moments []stateAtTime
		for _, downtimeMs := range []int{3, 0, 1} {
			moments = append(moments, w.write(3, 8, 2*time.Second)...)
			kvtest.Commit(w, w.shipper.DB(), w.randomBatch(8)) // in the millisecond of the stop
			h := w.stop()
			if _, err := w.shipper.DB().Apply(w.randomBatch(8)); !errors.Is(err, kv.ErrClosed) {
				w.Fatalf("a write after the stop: %v", err)
			}
			for range downtimeMs {
				moments = append(moments, w.captureState())
			}
			w.resume(h)
		}
		for range 2 { // without a new snapshot, then with it
			moments = append(moments, w.write(1, 8, 5*time.Second)...)
			w.wantRestorable(moments...)
			w.wantState(Point{}, w.captureState().state)
			w.wantDamage(0)
			w.bucket.down.Store(nil)
			w.advanceTime(2 * time.Minute)
		}
		if ranges, _ := w.cfg.Repository.Ranges(w.Context()); len(ranges) != 4 || ranges[3].From.Sub(ranges[2].To) != time.Millisecond {
			w.Errorf("ranges %v", ranges)
		}
		w.flipBit(w.links()[0].Name)
		w.wantDamage(1)
		w.wantRefused(&moments[len(moments)-2].at, ErrDamaged)
	})
}

// If the new log cannot be shown to continue the old one, a restore to a time between them is refused.
func TestGapStaysWithoutAnUnbrokenLog(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*harness) *Handoff{
		"overflow": func(w *harness) *Handoff {
			w.crash()
			w.write(1, 2<<20, 0)
			return w.stop()
		},
		"lost segment": func(w *harness) *Handoff {
			h, log := w.stop(), w.objects(logFolder)
			w.must(w.bucket.Delete(w.Context(), log[len(log)-2].Name))
			return h
		},
		"encryption": func(w *harness) *Handoff {
			w.cfg.Store.Encrypted = true
			return w.stop()
		},
		"stale copy": func(w *harness) *Handoff {
			h := w.stop()
			w.resume(h)
			w.write(1, 8, 5*time.Second)
			w.crash()
			w.cfg.DB = memory.New(memory.Options{})
			return h
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withHarness(t, func(w *harness) {
				w.start()
				w.write(2, 8, 5*time.Second)
				h := stop(w)
				down := w.captureState()
				w.advanceTime(time.Second)
				w.resume(h)
				w.wantRestorable(w.write(1, 8, 5*time.Second)...)
				w.wantRefused(&down.at, ErrNotCovered)
			})
		})
	}
}

func TestRetentionFollowsLinks(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.cfg.LogInterval = time.Hour
		w.start()
		w.bucket.down.Store(new(chunkFolder))
		w.resume(w.stop())
		w.resume(w.stop())
		moments := w.write(6, 8, 10*time.Hour)
		w.bucket.down.Store(nil)
		w.advanceTime(time.Hour)
		w.wantRestorable(moments[2:]...)
		w.wantDamage(0)
		w.advanceTime(100 * time.Hour)
		if w.wantDamage(0); len(w.links()) > 0 || len(w.objects(logFolder)) > 80 {
			w.Errorf("links %v, %d segments", w.links(), len(w.objects(logFolder)))
		}
	})
}

// The object name of a link is part of the stored format: later versions must be able to read it.
func TestFormatOfLinks(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		for name, content := range map[string][]byte{
			"snapshots/fra/0000000000-000000000000000a-0-10":    []byte("{}"),
			"log/fra/000000000000000a-000000000000-20":          appendBatch(nil, 20, []byte("\x01\x01a\x011")),
			"log/fra/000000000000000b-after-000000000000000a-1": nil,
			"log/fra/000000000000000b-000000000000-40":          appendBatch(nil, 30, []byte("\x01\x01b\x012")),
		} {
			_, err := w.cfg.Repository.writeVerified(w.Context(), name, content)
			w.must(err)
		}
		w.wantRestorable(stateAtTime{time.UnixMilli(20), ""}, stateAtTime{time.UnixMilli(21), "a=1 "}, stateAtTime{time.UnixMilli(31), "a=1 b=2 "})
	})
}
