package replication

import (
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Locations that share one process (Config.OneProcess) each apply every entry on the same few cores. A group of ten entries costs little more
// than a group of one, so under steady writes a runner pauses between groups. Single writes pass without delay.

const (
	loadThreshold = 20               // entries per second
	pauseEach     = time.Millisecond // per member
)

// load tracks the recent rate of applied entries.
type load struct {
	since   time.Duration // monotonic
	before  uint64        // entries applied until then
	applied uint64        // entries applied at the last call of pause
	heavy   bool          // the previous second reached loadThreshold
}

// pause returns how long to wait after a step, given the total of applied entries.
func (l *load) pause(now time.Duration, applied uint64, members int) time.Duration {
	if applied == l.applied {
		return 0
	}
	if elapsed := now - l.since; elapsed >= time.Second {
		l.heavy = elapsed < 2*time.Second && l.applied-l.before >= loadThreshold
		l.since, l.before = now, l.applied
	}
	if l.applied = applied; !l.heavy && applied-l.before < loadThreshold {
		return 0
	}
	return time.Duration(members) * pauseEach
}

func (r *Runner) pauseUnderLoad() {
	m := r.machine
	if !m.cfg.OneProcess || !sparse(m) {
		return
	}
	if pause := r.load.pause(r.cfg.Clock.Monotonic(), m.count.EntriesApplied, len(m.origins)); pause > 0 {
		_ = env.Sleep(r.ctx, r.cfg.Clock, pause) // the caller sees the end of the context
	}
}
