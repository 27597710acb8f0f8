package machine

import (
	"context"
	"sync"

	"github.com/selvedge-db/selvedge/store/replicated"
)

// sendGoAway tells the other machines to stop forwarding to this one, and returns when no request is on its way here, or ctx ends.
// HTTP/1.1 has no GOAWAY frame, so a connection that looks idle here may already carry a write. If it were closed, the sender could
// not know whether the write was applied.
func (m *Machine) sendGoAway(ctx context.Context) {
	var calls sync.WaitGroup
	for _, address := range m.link.refuseRequests() {
		// The call fails if that machine is down, or its version does not know the path. This machine stops anyway.
		calls.Go(func() {
			_, _ = m.peers.callAt(ctx, replicated.Member{Address: address}, goAwayPath, m.state.load().self.ID)
		})
	}
	calls.Wait()
}
