package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// handoffSample is a stored handoff in format version 1. A handoff records where the continuous backup ended at a clean stop,
// so that the next process can continue it without a gap. It is valid only while the store is unchanged.
const handoffSample = `{"version":1,"generation":7,"segments":2,"untilMs":9,"store":{"format":3,"encrypted":false},"fingerprint":{"newestLog":"000002.log","clean":"{}"}}`

var decodedHandoffSample = backup.Handoff{Version: 1, Generation: 7, Segments: 2, UntilMs: 9, Store: backup.StoreInfo{Format: 3}}

func TestHandoffEndsWhenTheStoreIsOpened(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f, b := &handoffFolder{disk.Real(), t.TempDir()}, &backups{log: slog.New(slog.DiscardHandler)}
	openAndClose := func(h *backup.Handoff) {
		db, err := pebble.Open(f.dir, pebble.Options{})
		must(err)
		must(b.closeStore(&store{DB: db, writer: db, folder: f}, h))
	}
	if openAndClose(&decodedHandoffSample); f.take(f.fingerprint()) == nil || f.take(f.fingerprint()) != nil {
		t.Error("the handoff must be usable exactly once")
	}
	openAndClose(&decodedHandoffSample)
	clean := f.fingerprint().Clean
	openAndClose(nil)
	must(os.WriteFile(filepath.Join(f.dir, pebble.CleanFile), []byte(clean), 0o600)) // early versions leave this file unchanged
	if f.take(f.fingerprint()) != nil {
		t.Error("the handoff is still valid after another process has opened the store")
	}
	must(os.WriteFile(filepath.Join(f.dir, datafolder.HandoffFile), []byte(handoffSample), 0o600))
	if h := f.take(storeFingerprint{"000002.log", "{}"}); h == nil || *h != decodedHandoffSample {
		t.Errorf("the sample reads as %v", h)
	}
}

// A handoff is announced to the other machines of a location by a batch that sets and deletes registry.HandoffKey. Later writes
// invalidate it, except for the version number that a new leader stores under registry.LevelKey.
func TestHandoffEndsWithTheNextWrite(t *testing.T) {
	t.Parallel()
	var w handoffWatch
	isValidAfter := func(batch ...kv.Operation) bool {
		w.observe(slices.Values(batch))
		return w.current.Load() != nil
	}
	level := kv.Operation{Kind: kv.OpSet, Key: registry.LevelKey}
	if !isValidAfter(kv.Operation{Kind: kv.OpSet, Key: registry.HandoffKey, Value: []byte(handoffSample)}, kv.Operation{Kind: kv.OpDelete, Key: registry.HandoffKey}) || !isValidAfter(level) {
		t.Error("the handoff is lost")
	}
	if isValidAfter(level, kv.Operation{Kind: kv.OpDelete, Key: registry.NumberKey}) {
		t.Error("the handoff is still valid after a write")
	}
}
