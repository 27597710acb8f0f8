package replication

import (
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// When many locations run in one process (Config.OneProcess), each applies every log entry on the same few cores. A batch of ten entries
// costs little more than a batch of one. So under steady writes a runner, the goroutine that replicates one fabric at one location, pauses
// between the steps of its loop to let batches form. Without such load, writes pass without delay.
//
// A fabric with many locations (members) pauses by its own rate of entries: see load. A small one, whose members all connect to each other
// in a full mesh, pauses by the number of active runners in the process: see ProcessLoad.

const (
	loadThreshold  = 20               // entries per second
	pausePerMember = time.Millisecond // per member, or per active runner

	activeThreshold = 40                     // runners of full meshes that apply entries within a second
	maxMeshPause    = 150 * time.Millisecond // less than directWait, after which a peer would ask for entries again
)

// load tracks the recent rate of applied entries.
type load struct {
	windowStart   time.Duration // monotonic start of the current one-second window
	appliedBefore uint64        // entries applied before that window
	applied       uint64        // entries applied at the last call of pause
	heavy         bool          // the previous second reached loadThreshold
}

// pause returns how long to wait after a step, given the total of applied entries.
func (l *load) pause(now time.Duration, applied uint64, members int) time.Duration {
	if applied == l.applied {
		return 0
	}
	if elapsed := now - l.windowStart; elapsed >= time.Second {
		l.heavy = elapsed < 2*time.Second && l.applied-l.appliedBefore >= loadThreshold
		l.windowStart, l.appliedBefore = now, l.applied
	}
	if l.applied = applied; !l.heavy && applied-l.appliedBefore < loadThreshold {
		return 0
	}
	return time.Duration(members) * pausePerMember
}

// ProcessLoad counts the runners of full meshes that apply entries in one process. Many small fabrics together load its cores
// as one large fabric does, although none of them is busy by itself. The zero value is ready to use.
type ProcessLoad struct {
	mu                sync.Mutex
	second            time.Duration // monotonic, truncated
	current, previous int           // active runners in this second and in the one before
}

// pause returns how long a runner waits after a step, given its total of applied entries.
func (p *ProcessLoad) pause(l *load, now time.Duration, applied uint64) time.Duration {
	if applied == l.applied {
		return 0
	}
	l.applied = applied
	p.mu.Lock()
	defer p.mu.Unlock()
	if second := now.Truncate(time.Second); second > p.second {
		if second-p.second > time.Second {
			p.current = 0
		}
		p.second, p.current, p.previous = second, 0, p.current
	}
	if l.windowStart != p.second {
		l.windowStart = p.second
		p.current++
	}
	if p.previous < activeThreshold {
		return 0
	}
	return min(time.Duration(p.previous)*pausePerMember, maxMeshPause)
}

func (r *Runner) pauseUnderLoad() {
	var pause time.Duration
	switch m := r.machine; {
	case !m.cfg.OneProcess:
	case sparse(m): // the fabric is too large for a full mesh
		pause = r.load.pause(r.cfg.Clock.Monotonic(), m.count.EntriesApplied, len(m.origins))
	case r.cfg.Load != nil:
		pause = r.cfg.Load.pause(&r.load, r.cfg.Clock.Monotonic(), m.count.EntriesApplied)
	}
	if pause > 0 {
		_ = env.Sleep(r.ctx, r.cfg.Clock, pause) // the caller sees the end of the context
	}
}
