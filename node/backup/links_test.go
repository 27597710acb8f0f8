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

func (w *world) links() []Object {
	return slices.DeleteFunc(w.objects(logFolder), func(o Object) bool { return !strings.Contains(o.Name, "after") })
}

func TestCleanStopsLeaveNoGap(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.start()
		w.bucket.down.Store(new(chunkFolder))
		var moments []moment
		for _, downtimeMs := range []int{3, 0, 1} {
			moments = append(moments, w.write(3, 8, 2*time.Second)...)
			kvtest.Commit(w, w.shipper.DB(), w.randomBatch(8)) // in the millisecond of the stop
			h := w.stop()
			if _, err := w.shipper.DB().Apply(w.randomBatch(8)); !errors.Is(err, kv.ErrClosed) {
				w.Fatalf("a write after the stop: %v", err)
			}
			for range downtimeMs {
				moments = append(moments, w.now())
			}
			w.resume(h)
		}
		for range 2 { // without a new snapshot, then with it
			moments = append(moments, w.write(1, 8, 5*time.Second)...)
			w.wantCovered(moments...)
			w.wantState(Point{}, w.now().state)
			w.wantDamage(0)
			w.bucket.down.Store(nil)
			w.pass(2 * time.Minute)
		}
		if ranges, _ := w.cfg.Repository.Ranges(w.Context()); len(ranges) != 4 || ranges[3].From.Sub(ranges[2].To) != time.Millisecond {
			w.Errorf("ranges %v", ranges)
		}
		w.flipBit(w.links()[0].Name)
		w.wantDamage(1)
		w.wantRefused(&moments[len(moments)-2].at, ErrDamaged)
	})
}

func TestGapStaysWithoutAnUnbrokenLog(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*world) *Handoff{
		"overflow": func(w *world) *Handoff {
			w.crash()
			w.write(1, 2<<20, 0)
			return w.stop()
		},
		"lost segment": func(w *world) *Handoff {
			h, log := w.stop(), w.objects(logFolder)
			w.must(w.bucket.Delete(w.Context(), log[len(log)-2].Name))
			return h
		},
		"encryption": func(w *world) *Handoff {
			w.cfg.Store.Encrypted = true
			return w.stop()
		},
		"stale copy": func(w *world) *Handoff {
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
			inWorld(t, func(w *world) {
				w.start()
				w.write(2, 8, 5*time.Second)
				h := stop(w)
				down := w.now()
				w.pass(time.Second)
				w.resume(h)
				w.wantCovered(w.write(1, 8, 5*time.Second)...)
				w.wantRefused(&down.at, ErrNotCovered)
			})
		})
	}
}

func TestRetentionFollowsLinks(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.cfg.LogInterval = time.Hour
		w.start()
		w.bucket.down.Store(new(chunkFolder))
		w.resume(w.stop())
		w.resume(w.stop())
		moments := w.write(6, 8, 10*time.Hour)
		w.bucket.down.Store(nil)
		w.pass(time.Hour)
		w.wantCovered(moments[2:]...)
		w.wantDamage(0)
		w.pass(100 * time.Hour)
		if w.wantDamage(0); len(w.links()) > 0 || len(w.objects(logFolder)) > 80 {
			w.Errorf("links %v, %d segments", w.links(), len(w.objects(logFolder)))
		}
	})
}

// Later versions have to read a link of this name.
func TestFormatOfLinks(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		for name, content := range map[string][]byte{
			"snapshots/fra/0000000000-000000000000000a-0-10":    []byte("{}"),
			"log/fra/000000000000000a-000000000000-20":          appendBatch(nil, 20, []byte("\x01\x01a\x011")),
			"log/fra/000000000000000b-after-000000000000000a-1": nil,
			"log/fra/000000000000000b-000000000000-40":          appendBatch(nil, 30, []byte("\x01\x01b\x012")),
		} {
			_, err := w.cfg.Repository.writeVerified(w.Context(), name, content)
			w.must(err)
		}
		w.wantCovered(moment{time.UnixMilli(20), ""}, moment{time.UnixMilli(21), "a=1 "}, moment{time.UnixMilli(31), "a=1 b=2 "})
	})
}
