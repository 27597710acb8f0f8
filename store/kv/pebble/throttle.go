package pebble

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Flushes and compactions must not delay commits. Yielding the processor (see pacer) helps only goroutines that are ready to
// run, because Go polls the network when a processor has nothing else to do. So under a light write load, a flush or compaction
// works in short bursts and sleeps between them. It runs at full speed once it could fall behind.
const (
	burstLength     = 200 * time.Microsecond
	burstPause      = time.Millisecond
	commitWindow    = 10 * time.Millisecond // throttling stops this long after the last commit
	minSpeedRatio   = 3                     // a table's writer sleeps only while it is more than this many times as fast as the log
	maxFlushBacklog = 6                     // throttling stops above this many flushes since level 0 was last compacted
)

// writeLoad is the write activity of a store, which all its throttles read.
type writeLoad struct {
	logBytes     atomic.Int64
	lastCommit   atomic.Int64 // monotonic
	flushBacklog atomic.Int64
	flushWaiters atomic.Int32

	stallMu sync.Mutex
	stall   chan struct{} // closed while Pebble stalls writes; nil until it is needed
}

// stalled returns a channel that is closed once writes wait for a flush or a compaction.
func (l *writeLoad) stalled() chan struct{} {
	l.stallMu.Lock()
	defer l.stallMu.Unlock()
	if l.stall == nil {
		l.stall = make(chan struct{})
	}
	return l.stall
}

// beginStall ends all sleeps until endStall. Pebble calls the two in turn, under its commit mutex.
func (l *writeLoad) beginStall() { close(l.stalled()) }

func (l *writeLoad) endStall() {
	l.stallMu.Lock()
	defer l.stallMu.Unlock()
	l.stall = nil
}

// logged records a write to the write-ahead log.
func (l *writeLoad) logged(bytes int, now time.Duration) {
	l.logBytes.Add(int64(bytes))
	l.lastCommit.Store(int64(now))
}

// runUnthrottled runs a flush at full speed, because its caller waits.
func (l *writeLoad) runUnthrottled(flush func() error) error {
	l.flushWaiters.Add(1)
	defer l.flushWaiters.Add(-1)
	return flush()
}

// throttle decides when the writer of one table sleeps.
type throttle struct {
	logBytesAtStart int64
	burstEnd        time.Duration
}

// shouldSleep reports whether a table's writer should sleep for burstPause and then call resume. written is the table's size so far.
func (t *throttle) shouldSleep(load *writeLoad, written int64, now time.Duration) bool {
	if written == 0 {
		t.logBytesAtStart = load.logBytes.Load()
		return false
	}
	if now < t.burstEnd || now-time.Duration(load.lastCommit.Load()) > commitWindow || load.flushBacklog.Load() > maxFlushBacklog {
		return false
	}
	return load.flushWaiters.Load() == 0 && written > minSpeedRatio*(load.logBytes.Load()-t.logBytesAtStart)
}

func (t *throttle) resume(now time.Duration) { t.burstEnd = now + burstLength }

// giveWay sleeps or yields so that commits can run. It is called before each write to a table.
func (f *file) giveWay() {
	clock := f.g.clock // g is the store's wrapper of the file system, which all its files share
	// Never sleep while the store purges deleted data from its files.
	if !f.throttle.shouldSleep(&f.g.load, f.written.Load(), clock.Monotonic()) || f.g.purges.Load() > 0 {
		f.pacer.pace(clock, env.Yield)
		return
	}
	f.g.load.pause(clock.Timer(burstPause).C())
	f.throttle.resume(clock.Monotonic())
}

// pause waits for a timer, unless writes stall. A stalled writer holds a mutex of Pebble, which stops virtual time if another waits for it.
func (l *writeLoad) pause(timer <-chan time.Time) {
	select {
	case <-timer:
	case <-l.stalled():
	}
}
