package pebble

import (
	"runtime"
	"sync/atomic"
	"time"
)

// A yield helps only goroutines that are ready to run: Go polls the network when a processor has nothing else to do. So beside light
// writes, a flush or compaction works in short bursts and sleeps between them. It runs at full speed once it could fall behind.
const (
	burstLength     = 200 * time.Microsecond
	burstPause      = time.Millisecond
	commitWindow    = 10 * time.Millisecond // without a commit for so long, there is none to protect
	minLead         = 3                     // bytes of a table for each byte of the log in the same time
	maxFlushBacklog = 6                     // flushes since level 0 was last compacted
)

// writeLoad is what the throttles of a store know about it.
type writeLoad struct {
	logBytes     atomic.Int64
	lastCommit   atomic.Int64 // monotonic
	flushBacklog atomic.Int64
	flushWaiters atomic.Int32
}

func (l *writeLoad) logged(bytes int, now time.Duration) {
	l.logBytes.Add(int64(bytes))
	l.lastCommit.Store(int64(now))
}

// unthrottled runs a flush at full speed, because its caller waits.
func (l *writeLoad) unthrottled(flush func() error) error {
	l.flushWaiters.Add(1)
	defer l.flushWaiters.Add(-1)
	return flush()
}

// throttle decides when the writer of one table sleeps.
type throttle struct {
	logBytesAtStart int64
	burstEnd        time.Duration
}

// sleeps reports whether a writer that has written so many bytes should sleep for burstPause, and then call resume.
func (t *throttle) sleeps(load *writeLoad, written int64, now time.Duration) bool {
	if written == 0 {
		t.logBytesAtStart = load.logBytes.Load()
		return false
	}
	if now < t.burstEnd || now-time.Duration(load.lastCommit.Load()) > commitWindow || load.flushBacklog.Load() > maxFlushBacklog {
		return false
	}
	return load.flushWaiters.Load() == 0 && written > minLead*(load.logBytes.Load()-t.logBytesAtStart)
}

func (t *throttle) resume(now time.Duration) { t.burstEnd = now + burstLength }

// giveWay is called before each write to a table.
func (f *file) giveWay() {
	clock := f.g.clock
	if !f.throttle.sleeps(&f.g.load, f.written.Load(), clock.Monotonic()) || f.g.purges.Load() > 0 {
		f.pacer.pace(clock, runtime.Gosched)
		return
	}
	<-clock.Timer(burstPause).C()
	f.throttle.resume(clock.Monotonic())
}
