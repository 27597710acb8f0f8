package pebble

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// slowFile takes a second for each sync.
type slowFile struct{ disk.File }

func (slowFile) Write(p []byte) (int, error) { return len(p), nil }
func (slowFile) Sync() error                 { time.Sleep(time.Second); return nil }
func (slowFile) SyncData() error             { time.Sleep(time.Second); return nil }

// TestSyncsOfTheLogAreTimed checks that the sync metrics cover only the WAL, which is the file that commits wait for.
func TestSyncsOfTheLogAreTimed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGuard(disk.Memory(), "store", env.RealClock(), nil)
		for _, name := range []string{"store/000001.log", "store/000002.sst"} {
			f := &file{File: slowFile{}, g: g, name: name}
			if err := errors.Join(f.Sync(), f.SyncData()); err != nil {
				t.Fatal(err)
			}
		}
		if n, took := g.syncs.Load(), time.Duration(g.syncTime.Load()); n != 2 || took != 2*time.Second {
			t.Errorf("%d syncs in %v, want 2 in 2s", n, took)
		}
	})
}

// TestTablesArePaced checks that sstable writes yield the processor, and that WAL writes, which commits wait for, do not.
func TestTablesArePaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGuard(disk.Memory(), "store", env.RealClock(), nil)
		time.Sleep(time.Second)
		for name, want := range map[string]time.Duration{"store/000001.log": 0, "store/000002.sst": time.Second} {
			f := &file{File: slowFile{}, g: g, name: name}
			if _, err := f.Write([]byte("block")); err != nil || f.pacer.nextYield != want {
				t.Errorf("%s: next yield at %v, want %v; %v", name, f.pacer.nextYield, want, err)
			}
		}
	})
}
