package pebble_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// Compactions that fail on a corrupt sstable are retried with backoff, which must not delay reads, writes or Close.
func TestCompactionRetriesBackOffOnCorruptTable(t *testing.T) {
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
	for range 2 { // each Open flushes the WAL to a level-0 table, and two of those trigger a compaction
		db := open(t, "store", o)
		putSmallBatches(t, db, 0, 3)
		mustClose(t, db)
	}
	editNewestFile(t, o.FS, "*.sst", flipAt(damageAt))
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
	putSmallBatches(t, db, 3, 4)
	if mustClose(t, db); time.Since(began) > 0 {
		t.Errorf("a read, a write and Close have waited for %v", time.Since(began))
	}
}
