package subject

import (
	"context"
	"maps"
	"sync"
	"time"
	"weak"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// A read of several regions begins again if an import or a closing falls between its snapshots (see noteMove), so a series of moves
// could starve it. Such a reader asks the members to delay those two steps. No result depends on a pause, so it is kept only in memory.

// maxPause bounds one pause, and also the wait of one step through several, so that readers cannot starve a move either.
const maxPause = 4 * time.Second

// Pauses has the pauses of the regions of one machine. The zero value has none.
type Pauses struct {
	mu    sync.Mutex
	until map[weak.Pointer[fabric.Fabric]]time.Duration
}

// PauseRequest asks a member to import no subject and to close no move for a while.
type PauseRequest struct {
	Ms int64 `json:"ms"`
}

func (m *Member) handlePause(_ context.Context, q PauseRequest) (struct{}, error) {
	if p := m.Pauses; p != nil {
		now, length := m.Clock.Monotonic(), time.Duration(min(max(q.Ms, 0), maxPause.Milliseconds()))*time.Millisecond
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.until == nil {
			p.until = map[weak.Pointer[fabric.Fabric]]time.Duration{}
		}
		maps.DeleteFunc(p.until, func(_ weak.Pointer[fabric.Fabric], end time.Duration) bool { return end <= now })
		replica := weak.Make(m.Fabric)
		p.until[replica] = max(p.until[replica], now+length)
	}
	return struct{}{}, nil
}

// commitAfterPause is commit for a step that makes readers begin again.
func (m *Member) commitAfterPause(ctx context.Context, plan func(*State) (*fabric.Transaction, error)) error {
	for p, limit := m.Pauses, m.Clock.Monotonic()+maxPause; p != nil; {
		p.mu.Lock()
		end, paused := p.until[weak.Make(m.Fabric)]
		p.mu.Unlock()
		left := min(end, limit) - m.Clock.Monotonic()
		if !paused || left <= 0 {
			break
		}
		if err := env.Sleep(ctx, m.Clock, left); err != nil {
			return err
		}
	}
	return m.commit(ctx, plan)
}
