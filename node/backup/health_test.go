package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/store/kv/kvtest"
)

func (w *harness) wantHealth(want Health) {
	w.Helper()
	if got := w.shipper.Health(); got != want || w.shipper.Lag() > w.cfg.LogInterval {
		w.Fatalf("health %+v, want %+v; lag %v", got, want, w.shipper.Lag())
	}
}

func TestArchivedChunksAreUploadedAgain(t *testing.T) {
	t.Parallel()
	for _, listed := range []bool{true, false} {
		withHarness(t, func(w *harness) {
			for i := range 24 {
				kvtest.Put(w, w.cfg.DB, fmt.Sprint("doc-", i), strings.Repeat("x", boundaryBytes))
			}
			w.cfg.SnapshotInterval = time.Minute
			w.start()
			archived := map[string]bool{}
			for _, o := range w.objects(chunkFolder) {
				archived[o.Name] = listed
			}
			w.must(w.bucket.call(w.Context(), "", func() { w.bucket.archived = archived }))
			w.wantRefused(nil, ErrArchived)
			w.wantDamage(24)
			w.advanceTime(time.Minute)
			w.wantHealth(Health{ArchivedChunks: 24})
			w.wantDamage(0)
			w.advanceTime(time.Minute)
			w.wantHealth(Health{})
		})
	}
}

func TestHealthShowsWhatTheLagHides(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.cfg.SnapshotInterval, w.bucket.advice = 10*time.Minute, "add a rule"
		w.start()
		w.wantHealth(Health{KeepsVersions: true})
		w.bucket.down.Store(new(chunkFolder))
		w.advanceTime(11*time.Minute + 30*time.Second)
		w.wantHealth(Health{Failures: 1, KeepsVersions: true})
		w.bucket.down.Store(nil)
		w.must(w.bucket.call(w.Context(), "", func() { w.bucket.advice = "" }))
		w.advanceTime(time.Minute)
		w.wantHealth(Health{})
		w.flipBit(w.objects(snapshotFolder)[0].Name) // only pruning reads this manifest
		w.advanceTime(10 * time.Minute)
		w.wantHealth(Health{Failures: 1})
	})
}

func TestArchivedManifestStopsPruning(t *testing.T) {
	t.Parallel()
	withHarness(t, func(w *harness) {
		w.cfg.Repository.Bucket = struct{ Bucket }{w.bucket} // without the optional interface
		w.start()
		name := w.objects(snapshotFolder)[0].Name
		w.must(w.bucket.call(w.Context(), "", func() { w.bucket.archived = map[string]bool{name: true} }))
		if err := w.cfg.Repository.prune(w.Context(), 0, time.Hour); !strings.Contains(fmt.Sprint(err), name+" expires, or you retrieve it") {
			w.Fatalf("got %v, want the manifest and the remedy", err)
		}
	})
}
