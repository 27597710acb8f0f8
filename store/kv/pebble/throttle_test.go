package pebble

import (
	"errors"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// An sstable writer sleeps between bursts to leave the processor to requests, but not if there are no commits or if it would fall behind.
func TestTableWriterSleepsOnlyWhileItKeepsUp(t *testing.T) {
	t.Parallel()
	const start, written = time.Hour, 1 << 20
	for name, c := range map[string]struct {
		walBytes int
		elapsed  time.Duration
		backlog  int64
		want     bool
	}{
		"beside light writes": {1000, burstLength, 0, true},
		"within a burst":      {1000, burstLength / 2, 0, false},
		"without commits":     {1000, 2 * commitWindow, 0, false},
		"beside heavy writes": {written / 2, burstLength, 0, false},
		"behind the flushes":  {1000, burstLength, maxFlushBacklog + 1, false},
	} {
		var load writeLoad
		var table throttle
		load.logged(100*written, 0)
		table.shouldSleep(&load, 0, start)
		table.resume(start)
		load.logged(c.walBytes, start)
		load.flushBacklog.Store(c.backlog)
		if got := table.shouldSleep(&load, written, start+c.elapsed); got != c.want {
			t.Errorf("%s: sleeps is %v, want %v", name, got, c.want)
		}
	}
}

func TestAwaitedFlushDoesNotSleep(t *testing.T) {
	t.Parallel()
	var load writeLoad
	var writer throttle
	_ = load.runUnthrottled(func() error {
		if writer.shouldSleep(&load, 1000, 0) {
			t.Error("the writer sleeps while a caller waits")
		}
		return nil
	})
	if !writer.shouldSleep(&load, 1000, 0) {
		t.Error("the writer does not sleep afterwards")
	}
}

func TestStallEndsTheSleep(t *testing.T) {
	t.Parallel()
	var load writeLoad
	woken := make(chan struct{})
	go func() {
		load.pause(nil)
		close(woken)
	}()
	load.beginStall()
	<-woken
	load.endStall()
	select {
	case <-load.stalled():
		t.Error("writers do not sleep after the stall")
	default:
	}
}

func TestFlushesAreABacklogUntilTheyAreCompacted(t *testing.T) {
	t.Parallel()
	d, err := Open("store", Options{FS: disk.Memory()})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := errors.Join(d.db.Set([]byte("b"), nil, nil), d.db.Flush()); err != nil {
		t.Fatal(err)
	}
	if got := d.guard.load.flushBacklog.Load(); got == 0 {
		t.Error("a flush leaves no backlog")
	}
	if err := d.Compact([]byte("a"), []byte("c")); err != nil {
		t.Fatal(err)
	}
	if got := d.guard.load.flushBacklog.Load(); got != 0 {
		t.Errorf("a compaction leaves a backlog of %d", got)
	}
}
