package feature

import (
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// TooOldError refuses a location, replica set or machine whose level is below the floor.
type TooOldError struct {
	Peer         string // such as "location syd"
	Level, Floor uint32 // Level is 0 for a release that does not tell it, which is before Oldest
}

func (e *TooOldError) Error() string {
	if e.Floor > Oldest {
		return fmt.Sprintf("%s runs a release before %s, which all locations of the planet have had: upgrade it to %[2]s", e.Peer, Release(e.Floor))
	}
	return fmt.Sprintf("%s runs a release before %s, and cannot run beside %s: upgrade it to %[2]s first, or stop all locations and start %[3]s everywhere",
		e.Peer, Release(Oldest), Release(Current))
}

const (
	refusalLifetime = 15 * time.Second // several times the pause between a peer's attempts
	logInterval     = time.Minute
)

// Refusals tells the operator of peers that are below the floor. It is safe for concurrent use.
type Refusals struct {
	Clock env.Clock
	Log   *slog.Logger

	mu       sync.Mutex
	last     *TooOldError
	lastAt   time.Duration
	loggedAt map[string]time.Duration // by peer
}

// Add records a refusal, and logs it at most once a minute for each peer.
func (r *Refusals) Add(refusal *TooOldError) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.Clock.Monotonic()
	r.last, r.lastAt = refusal, now
	maps.DeleteFunc(r.loggedAt, func(_ string, at time.Duration) bool { return now-at >= logInterval })
	if _, logged := r.loggedAt[refusal.Peer]; logged {
		return
	}
	if r.loggedAt == nil {
		r.loggedAt = map[string]time.Duration{}
	}
	r.loggedAt[refusal.Peer] = now
	r.Log.Error("a peer is refused for its version", "error", refusal.Error())
}

// Reason returns the advice for a recent refusal, or "". It names no peer, because anybody may read the health page.
func (r *Refusals) Reason() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil || r.Clock.Monotonic()-r.lastAt >= refusalLifetime {
		return ""
	}
	return (&TooOldError{"a location or machine that the log names", r.last.Level, r.last.Floor}).Error()
}
