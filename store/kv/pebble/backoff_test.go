package pebble_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

func TestRetriesOverADamagedTablePause(t *testing.T) {
	t.Parallel()
	for part, offset := range map[string]int{"data": 10, "footer": -1} {
		t.Run(part, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkRetries(t, offset) })
		})
	}
}

func checkRetries(t *testing.T, damageAt int) {
	const tooMany = 100
	o := small(disk.Memory())
	for range 2 { // each start turns the log into a table of level 0, and two of those are compacted
		db := open(t, "store", o)
		putBrief(t, db, 0, 3)
		shut(t, db)
	}
	edit(t, o.FS, "*.sst", flipAt(damageAt))
	var failures atomic.Int64
	spinning := make(chan struct{})
	o.OnWarning = func(error) {
		if failures.Add(1) == tooMany {
			close(spinning)
		}
	}
	db := open(t, "store", o)
	select {
	case <-spinning:
	case <-time.After(time.Minute):
	}
	if n := failures.Load(); n < 3 || n >= tooMany {
		t.Errorf("%d failures within a minute", n)
	}
	began := time.Now()
	if it, err := db.Scan(key(0), key(3)); err == nil {
		it.Next()
		if it.Close() == nil {
			t.Error("a scan has read the damaged table")
		}
	}
	putBrief(t, db, 3, 4)
	if shut(t, db); time.Since(began) > 0 {
		t.Errorf("a read, a write and Close have waited for %v", time.Since(began))
	}
}
